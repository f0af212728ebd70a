import { unreachable } from "../kernel/assert.ts";
import { hashText } from "../kernel/hash-table.ts";
import type { LockError } from "../locks/results.ts";
import { changes, codeOfMode, type Transitions } from "../locks/transitions.ts";
import type { ControlResult } from "./types.ts";

/** Adds an outcome to the state hash, because replicas must also agree on their replies (rule R8). */
export function noteResult(
  notes: Transitions,
  ingress: number,
  sequence: number,
  result: ControlResult | undefined,
): void {
  notes.note(changes.result, ingress, sequence, result === undefined ? 0 : codeOf(result));
  if (result !== undefined) noteFields(notes, result);
}

/** Notes the fields that do not merely repeat the request. */
function noteFields(notes: Transitions, result: ControlResult): void {
  switch (result.type) {
    case "granted":
      notes.note(changes.result, result.fencingToken, result.expiresInMs, codeOfMode(result.mode));
      notes.note(changes.name, hashText(result.owner));
      return;
    case "grantedAll":
      for (const grant of result.grants) noteFields(notes, grant);
      return;
    case "permitsGranted":
      notes.note(changes.result, result.fencingToken, result.expiresInMs, result.limit);
      noteNumbers(notes, result.slots);
      notes.note(changes.name, hashText(result.owner));
      return;
    case "keptAlive":
      noteNumbers(notes, result.expiresInMs);
      return;
    case "sessionOpened":
      notes.note(changes.result, result.expiresInMs, hashText(result.name));
      return;
    case "sessionClosed":
      noteNames(notes, result.released);
      noteNames(notes, result.releasedSemaphores);
      return;
    case "released":
    case "permitsReleased":
      notes.note(changes.name, hashText(result.releasedBy));
      if (result.fencingToken !== undefined) notes.note(changes.result, result.fencingToken);
      if (result.grantedTo !== undefined) noteNames(notes, result.grantedTo);
      return;
    case "fenceAccepted":
      notes.note(changes.result, result.highest);
      return;
    case "accessChanged":
      notes.note(changes.result, result.revision);
      return;
    case "backupRecorded":
      notes.note(changes.result, result.lastAtMs);
      return;
    case "keyClaimed":
      notes.note(changes.result, result.incarnation);
      return;
    case "error":
      noteError(notes, result);
      return;
    case "registered":
    case "cancelled":
      return;
    default:
      unreachable(result);
  }
}

function noteError(notes: Transitions, error: LockError): void {
  switch (error.code) {
    case "lock_held":
    case "upgrade_conflict":
    case "not_owner":
      for (const { owner, mode, heldForMs, expiresInMs } of error.holders) {
        notes.note(changes.name, hashText(owner), codeOfMode(mode));
        notes.note(changes.result, heldForMs, expiresInMs);
      }
      return;
    case "deadlock":
      for (const { owner, lock, mode, blockedBy } of error.cycle) {
        notes.note(changes.name, hashText(owner), hashText(lock), hashText(blockedBy));
        notes.note(changes.result, codeOfMode(mode));
      }
      return;
    case "stale_token":
      notes.note(changes.result, error.highest);
      return;
    case "semaphore_limit":
      notes.note(changes.result, error.limit);
      return;
    case "permits_conflict":
      notes.note(changes.result, error.permits);
      return;
    case "limit":
      notes.note(changes.name, hashText(error.limit));
      return;
    case "not_held":
    case "session_expired":
    case "cancelled":
    case "stale_operation":
    case "idempotency_key_reused":
      return;
    default:
      unreachable(error);
  }
}

function noteNames(notes: Transitions, names: readonly string[]): void {
  for (const name of names) notes.note(changes.name, hashText(name));
}

function noteNumbers(notes: Transitions, numbers: readonly (number | undefined)[]): void {
  for (const number of numbers) notes.note(changes.result, number ?? -1);
}

/** The codes enter the state hash. They differ from the codes in snapshots. */
function codeOf(result: ControlResult): number {
  return result.type === "error" ? errorCodes[result.code] : resultCodes[result.type];
}

const resultCodes: Readonly<Record<Exclude<ControlResult["type"], "error">, number>> = {
  registered: 1,
  sessionOpened: 2,
  keptAlive: 3,
  sessionClosed: 4,
  granted: 5,
  grantedAll: 6,
  permitsGranted: 7,
  released: 8,
  permitsReleased: 9,
  cancelled: 10,
  fenceAccepted: 11,
  accessChanged: 12,
  backupRecorded: 13,
  keyClaimed: 14,
};

const errorCodes: Readonly<Record<LockError["code"], number>> = {
  lock_held: 32,
  deadlock: 33,
  upgrade_conflict: 34,
  semaphore_limit: 35,
  permits_conflict: 36,
  not_owner: 37,
  not_held: 38,
  session_expired: 39,
  stale_token: 40,
  cancelled: 41,
  stale_operation: 42,
  idempotency_key_reused: 43,
  limit: 44,
};
