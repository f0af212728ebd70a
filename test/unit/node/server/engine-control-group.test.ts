import { describe, expect, test } from "bun:test";
import type { Engine } from "../../../../src/node/engine/engine.ts";
import { EngineStatistics } from "../../../../src/node/engine/statistics.ts";
import type { GroupHost } from "../../../../src/node/engine/consensus/group-host.ts";
import type { OperationOptions, Settle } from "../../../../src/node/engine/consensus/ingress.ts";
import type { ControlCommand, ControlResult } from "../../../../src/core/control/types.ts";
import { MemoryReports } from "../../../../src/node/engine/memory-reports.ts";
import { EngineControlGroup } from "../../../../src/node/server/plumbing/groups/engine-control-group.ts";
import { groupStatus, ScriptedControlGroup } from "../../../support/engine/scripted-control-group.ts";
import { acquire, acquireAll, acquirePermits, Harness, once, owner } from "../../core/locks/harness.ts";

const DONE: ControlResult = { type: "cancelled" };

/** A node with a full disk. It accepts only reserved commands, and catches up with the log on a read barrier. */
class FullNode {
  readonly log = new Harness();
  readonly proposed: (boolean | undefined)[] = [];
  disk = "full";
  behind = (): unknown => undefined;
  readonly group: EngineControlGroup;

  constructor() {
    const host = {
      group: 0,
      ingress: {
        submit: (_: ControlCommand, _nowMs: number, { reserved }: OperationOptions, settle: Settle<ControlResult>) => {
          this.proposed.push(reserved);
          settle(reserved === true ? { result: DONE } : { failure: "disk_full" });
        },
      },
      readBarrier: (_nowMs: number, done: (index: number) => void) => {
        this.behind();
        done(1);
      },
    } as unknown as GroupHost<ControlCommand, ControlResult>;
    const shards = { remnantsOf: () => undefined };
    const engine = {
      nowMs: () => 0,
      wake: () => {},
      group: () => host,
      shards,
      statistics: new EngineStatistics(),
    } as unknown as Engine;
    Object.defineProperty(engine, "memory", { value: new MemoryReports(1) });
    Object.defineProperty(engine, "disk", { get: () => ({ state: this.disk }) });
    const { nodeStatus } = new ScriptedControlGroup();
    const status = () => ({ ...nodeStatus, groups: [groupStatus(0)] });
    this.group = new EngineControlGroup("node1", engine, host, this.log.machine, status);
  }
}

describe("on a full disk (rule R9)", () => {
  const kinds = [acquire("x", owner("a")), acquireAll(["x", "y"], owner("a")), acquirePermits("p", "1/2", owner("a"))];

  test.each(kinds.map((command) => [command.type, command] as const))(
    "%s is accepted if it is a renewal",
    async (_, command) => {
      const node = new FullNode();
      node.log.run(command);
      expect(await node.group.submit(command)).toEqual(DONE);
      expect(await node.group.submit(command, { idempotencyKey: "k" })).toEqual(DONE);
      expect(node.proposed).toEqual([true, true]);
    },
  );

  test.each(kinds.map((command) => [command.type, command] as const))(
    "%s is rejected if it is not a renewal",
    async (_, command) => {
      const node = new FullNode();
      node.log.run({ ...command, principal: owner("b") } as ControlCommand);
      await expect(node.group.submit(command)).rejects.toThrow("disk_full");
    },
  );

  // Rule R9.
  test("a node that has not applied the grant yet checks again after catching up", async () => {
    const node = new FullNode();
    node.behind = () => node.log.acquire("x", owner("a"));
    expect(await node.group.submit(acquire("x", owner("a")))).toEqual(DONE);
    expect(node.proposed).toEqual([false, true]);
  });

  test("a node that cannot write at all rejects immediately", async () => {
    const node = new FullNode();
    node.disk = "exhausted";
    node.behind = () => node.log.acquire("x", owner("a"));
    await expect(node.group.submit(acquire("x", owner("a")))).rejects.toThrow("disk_full");
    expect(node.log.machine.locks.counts.holds).toBe(0);
  });
});

test("a busy node accepts only renewals", async () => {
  const overload = { details: { limit: "maxPendingRequests" } } as const;
  const node = new FullNode();
  node.log.acquire("x", owner("a"));
  expect(await node.group.submit(acquire("x", owner("a")), { overload })).toEqual(DONE);
  await expect(node.group.submit(acquire("x", once("b")), { overload })).rejects.toThrow("limit");
});
