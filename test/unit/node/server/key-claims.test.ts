import { expect, test } from "bun:test";
import { encodeCommand } from "../../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../../../src/core/control/types.ts";
import { encodeFeatureLevel, BASE_LEVEL, FIRST_FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { GroupError } from "../../../../src/node/server/plumbing/groups/control-group.ts";
import { OwnKeyClaim } from "../../../../src/node/server/features/ledger/key-claim.ts";
import { eventually } from "../../../support/eventually.ts";

const keyOf = (number: number): string => String(number).padStart(64, "0");

class Cluster {
  readonly control = new ControlMachine();
  hasLeader = true;

  constructor(level: number) {
    this.raise(level);
    this.submit({ type: "registerIngress", node: "node1" });
  }

  raise(level: number): void {
    this.apply("feature", encodeFeatureLevel(level));
  }

  submit(command: ControlCommand): ControlResult | undefined {
    const sequence = this.control.appliedIndex;
    const envelope = { ingress: 1, sequence, floor: sequence, idempotencyKey: undefined, command };
    return this.apply("command", encodeCommand(envelope));
  }

  claimOf(incarnation: number, mayFollowOthers = true): OwnKeyClaim {
    const led = <Value>(work: () => Value): Promise<Value> =>
      this.hasLeader ? Promise.resolve().then(work) : Promise.reject(new GroupError("no_leader"));
    const group = {
      submit: (command: ControlCommand) => led(() => this.submit(command)!),
    };
    const ports = { group, control: this.control, log: { debug() {} } };
    return new OwnKeyClaim({ key: keyOf(1), incarnation }, mayFollowOthers, ports);
  }

  private apply(kind: "command" | "feature", payload: Uint8Array): ControlResult | undefined {
    let result: ControlResult | undefined;
    const entry = { index: this.control.appliedIndex + 1, kind, leaseTimeMs: 0, payload };
    this.control.apply(entry, (outcome) => (result = outcome.result));
    return result;
  }
}

async function verdictOf(claim: OwnKeyClaim): Promise<boolean | undefined> {
  await eventually(() => (claim.tick(), claim.isFirst !== undefined), { what: "a verdict", intervalMs: 1 });
  return claim.isFirst;
}

test("only the first directory that claims a key may sign with it, and only after the cluster has answered (rule P5)", async () => {
  const cluster = new Cluster(BASE_LEVEL);
  const first = cluster.claimOf(7);
  cluster.hasLeader = false;
  first.tick();
  await Promise.resolve();
  expect(first.isFirst).toBeUndefined();
  cluster.hasLeader = true;
  expect([await verdictOf(first), await verdictOf(cluster.claimOf(8))]).toEqual([true, false]);
  expect(cluster.submit({ type: "claimLedgerKey", key: keyOf(1), incarnation: 8 })).toMatchObject({ incarnation: 7 });
  expect(cluster.claimOf(7).isFirst).toBe(true);
});

test.each([true, false])("a node claims its key only at the base level (joined: %p)", async (joined) => {
  const cluster = new Cluster(FIRST_FEATURE_LEVEL);
  const claim = cluster.claimOf(7, joined);
  claim.tick();
  await new Promise(setImmediate);
  expect(cluster.control.undecodable).toBe(0);
  expect(claim.isFirst).toBe(joined ? undefined : true);
  cluster.raise(BASE_LEVEL);
  await eventually(() => (claim.tick(), cluster.control.keyClaims.length === 1), { what: "the claim", intervalMs: 1 });
  expect(claim.isFirst).toBe(true);
  expect(cluster.claimOf(8).isFirst).toBe(false);
});

test("claims survive a snapshot, and keep the newest keys", () => {
  const raised = new Cluster(BASE_LEVEL);
  const all = Array.from({ length: limits.maxClaimedKeys + 1 }, (_, i) => ({ key: keyOf(i), incarnation: i + 1 }));
  for (const claim of all) raised.submit({ type: "claimLedgerKey", ...claim });
  const copy = new ControlMachine();
  const restoration = copy.restore();
  for (const piece of raised.control.snapshot()) restoration.take(piece);
  restoration.finish();
  expect([copy.keyClaims, copy.digest()]).toEqual([all.slice(1), raised.control.digest()]);
});
