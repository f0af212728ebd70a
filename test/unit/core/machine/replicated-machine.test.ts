import { describe, expect, test } from "bun:test";
import { encodeFeatureLevel, FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { snapshotBytes } from "../../../../src/core/kernel/snapshot-pages.ts";
import { encodeCommand as encodeLockCommand } from "../../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { LockCommand } from "../../../../src/core/locks/commands.ts";
import {
  CANCELLED,
  type CommonCommand,
  type Envelope,
  limitReached,
  type MachineEntry,
  STALE_OPERATION,
} from "../../../../src/core/machine/types.ts";
import { encodeCommand as encodeQueueCommand, type OwnShardCommand } from "../../../../src/core/shard/commands.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { message } from "../queue/harness.ts";

const bounds = {
  ...limits,
  maxOperationWindow: 100,
  maxIdempotencyKeys: 10,
  maxIngressNodes: 2,
  maxExpiriesPerEntry: 2,
};

interface Subsystem<Command> {
  readonly create: () => ControlMachine | ShardMachine;
  readonly encode: (envelope: Envelope<Command | CommonCommand>) => Uint8Array;
  /** An unreserved command that adds a session or a message. A different `n` makes it a different request. */
  readonly add: (n: number) => Command;
  readonly reserved: Command;
}

/** Both subsystems must show the same behaviour wherever `ReplicatedMachine` decides. */
function describeMachine<Command>(name: string, { create, encode, add, reserved }: Subsystem<Command>): void {
  const register = (node: string): CommonCommand => ({ type: "registerIngress", node });

  class Replica {
    machine = create();

    constructor() {
      this.machine.raiseToBaseLevel();
      this.propose(1, register("node1"));
    }

    get added(): number {
      const { machine } = this;
      return "locks" in machine ? machine.locks.counts.sessions : machine.queues.counts.messages;
    }

    apply(kind: MachineEntry["kind"], payload: Uint8Array, leaseTimeMs = 0): unknown {
      let last: unknown;
      this.machine.apply({ index: this.machine.appliedIndex + 1, kind, leaseTimeMs, payload }, ({ result }) => {
        last = result;
      });
      return last;
    }

    propose(sequence: number, command: Command | CommonCommand, fields: Partial<Envelope<never>> = {}): unknown {
      return this.apply(
        "command",
        encode({ ingress: 1, sequence, floor: 1, idempotencyKey: undefined, ...fields, command }),
      );
    }

    restore(): void {
      const next = create();
      const restoration = next.restore();
      for (const piece of snapshotBytes(this.machine.snapshot())) restoration.take(piece);
      restoration.finish();
      expect(next.stateHash()).toBe(this.machine.stateHash());
      this.machine = next;
    }
  }

  describe(`the replicated machine of ${name}`, () => {
    // Rule Q1.
    test("deduplicates by sequence and by key after a restore", () => {
      const replica = new Replica();
      const first = replica.propose(2, add(1), { idempotencyKey: "k" });
      replica.restore();
      expect(replica.propose(2, add(2))).toEqual(first);
      expect(replica.propose(3, add(1), { idempotencyKey: "k" })).toEqual(first);
      expect(replica.propose(4, add(2), { idempotencyKey: "k" })).toMatchObject({ code: "idempotency_key_reused" });
      expect(replica.added).toBe(1);
    });

    // Rule Q1.
    test("reactivates a retired ingress only on a new registration, and keeps its window", () => {
      const replica = new Replica();
      const first = replica.propose(2, add(1));
      replica.propose(1, register("node1"), { ingress: 2 });
      replica.restore();
      expect(replica.propose(1, register("node1"))).toEqual(STALE_OPERATION);
      expect(replica.propose(3, add(2))).toEqual(STALE_OPERATION);
      expect(replica.propose(4, register("node1"))).toEqual({ type: "registered" });
      expect(replica.propose(2, add(3))).toEqual(first);
      expect(replica.added).toBe(1);
    });

    test("refuses a new node at the node limit, but not a restarted one", () => {
      const replica = new Replica();
      replica.propose(1, register("node2"), { ingress: 2 });
      expect(replica.propose(1, register("node3"), { ingress: 3 })).toEqual(limitReached("maxIngressNodes"));
      expect(replica.propose(1, register("node2"), { ingress: 4 })).toEqual({ type: "registered" });
    });

    // Rule L7.
    test("does not execute an operation whose cancel arrived first", () => {
      const replica = new Replica();
      replica.propose(3, { type: "cancel", ingress: 1, sequence: 2 });
      expect(replica.propose(2, add(1))).toEqual(CANCELLED);
      expect(replica.added).toBe(0);
    });

    // Rule R9.
    test("reserves the last tenth of the window", () => {
      const replica = new Replica();
      const full = limitReached("maxOperationWindow");
      expect(replica.propose(90, add(1))).not.toEqual(full);
      expect(replica.propose(91, add(2))).toEqual(full);
      expect(replica.propose(99, { type: "cancel", ingress: 1, sequence: 2 })).toEqual({ type: "cancelled" });
      expect(replica.propose(100, reserved)).not.toEqual(full);
      expect(replica.propose(101, reserved)).toEqual(full);
    });

    // Rule R9.
    test("reserves the last tenth of the idempotency keys", () => {
      const replica = new Replica();
      const full = limitReached("maxIdempotencyKeys");
      for (let n = 2; n <= 10; n++) replica.propose(n, add(n), { idempotencyKey: `k${n}` });
      expect(replica.added).toBe(9);
      expect(replica.propose(11, add(11), { idempotencyKey: "a" })).toEqual(full);
      expect(replica.propose(12, reserved, { idempotencyKey: "b" })).not.toEqual(full);
      expect(replica.propose(13, reserved, { idempotencyKey: "c" })).toEqual(full);
    });

    // Rules T2, D10.
    test("expires only in time entries, and only up to the budget in each", () => {
      const replica = new Replica();
      for (let n = 2; n <= 4; n++) replica.propose(n, reserved, { idempotencyKey: `k${n}` });
      const dueMs = limits.idempotencyKeyKeepMs;
      const deadlines = (["noop", "time", "time"] as const).map((kind) => {
        replica.apply(kind, new Uint8Array(0), dueMs);
        return replica.machine.nextDeadlineMs();
      });
      expect(deadlines).toEqual([dueMs, dueMs, undefined]);
    });

    // Rule R7.
    test("skips undecodable entries and never lowers its feature level", () => {
      const replica = new Replica();
      expect(replica.apply("command", Uint8Array.of(255))).toBeUndefined();
      replica.apply("feature", Uint8Array.of(0));
      replica.apply("feature", encodeFeatureLevel(FEATURE_LEVEL));
      replica.apply("feature", encodeFeatureLevel(FEATURE_LEVEL - 1));
      replica.restore();
      expect([replica.machine.undecodable, replica.machine.featureLevel]).toEqual([2, FEATURE_LEVEL]);
    });
  });
}

describeMachine<LockCommand>("locks", {
  create: () => new ControlMachine(bounds),
  encode: encodeLockCommand,
  add: (n) => ({ type: "openSession", session: `s${n}`, ttlMs: 1_000 + n }),
  reserved: { type: "closeSession", session: "unknown" },
});

describeMachine<OwnShardCommand>("queues", {
  create: () => new ShardMachine(bounds),
  encode: encodeQueueCommand,
  add: (n) => ({ type: "publish", queue: "q", wallMs: 0, messages: [message(`m${n}`)] }),
  reserved: {
    type: "settle",
    queue: "q",
    receipts: [{ message: 99, attempt: 1, nonce: 0 }],
    settlement: { type: "ack" },
  },
});
