import { type ByteReader, type ByteWriter, DecodeError, demand, readFlag } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import { type BlockReader, type BlockWriter, type Pieces, readList, writeList } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readText } from "../../machine/codec.ts";
import { bySerial } from "../../machine/deadlines.ts";
import { LockKey } from "../idempotency.ts";
import { isLinkedTo } from "../operations.ts";
import { Claimant, Hold, Lock, type LockIngress, type LockOperation, type Wait } from "../records.ts";
import type { PermitHold } from "../semaphores.ts";
import type { LockState } from "../state.ts";
import type { Draft, KnownIngresses } from "./draft.ts";

/**
 * Codes for a hold's link to the operation that acquired it. `NONE`: there is no link. `NOT_FOUND`: no ingress's
 * `granted` map points back to the hold. Otherwise the code is {@link FOUND} plus twice the ingress index, plus one for
 * the holds of a multi-lock.
 */
const NONE = 0;
const NOT_FOUND = 1;
const FOUND = 2;

const NO_KEY = 0;
const KNOWN_KEY = 1;
const FORGOTTEN_KEY = 2;

/** Writes the hold's `soleOperation`, and whether the ingress's `granted` map points back to the hold. */
export function writeLink(bytes: ByteWriter, state: LockState, known: KnownIngresses, hold: Hold | PermitHold): void {
  const operation = hold.soleOperation;
  if (operation === undefined) return bytes.varint(NONE);
  const { ingress, sequence, key } = operation;
  const code = codeOf(known, operation, hold);
  bytes.varint(code);
  if (code === NOT_FOUND) bytes.varint(ingress);
  bytes.varint(sequence);
  writeKey(bytes, state, key);
}

export function readLink(bytes: ByteReader, { state, known }: Draft, hold: Hold | PermitHold): void {
  const code = bytes.varint();
  if (code === NONE) return;
  const ingress = code === NOT_FOUND ? undefined : known.at(Math.floor((code - FOUND) / 2));
  const id = ingress?.id ?? bytes.varint();
  const sequence = bytes.varint();
  hold.soleOperation = { ingress: id, sequence, key: readKey(bytes, state) };
  if (ingress === undefined) return;
  if (code % 2 === 1) addTogether(ingress, sequence, hold);
  else {
    const { granted } = ingress;
    const before = granted.size;
    granted.set(sequence, hold);
    demand(granted.size > before, "two separate holds are linked to one operation");
  }
}

/** Writes the operations of a wait in arrival order. */
export function* writeOperations(out: BlockWriter, state: LockState, known: KnownIngresses, wait: Wait): Pieces {
  yield* writeList(out, wait.operations, (bytes, { ingress: id, sequence, key }) => {
    const active = state.ingresses.find(id);
    bytes.varint(known.indexesOf(id).find((index) => known.at(index) === active) ?? known.all.length);
    bytes.varint(sequence);
    writeKey(bytes, state, key);
  });
}

export function* readOperations(input: BlockReader, draft: Draft, wait: Wait): Steps {
  const { state, known } = draft;
  const operations = yield* readList(input, (bytes): LockOperation => {
    const ingress = known.at(bytes.varint());
    const sequence = bytes.varint();
    demand(state.ingresses.find(ingress.id) === ingress, "a waiting operation belongs to a retired ingress");
    demand(!ingress.waiting.has(sequence), "an operation waits twice");
    ingress.waiting.set(sequence, wait);
    const key = readKey(bytes, state);
    if (key !== undefined) waitWith(key, wait, draft);
    return { ingress: ingress.id, sequence, key };
  });
  demand(operations.length > 0 || wait.claimant.kind === "session", "a sessionless wait has no operation");
  for (const operation of operations) wait.operations.push(operation);
  state.waitingOperations += operations.length;
}

function waitWith(key: LockKey, wait: Wait, draft: Draft): void {
  const isOpen = key.result === undefined && (key.wait === undefined || key.wait === wait);
  demand(isOpen && draft.state.keys.find(key.key) === key, "a waiting operation has the key of another request");
  if (key.pending === 0) draft.openKeys -= 1;
  key.pending += 1;
  key.wait = wait;
}

