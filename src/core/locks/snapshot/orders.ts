import { unreachable } from "../../kernel/assert.ts";
import { demand, readFlag } from "../../kernel/bytes.ts";
import { type BlockReader, type BlockWriter, type Pieces, readList, writeList } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import type { Claimant, Wait } from "../records.ts";
import type { LockState } from "../state.ts";
import { allPositions } from "../views.ts";
import type { Draft, KnownIngresses } from "./draft.ts";
import { readClaimant, writeClaimant } from "./sessions.ts";

/**
 * Waits are stored queue by queue, but each claimant and each ingress keeps its waits in its own order. This section
 * stores those orders, because they decide which cycle a deadlock reports and which wait ends first when an ingress is
 * retired.
 */
export function* writeOrders(out: BlockWriter, state: LockState, known: KnownIngresses): Pieces {
  for (const claimant of claimantsWithSeveral(state)) {
    if (out.isFull) yield out.take();
    out.bytes.u8(1);
    writeClaimant(out.bytes, state, claimant);
    yield* writeList(out, [...claimant.waits()], (bytes, { serial }) => bytes.varint(serial));
  }
  if (out.isFull) yield out.take();
  out.bytes.u8(0);
  for (const { waiting } of known.all) {
    if (out.isFull) yield out.take();
    yield* writeList(out, waiting.size > 1 ? [...waiting.keys()] : [], (bytes, sequence) => bytes.varint(sequence));
  }
}

export function* readOrders(input: BlockReader, { state, known, sessions }: Draft): Steps {
  for (;;) {
    if (input.isEmpty) yield;
    if (!readFlag(input.bytes)) break;
    const claimant = readClaimant(input.bytes, state, sessions);
    const waits = new Map<number, Wait>();
    for (const wait of claimant.waits()) waits.set(wait.serial, wait);
    const order = yield* readList(input, (bytes) => takeFrom(waits, bytes.varint()));
    demand(waits.size === 0 && order.length > 1, "a claimant's wait order is incomplete");
    for (const wait of order) remove(claimant, wait);
    for (const wait of order) add(claimant, wait);
  }
  for (const { waiting } of known.all) {
    if (input.isEmpty) yield;
    const order = yield* readList(input, (bytes) => {
      const sequence = bytes.varint();
      const wait = takeFrom(waiting, sequence);
      waiting.set(sequence, wait);
    });
    demand(order.length === (waiting.size > 1 ? waiting.size : 0), "an ingress's wait order is incomplete");
  }
}

/** Yields each claimant with several waits once, at its first position. */
function* claimantsWithSeveral(state: LockState): Generator<Claimant> {
  const seen = new Set<Claimant>();
  for (const { claimant } of allPositions(state)) if (isNewWithSeveral(claimant, seen)) yield claimant;
}

function isNewWithSeveral(claimant: Claimant, seen: Set<Claimant>): boolean {
  if (claimant.waiterCount < 2 || seen.has(claimant)) return false;
  seen.add(claimant);
  // Count waits, not queue positions: a request for several locks has several positions but is one wait.
  let count = 0;
  for (const _ of claimant.waits()) if (++count > 1) return true;
  return false;
}

function takeFrom(waits: Map<number, Wait>, key: number): Wait {
  const wait = waits.get(key);
  demand(wait !== undefined, "a wait order refers to an unknown wait");
  waits.delete(key);
  return wait;
}

function remove(claimant: Claimant, wait: Wait): void {
  switch (wait.kind) {
    case "waiter":
      return claimant.removeWaiter(wait);
    case "multiLock":
      return claimant.others.removeMultiLock(wait);
    case "permitWaiter":
      return claimant.others.removePermitWaiter(wait);
    default:
      unreachable(wait);
  }
}

function add(claimant: Claimant, wait: Wait): void {
  switch (wait.kind) {
    case "waiter":
      return claimant.addWaiter(wait);
    case "multiLock":
      return claimant.others.addMultiLock(wait);
    case "permitWaiter":
      return claimant.others.addPermitWaiter(wait);
    default:
      unreachable(wait);
  }
}
