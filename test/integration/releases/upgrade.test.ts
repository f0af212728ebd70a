import { test } from "bun:test";
import { roundTrip } from "../../support/releases/upgrade/round-trip.ts";
import { has } from "../../support/needs.ts";

// With four nodes, each lacks a replica of some shards, and the ledger tolerates a node that is down.
test.if(has("history"))(
  "a cluster of the last release loses nothing in an upgrade and a rollback under load",
  () => roundTrip({ size: 4 }),
  1_200_000,
);
