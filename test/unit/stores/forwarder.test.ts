import { expect, test } from "bun:test";
import type { ShardCommand } from "../../../src/core/shard/commands.ts";
import { EffectForwarder, type ForwarderDependencies } from "../../../src/node/server/features/stores/forwarder.ts";
import { systemClock } from "../../../src/node/io/clocks.ts";
import { eventually } from "../../support/eventually.ts";
import { publish, StoreHarness } from "../core/stores/store-harness.ts";

// Rule S4.
test("a node that leads a recovered shard again does not send its effects to an earlier lane's target", async () => {
  let source = new StoreHarness();
  let term = 1;
  const shard = {
    group: 1,
    get machine() {
      return source.machine;
    },
    leads: () => true,
    client: { submit: async (command: ShardCommand) => source.ask(command) },
  };
  const deps = {
    shards: { all: [shard], ofTarget: () => shard },
    clock: systemClock,
    termOf: () => term,
    hasRoom: () => true,
  };
  const forwarder = new EffectForwarder(deps as unknown as ForwarderDependencies);
  for (const queue of ["mails", "refunds"]) {
    source = new StoreHarness();
    source.pass(60_000 * term++);
    source.commit(publish(queue, "1"));
    forwarder.tick();
    await eventually(() => source.machine.stores.tables.lanes.size === 0, { what: "an empty outbox" });
  }
  forwarder.close();
  expect(source.bodies("refunds", "ready")).toEqual(["1"]);
});
