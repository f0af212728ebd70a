import { expect, test } from "bun:test";
import type { ShardCommand } from "../../../src/core/shard/commands.ts";
import { ClockSetter } from "../../../src/node/server/plumbing/shards/clock-setter.ts";
import { Harness } from "../core/queue/harness.ts";

const WALL_MS = 1_800_000_000_000;

function leader() {
  const harness = new Harness();
  const sent: ShardCommand[] = [];
  const client = { submit: async (command: ShardCommand) => (sent.push(command), harness.ask(command)) };
  const shard = { group: 1, machine: harness.machine, client, leads: () => true, leaseTimeMs: () => harness.nowMs };
  return { harness, sent, setter: new ClockSetter([shard as never]) };
}

test("an outage of an hour is corrected with one entry", () => {
  const { harness, sent, setter } = leader();
  harness.publish("q", "a");
  harness.ask({ type: "setClock", wallMs: WALL_MS });
  for (let passedMs = 0; passedMs < 20_000; passedMs += 250, harness.pass(250))
    setter.tick(WALL_MS + 3_600_000 + passedMs);
  expect(sent).toEqual([{ type: "setClock", wallMs: WALL_MS + 3_600_000 }]);
});

test("a shard without messages gets no entry", () => {
  const { sent, setter } = leader();
  setter.tick(WALL_MS);
  expect(sent).toEqual([]);
});
