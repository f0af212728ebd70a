import type { StateMachine } from "../../../src/node/engine/consensus/state-machine.ts";
import type { ControlMachine } from "../../../src/core/control/control-machine.ts";
import { Semaphore } from "../../../src/core/locks/semaphores.ts";
import type { ControlResult } from "../../../src/core/control/types.ts";
import type { LockGrant } from "../../../src/core/locks/results.ts";
import { withApply } from "../machines.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Answers that contradict the request or the lock table, identically on all nodes. */
export const answerPlants: Plants = {
  "short-leases": {
    rules: ["L1"],
    breaks: "a lease is half as long as requested",
    check: "L1 a lease is as long as requested",
    machine: answering((result) => {
      return result.type === "granted" ? { ...result, expiresInMs: Math.floor(result.expiresInMs / 2) } : result;
    }),
  },
  "token-for-each-reader": {
    rules: ["L2"],
    breaks: "readers of one shared phase get different tokens",
    check: "L2 one shared phase, one token",
    machine: answering((result, sequence) => {
      const isShared = result.type === "granted" && result.mode === "shared";
      return isShared ? { ...result, fencingToken: result.fencingToken * 1_000 + sequence } : result;
    }),
  },
  "slot-for-everybody": {
    rules: ["L2"],
    breaks: "a semaphore grants slots that are already held",
    check: "permit safety: a slot is held once",
    patches: [patch(Semaphore.prototype, Semaphore.prototype.isFree, () => () => true)],
  },
  "refuses-good-tokens": {
    rules: ["L3"],
    breaks: "a fence refuses its highest token",
    check: "L3 a fence refuses smaller tokens only",
    machine: answering((result) => {
      if (result.type !== "fenceAccepted" || result.highest === 0) return result;
      return { type: "error", code: "stale_token", highest: result.highest };
    }),
  },
  "all-but-one": {
    rules: ["L6"],
    breaks: "a multi-lock grant omits one lock",
    check: "L6 all or none",
    machine: answering((result) => {
      return result.type === "grantedAll" ? { ...result, grants: withoutFirst(result.grants) } : result;
    }),
  },
};

function withoutFirst(grants: readonly LockGrant[]): readonly LockGrant[] {
  return grants.length > 1 ? grants.slice(1) : grants;
}

function answering(change: (result: ControlResult, sequence: number) => ControlResult) {
  return (machine: ControlMachine): StateMachine<ControlResult> =>
    withApply(machine, (entry, emit) => {
      machine.apply(entry, (outcome) => {
        const { result, sequence } = outcome;
        emit(result === undefined ? outcome : { ...outcome, result: change(result, sequence) });
      });
    });
}
