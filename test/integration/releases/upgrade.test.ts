import { test } from "bun:test";
import { releases } from "../../support/releases/releases.ts";
import { roundTrip } from "../../support/releases/upgrade/round-trip.ts";
import { has } from "../../support/needs.ts";

// With four nodes, each lacks a replica of some shards, and the ledger tolerates a node that is down.
test.if(has("history")).each(releases)(
  "a cluster of $version loses nothing in an upgrade and a rollback under load",
  (release) => roundTrip(release, { size: 4 }),
  1_200_000,
);
