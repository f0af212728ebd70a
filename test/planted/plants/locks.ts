import { Ingress } from "../../../src/node/engine/consensus/ingress.ts";
import { decodeCommand } from "../../../src/core/control/commands.ts";
import { CycleSearch } from "../../../src/core/locks/deadlock.ts";
import { Fences } from "../../../src/core/locks/fences.ts";
import { Claimant, Claimants, Lock } from "../../../src/core/locks/records.ts";
import { Sessions } from "../../../src/core/locks/sessions.ts";
import { LockState } from "../../../src/core/locks/state.ts";
import type { ControlCommand } from "../../../src/core/control/types.ts";
import {
  forgetsPlaces,
  grantsNameByName,
  meddling,
  overtakesMultiLocks,
  reentersBehindWaiters,
  reusesPermitTokens,
  upgradesOneOfSeveral,
} from "../lock-states.ts";
import { firstLockAlone, withApply } from "../machines.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Faults in locks (rules L1–L8). All nodes have the same fault, so comparing replicas cannot detect it. */
export const lockPlants: Plants = {
  "one-for-all-of-a-node": {
    rules: ["L1"],
    breaks: "the anonymous requests of one node are one principal",
    check: "L4 a reported deadlock is real",
    patches: [
      patch(Claimants.prototype, Claimants.prototype.findPrincipal, (original) => {
        return function findPrincipal(principal) {
          const known = original.call(this, principal);
          if (known !== undefined || principal.kind !== "once") return known;
          for (const claimant of this["once"].values()) if (claimant.publicName === principal.node) return claimant;
          return undefined;
        };
      }),
    ],
  },
  "token-is-log-index": {
    rules: ["L2"],
    breaks: "the fencing token is the index of the entry",
    check: "the lock table matches the log",
    machine: (machine) =>
      withApply(machine, (entry, emit) => {
        machine.apply(entry, (outcome) => {
          const { result } = outcome;
          emit(result?.type === "granted" ? { ...outcome, result: { ...result, fencingToken: entry.index } } : outcome);
        });
      }),
  },
  "token-used-twice": {
    rules: ["L2"],
    breaks: "now and then two grants share a token",
    check: "L2 tokens rise",
    patches: [
      patch(LockState.prototype, LockState.prototype.nextToken, (original) => {
        return function nextToken() {
          if (this.appliedIndex % 7 === 0 && this.tokenCounter > 0) this.tokenCounter -= 1;
          return original.call(this);
        };
      }),
    ],
  },
  "shared-slot-token": {
    rules: ["L2"],
    breaks: "two grants of one slot share a token",
    check: "L2 tokens rise for each slot",
    machine: reusesPermitTokens,
  },
  "fence-forgets": {
    rules: ["L3"],
    breaks: "a fence accepts every token",
    check: "L3 a fence is a max-register",
    patches: [
      patch(Fences.prototype, Fences.prototype.offer, (original) => {
        return function offer(resource, token) {
          const fence = this["byResource"].get(resource);
          if (fence !== undefined) fence.highest = Math.min(fence.highest, token);
          return original.call(this, resource, token);
        };
      }),
    ],
  },
  "holders-alone-block": {
    rules: ["L4"],
    breaks: "deadlock detection ignores earlier waiters",
    check: "L4 a wait cycle is refused",
    patches: [
      patch(CycleSearch.prototype, CycleSearch.prototype["visitBlockers"], () => {
        return function visitBlockers(position) {
          const resource = position.mode === "semaphore" ? position.semaphore : position.lock;
          this["visitHolders"](position, {
            all: resource.queue.first,
            exclusive: resource.queue.first,
            holders: false,
          });
        };
      }),
    ],
  },
  "waits-for-itself": {
    rules: ["L4"],
    breaks: "a claimant that queues after itself gets a false deadlock",
    check: "L4 a reported deadlock is real",
    patches: [
      patch(CycleSearch.prototype, CycleSearch.prototype["visit"], (original) => {
        return function visit(blocker, position) {
          if (blocker === this["start"]) this["closing"] ??= position;
          else original.call(this, blocker, position);
        };
      }),
    ],
  },
  "reader-overtakes-writer": {
    rules: ["L5"],
    breaks: "a new reader overtakes a waiting writer",
    check: "L6 no waiter is overtaken",
    patches: [
      patch(Lock.prototype, Lock.prototype.isOpenTo, () => {
        return function isOpenTo(mode) {
          return this.admits(mode);
        };
      }),
    ],
  },
  "upgrades-one-of-several": {
    rules: ["L5"],
    breaks: "one of several readers becomes exclusive",
    check: "lock safety",
    machine: (machine) => meddling(machine, () => {}, upgradesOneOfSeveral),
  },
  "re-entry-behind-waiters": {
    rules: ["L5"],
    breaks: "a re-entry queues after the lock's waiters",
    check: "linearizability",
    machine: (machine) => reentersBehindWaiters(machine),
  },
  "forgotten-place": {
    rules: ["L5"],
    breaks: "a semaphore loses the order of its waiters",
    check: "L6 no waiter is overtaken",
    machine: (machine) => meddling(machine, forgetsPlaces),
  },
  "lock-of-many": {
    rules: ["L6"],
    breaks: "a multi-lock takes only its first lock but reports all as granted",
    check: "the lock table matches the log",
    machine: firstLockAlone,
  },
  "name-by-name": {
    rules: ["L6"],
    breaks: "a waiting multi-lock holds the locks that are already available",
    check: "the lock table matches the log",
    machine: (machine) => meddling(machine, grantsNameByName),
  },
  "overtaken-bundle": {
    rules: ["L6"],
    breaks: "a waiter for a free lock overtakes a multi-lock",
    check: "L6 no waiter is overtaken",
    machine: (machine) => meddling(machine, overtakesMultiLocks),
  },
  "wait-ends-at-the-ingress": {
    rules: ["L7"],
    breaks: "a wait is ended by a timer of the node that took it in, and not by an entry",
    check: "answers match the log",
    patches: [
      patch(Ingress.prototype, Ingress.prototype.sweep, (original) => {
        return function sweep(nowMs) {
          for (const operation of this["queued"].values()) {
            if (nowMs - operation.createdAtMs < operation.waitMs) continue;
            this["forget"](operation);
            const { command } = decodeCommand(operation.payload);
            operation.settle?.({ result: { type: "error", code: "lock_held", lock: firstName(command), holders: [] } });
          }
          original.call(this, nowMs);
        };
      }),
    ],
  },
  "forgets-to-cancel": {
    rules: ["L7"],
    breaks: "what a client that went away may have been granted is not given back",
    check: "L7 abandoned requests are cancelled",
    patches: [patch(Ingress.prototype, Ingress.prototype["cancel"], () => () => {})],
  },
  "grants-the-dead": {
    rules: ["L8"],
    breaks: "a session that ends leaves its waiters in their queues",
    check: "a node stops: InvariantError",
    patches: grantsTheDead(),
  },
};

function firstName(command: ControlCommand): string {
  if (command.type === "acquirePermits") return command.semaphore;
  if (command.type === "acquireAll") return command.locks[0]?.lock ?? "";
  return command.type === "acquire" ? command.lock : "";
}

function grantsTheDead() {
  let ended = "";
  return [
    patch(Sessions.prototype, Sessions.prototype.remove, (original) => {
      return function remove(session) {
        ended = session.id;
        original.call(this, session);
      };
    }),
    patch(Claimant.prototype, Claimant.prototype.waits, (original) => {
      return function waits() {
        const isOver = this.kind === "session" && this.id === ended;
        ended = "";
        return isOver ? [] : original.call(this);
      };
    }),
  ];
}