/** Keeps the holds of a multi-lock sorted by serial, which is their grant order. */
function addTogether({ granted }: LockIngress, sequence: number, hold: Hold | PermitHold): void {
  const others = granted.get(sequence) ?? new Set<Hold>();
  if (!(others instanceof Set) || hold.kind !== "hold") throw new DecodeError("a hold does not belong to a multi-lock");
  demand(others.size <= limits.maxLocksPerRequest, "too many holds for one request");
  granted.set(sequence, new Set([...others, hold].sort(bySerial)));
}

/**
 * The code for a hold's link to the operation that acquired it. As a side effect, this function counts each live grant,
 * at its first hold, so that {@link writeForgotten} can tell which ingresses have stale grants.
 */
function codeOf(known: KnownIngresses, { ingress, sequence }: LockOperation, hold: Hold | PermitHold): number {
  for (const index of known.indexesOf(ingress)) {
    const holds = known.at(index).granted.get(sequence);
    if (holds === hold) {
      known.confirm(index);
      return FOUND + 2 * index;
    }
    if (!(holds instanceof Set) || hold.kind !== "hold" || !holds.has(hold)) continue;
    const [first] = holds;
    if (hold === first && [...holds].every((other) => isLinkedTo(other, ingress, sequence))) known.confirm(index);
    return FOUND + 2 * index + 1;
  }
  return NOT_FOUND;
}

/** An idempotency key that is no longer in the table cannot be looked up, so only its serial is stored. */
function writeKey(bytes: ByteWriter, { keys }: LockState, key: LockKey | undefined): void {
  if (key === undefined) return bytes.u8(NO_KEY);
  const isKnown = keys.find(key.key) === key;
  bytes.u8(isKnown ? KNOWN_KEY : FORGOTTEN_KEY);
  if (isKnown) bytes.string(key.key);
  else bytes.varint(key.serial);
}

function readKey(bytes: ByteReader, { keys }: LockState): LockKey | undefined {
  const code = bytes.u8();
  switch (code) {
    case NO_KEY:
      return undefined;
    case KNOWN_KEY: {
      const key = keys.find(readText(bytes, 0, limits.maxIdempotencyKeyBytes));
      demand(key !== undefined, "an operation refers to an unknown idempotency key");
      return key;
    }
    case FORGOTTEN_KEY:
      return new LockKey("", 0, undefined, bytes.varint());
    default:
      throw new DecodeError("unknown idempotency key kind");
  }
}

/**
 * Writes the stale entries of `granted`: grants that ended or were renewed, at least in part, while their ingress was
 * retired. A cancel still finds such an entry, but releases nothing for it. Live grants are written with their holds,
 * so only ingresses that have other entries besides those are scanned.
 */
export function* writeForgotten(out: BlockWriter, known: KnownIngresses): Pieces {
  for (const [index, ingress] of known.all.entries()) {
    const forgotten = known.isConfirmed(index) ? [] : forgottenOf(ingress);
    if (out.isFull) yield out.take();
    out.bytes.varint(forgotten.length);
    for (const { sequence, together } of forgotten) {
      if (out.isFull) yield out.take();
      out.bytes.varint(sequence);
      out.bytes.u8(together ? 1 : 0);
    }
  }
}

/** Stands in for every hold that a cancel can no longer release. A cancel treats all such holds alike. */
const FORGOTTEN = new Hold(new Lock("", 0), new Claimant("once", "", ""), 0, 0);

export function* readForgotten(input: BlockReader, known: KnownIngresses): Steps {
  for (const { granted } of known.all) {
    if (input.isEmpty) yield;
    const count = input.bytes.varint();
    for (let i = 0; i < count; i++) {
      if (input.isEmpty) yield;
      const sequence = input.bytes.varint();
      const together = readFlag(input.bytes);
      const others = granted.get(sequence);
      if (together && others instanceof Set) others.add(FORGOTTEN);
      else {
        demand(others === undefined, "duplicate operation");
        granted.set(sequence, together ? new Set([FORGOTTEN]) : FORGOTTEN);
      }
    }
  }
}

function forgottenOf({ id, granted }: LockIngress): { readonly sequence: number; readonly together: boolean }[] {
  const forgotten: { readonly sequence: number; readonly together: boolean }[] = [];
  for (const [sequence, holds] of granted.entries()) {
    const together = holds instanceof Set;
    const isWhole = together
      ? [...holds].every((hold) => isLinkedTo(hold, id, sequence))
      : isLinkedTo(holds, id, sequence);
    if (!isWhole) forgotten.push({ sequence, together });
  }
  return forgotten.sort((a, b) => a.sequence - b.sequence);
}
