import { Router } from "../../../src/node/engine/consensus/router.ts";
import { Ingress } from "../../../src/node/engine/consensus/ingress.ts";
import { decodeCommand, encodeCommand } from "../../../src/core/control/commands.ts";
import type { LockGrant } from "../../../src/core/locks/results.ts";
import { IngressTable, KeyTable, OperationWindow } from "../../../src/core/machine/deduplication.ts";
import { Workload } from "../../../src/sim/workloads/lock-workload.ts";
import { lateCopies } from "../late-copies.ts";
import { executingTwice, withApply } from "../machines.ts";
import { patch } from "../patch.ts";
import type { Plant, Plants } from "../plant.ts";

/** Faults in executing and answering requests (rules Q1, Q2, D3). */
export const requestPlants: Plants = {
  "replies-before-apply": {
    rules: ["D3"],
    breaks: "a fence is answered when its request is sent to the leader",
    check: "answers match the log",
    patches: [
      patch(Ingress.prototype, Ingress.prototype["offer"], (original) => {
        return function offer(operation, nowMs, propose) {
          original.call(this, operation, nowMs, propose);
          const { command } = decodeCommand(operation.payload);
          if (command.type !== "fence" || operation.open.length === 0) return;
          this["forget"](operation);
          operation.settle?.({ result: { type: "fenceAccepted", highest: command.token } });
        };
      }),
    ],
  },
  "forgets-operations": {
    rules: ["Q1"],
    breaks: "an operation that is proposed twice is executed twice",
    check: "R8 equal states have equal hashes",
    classic: "retried request applied twice",
    machine: (machine) => executingTwice(machine),
  },
  "late-copies": {
    rules: ["Q1"],
    breaks: "a proposal comes into the log once more, long after it was answered or its node had another process",
    patches: [lateCopies()],
    harmless: true,
  },
  "forgets-window": {
    rules: ["Q1"],
    breaks: "an operation below the window is executed, where copies come late",
    check: "Q1 an operation has one result",
    patches: [
      lateCopies(),
      patch(OperationWindow.prototype, OperationWindow.prototype.classify, (original) => {
        return function classify(sequence, proposedFloor, width) {
          const verdict = original.call(this, sequence, proposedFloor, width);
          return verdict === "stale" ? "new" : verdict;
        };
      }),
    ],
  },
  "forgets-keys": {
    rules: ["Q1"],
    breaks: "a retry with the same key is executed again",
    check: "Q1 a retry gets the first result",
    classic: "retried request applied twice",
    patches: [patch(KeyTable.prototype, KeyTable.prototype.find, () => () => undefined)],
  },
  "second-grants": {
    rules: ["Q1", "L7"],
    breaks: "a grant is given back, and its key forgotten, as soon as its client goes away: a retry gets a second one",
    check: "the lock table matches the log",
    ...forgettingWhatIsCancelled(),
  },
  "first-answers": {
    rules: ["Q1"],
    breaks: "a retry reports the original lease instead of the remaining time",
    check: "Q1 a retry reflects the current state",
    machine: (machine) => {
      const granted = new Map<string, LockGrant>();
      return withApply(machine, (entry, emit) => {
        const key = entry.kind === "command" ? decodeCommand(entry.payload).idempotencyKey : undefined;
        machine.apply(entry, (outcome) => {
          const { result } = outcome;
          const before = key === undefined ? undefined : granted.get(key);
          if (key === undefined || result?.type !== "granted") return emit(outcome);
          if (before?.fencingToken !== result.fencingToken) granted.set(key, result);
          emit({ ...outcome, result: before?.fencingToken === result.fencingToken ? before : result });
        });
      });
    },
  },
  "hears-the-retired": {
    rules: ["Q1"],
    breaks: "late operations of a retired ingress are executed",
    check: "Q1 operations of an unknown process are refused",
    patches: [
      lateCopies(),
      patch(IngressTable.prototype, IngressTable.prototype.find, (original) => {
        return function find(id) {
          const known = original.call(this, id);
          if (known !== undefined) return known;
          for (const { retired } of this.values()) for (const ingress of retired) if (ingress.id === id) return ingress;
          return undefined;
        };
      }),
    ],
  },
  "new-id-for-each-try": {
    rules: ["Q1"],
    breaks: "a node proposes an operation again under another id",
    check: "answers match the log",
    patches: [
      patch(Ingress.prototype, Ingress.prototype.repropose, (original) => {
        return function repropose() {
          for (const operation of [...this["outstanding"].values()]) {
            const { sequence } = operation;
            if (sequence === this["registering"]) continue;
            this["outstanding"].delete(sequence);
            const envelope = { ...decodeCommand(operation.payload), sequence: this["nextSequence"]++ };
            const again = { ...operation, sequence: envelope.sequence, payload: encodeCommand(envelope) };
            this["outstanding"].set(again.sequence, again);
          }
          original.call(this);
        };
      }),
    ],
  },
  "guessed-refusal": {
    rules: ["Q2"],
    breaks: "an unknown outcome is reported as a refusal",
    check: "Q2 a refusal is definite",
    patches: [
      patch(Workload.prototype, Workload.prototype["unknown"], (original) => {
        return function unknown(attempt) {
          this["refused"](attempt);
          original.call(this, attempt);
        };
      }),
    ],
  },
  "no-leader-after-sending": {
    rules: ["Q2"],
    breaks: "a request that may be in a log is said to have met no leader",
    check: "Q2 a refusal is definite",
    patches: [
      patch(Ingress.prototype, Ingress.prototype["expire"], (original) => {
        return function expire(operation, nowMs) {
          operation.open.length = 0;
          original.call(this, operation, nowMs);
        };
      }),
    ],
  },
  "takes-what-it-refused": {
    rules: ["Q2"],
    breaks: "a second copy of a proposal, which comes late, is taken after the first was refused",
    check: "Q2 a refusal is definite",
    patches: [
      patch(Router.prototype, Router.prototype["proposeFor"], (original) => {
        let before: { readonly host: object; readonly again: () => void } | undefined;
        return function proposeFor(peer, proposals) {
          if (before?.host === this) before.again();
          const again = (): void => {
            this["attempts"].clear();
            original.call(this, peer, proposals);
          };
          before = { host: this, again };
          again();
        };
      }),
    ],
  },
};

/** Hides idempotency keys while a cancel is applied. */
function forgettingWhatIsCancelled(): Pick<Plant, "machine" | "patches"> {
  let isCancelling = false;
  return {
    machine: (machine) =>
      withApply(machine, (entry, emit) => {
        isCancelling = entry.kind === "command" && decodeCommand(entry.payload).command.type === "cancel";
        machine.apply(entry, emit);
        isCancelling = false;
      }),
    patches: [
      patch(KeyTable.prototype, KeyTable.prototype.find, (original) => {
        return function find(key) {
          return isCancelling ? undefined : original.call(this, key);
        };
      }),
    ],
  };
}
