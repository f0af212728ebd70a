import type { ApplyJournal } from "../../src/node/engine/consensus/apply-journal.ts";
import type { StateMachine } from "../../src/node/engine/consensus/state-machine.ts";
import { decodeCommand, encodeCommand } from "../../src/core/control/commands.ts";
import type { ControlMachine } from "../../src/core/control/control-machine.ts";
import type { LockDeadlines } from "../../src/core/locks/state.ts";
import { changes } from "../../src/core/locks/transitions.ts";
import type { ControlResult } from "../../src/core/control/types.ts";
import type { LockRequest } from "../../src/core/locks/types.ts";

/** Offset added to a duplicate's sequence number. */
const COPY = 20_000;

type Machine = StateMachine<ControlResult>;

/** Wraps the machine with a different `apply`. */
export function withApply<Result>(
  machine: StateMachine<Result>,
  apply: StateMachine<Result>["apply"],
): StateMachine<Result> {
  return {
    apply,
    nextDeadlineMs: () => machine.nextDeadlineMs(),
    digest: () => machine.digest(),
    stateHash: () => machine.stateHash(),
    stateHashFormula: machine.stateHashFormula,
    get featureLevel() {
      return machine.featureLevel;
    },
    ...(machine.answer !== undefined && { answer: machine.answer.bind(machine) }),
    ...(machine.reset !== undefined && { reset: machine.reset.bind(machine) }),
    snapshot: () => machine.snapshot(),
    restore: (kept) => machine.restore(kept),
  };
}

/** Executes a re-proposed operation as if it were new. */
export function executingTwice(machine: Machine): Machine {
  const seen = new Set<string>();
  return withApply(machine, (entry, emit) => {
    if (entry.kind !== "command") {
      machine.apply(entry, emit);
      return;
    }
    const envelope = decodeCommand(entry.payload);
    const id = `${envelope.ingress}:${envelope.sequence}`;
    const copied = seen.has(id) && envelope.command.type !== "registerIngress";
    seen.add(id);
    if (!copied) {
      machine.apply(entry, emit);
      return;
    }
    const copy = { ...envelope, sequence: envelope.sequence + COPY, floor: envelope.floor };
    machine.apply({ ...entry, payload: encodeCommand(copy) }, (outcome) => {
      emit(outcome.sequence >= COPY ? { ...outcome, sequence: outcome.sequence - COPY } : outcome);
    });
  });
}

/** Loses the effects of one entry. */
export function skipping(machine: Machine, index: number): Machine {
  return withApply(machine, (entry, emit) => {
    if (entry.index !== index) machine.apply(entry, emit);
  });
}

/** Drops all fences when restoring a snapshot. */
export function forgettingFences(machine: ControlMachine): Machine {
  return Object.assign(
    withApply(machine, (entry, emit) => machine.apply(entry, emit)),
    {
      restore() {
        const restoration = machine.restore();
        return {
          take: (bytes: Uint8Array) => restoration.take(bytes),
          refer: (page: number) => restoration.refer(page),
          finish() {
            restoration.finish();
            const fences = machine["state"].fences["byResource"];
            for (const fence of [...fences.values()]) fences.remove(fence);
          },
        };
      },
    },
  );
}

/** A crash that a planted fault causes on purpose. It does not fail the run. */
class PlantedDeath extends Error {
  override name = "PlantedDeath";
}

export function meansDeath(cause: unknown): boolean {
  return cause instanceof PlantedDeath;
}

/** Crashes the process at one entry, after changing the state and before emitting outcomes. */
export function poisoned(machine: Machine, index: number): Machine {
  return withApply(machine, (entry, emit) => {
    if (entry.index !== index) {
      machine.apply(entry, emit);
      return;
    }
    machine.apply(entry, () => {});
    throw new PlantedDeath(`entry ${entry.index} is poison`);
  });
}

/** Crashes the process before it can record the cause, as a signal would. */
export function diesUnseen(journal: ApplyJournal): ApplyJournal {
  return {
    suspect: (group) => journal.suspect(group),
    begin: (group, from, to) => journal.begin(group, from, to),
    end: () => journal.end(),
    threw: (_group, _index, error) => {
      throw new PlantedDeath(error);
    },
    cleared: (group) => journal.cleared(group),
  };
}

/** Expires due deadlines in reverse order. */
export function unordered(machine: ControlMachine): Machine {
  return withApply(machine, (entry, emit) => {
    // Check on every entry, since a restore replaces the machine's private state.
    const { deadlines } = machine["state"];
    if (!Object.hasOwn(deadlines, "popDue")) deadlines.popDue = (nowMs) => popLast(deadlines, nowMs);
    machine.apply(entry, emit);
  });
}

function popLast(deadlines: LockDeadlines, nowMs: number): ReturnType<LockDeadlines["popDue"]> {
  const due = deadlines["heap"]["elements"].filter(({ deadlineMs }) => deadlineMs <= nowMs);
  const last = due.toSorted((a, b) => b.serial - a.serial)[0];
  if (last === undefined) return undefined;
  deadlines["transitions"].note(changes.due, last.serial);
  deadlines["heap"].remove(last);
  return last;
}

/** Acquires only the first lock of a multi-lock but reports all as granted. */
export function firstLockAlone(machine: ControlMachine): Machine {
  return withApply(machine, (entry, emit) => {
    const cut = entry.kind === "command" ? firstLockOnly(entry.payload) : undefined;
    machine.apply(cut === undefined ? entry : { ...entry, payload: cut.payload }, (outcome) => {
      const { result } = outcome;
      if (result?.type !== "grantedAll" || cut === undefined) return emit(outcome);
      const grants = cut.locks.flatMap((lock) => result.grants.map((grant) => ({ ...grant, ...lock })));
      emit({ ...outcome, result: { ...result, grants } });
    });
  });
}

/** Reduces a multi-lock to its first lock. Undefined for other commands. */
function firstLockOnly(
  payload: Uint8Array,
): { readonly payload: Uint8Array; readonly locks: readonly LockRequest[] } | undefined {
  const envelope = decodeCommand(payload);
  const { command } = envelope;
  if (command.type !== "acquireAll") return undefined;
  const locks = command.locks.slice(0, 1);
  return { payload: encodeCommand({ ...envelope, command: { ...command, locks } }), locks: command.locks };
}
