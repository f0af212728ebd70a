/** The logs from which the fuzzer takes its samples, and which each release records. */
import { expect, test } from "bun:test";
import { decodeCommand } from "../../../../src/core/shard/commands.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { storeCommands } from "../../../../src/core/stores/commands.ts";
import { STORE_LIMITS, storeRun } from "../../../fuzz/machine-logs.ts";
import { variedSeeds } from "../../../support/seed.ts";
import { Harness } from "../queue/harness.ts";

test("the random log includes every command of stores", () => {
  const commands = storeRun(1, 400).log.filter(({ kind }) => kind === "command");
  const types = commands.map(({ payload }) => decodeCommand(payload).command.type);
  expect(types).toEqual(expect.arrayContaining(storeCommands.map(({ type }) => type)));
});

test.each(variedSeeds(1, 3))("seed %d: a replica that keeps restoring its snapshot has the same stores", (seed) => {
  const original = storeRun(seed, 200);
  const replica = new Harness(STORE_LIMITS);
  replica.machine = new ShardMachine(STORE_LIMITS);
  for (const entry of original.log) {
    replica.machine.apply(entry, () => {});
    if (entry.index % 20 === 0) replica.machine = replica.restored();
  }
  expect(replica.machine.digest()).toBe(original.machine.digest());
  expect(replica.machine.stateHash()).toBe(original.machine.stateHash());
});
