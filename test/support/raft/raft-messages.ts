/* Generators for Raft entries and messages. */
import * as fc from "fast-check";
import type { Entry, Message } from "../../../src/core/raft/types.ts";

const whole = fc.maxSafeNat();
const payload = fc.uint8Array({ maxLength: 64 });
const kind = fc.constantFrom<Entry["kind"][]>("noop", "command", "time");
export const entryArbitrary: fc.Arbitrary<Entry> = fc.record({
  index: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  term: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  kind,
  leaseTimeMs: whole,
  payload,
});
const envelope = { group: whole, from: whole, to: whole, term: whole };
const literal = <Type extends string>(type: Type) => fc.constant(type);
/** Appends with consecutive entries, from a leader with a high term. */
export const appendArbitrary: fc.Arbitrary<Message> = fc
  .tuple(
    fc.nat(1_000_000),
    fc.integer({ min: 1, max: 1000 }),
    fc.array(fc.tuple(fc.nat(3), fc.nat(50), kind, payload), { maxLength: 20 }),
    fc.record({ group: whole, from: whole, to: whole, commitIndex: whole, leaseTimeMs: whole }),
  )
  .map(([prevIndex, prevTerm, steps, rest]) => {
    let term = prevTerm;
    let leaseTimeMs = 0;
    const entries = steps.map(([higher, later, entryKind, bytes], i): Entry => {
      term += higher;
      leaseTimeMs += later;
      return { index: prevIndex + 1 + i, term, kind: entryKind, leaseTimeMs, payload: bytes };
    });
    return { type: "append", ...rest, term, prevIndex, prevTerm, entries };
  });
const snapshotArbitrary = fc.record({
  index: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  term: fc.integer({ min: 1, max: 1000 }),
  leaseTimeMs: whole,
  totalBytes: fc.integer({ min: 1_000_064, max: Number.MAX_SAFE_INTEGER }),
  digest: whole,
  configuration: fc
    .uniqueArray(fc.integer({ min: 1, max: 100 }), { minLength: 1, maxLength: 7 })
    .map((replicas) => ({ voters: replicas.slice(0, 4), learners: replicas.slice(4) })),
});
export const messageArbitrary: fc.Arbitrary<Message> = fc.oneof(
  fc.record({ type: literal("preVoteRequest"), ...envelope, lastIndex: whole, lastTerm: whole }),
  fc.record({ type: literal("preVoteReply"), ...envelope, granted: fc.boolean() }),
  fc.record({ type: literal("voteRequest"), ...envelope, lastIndex: whole, lastTerm: whole }),
  fc.record({ type: literal("voteReply"), ...envelope, granted: fc.boolean() }),
  appendArbitrary,
  fc.record({
    type: literal("appendReply"),
    ...envelope,
    success: fc.boolean(),
    index: whole,
    hintTerm: whole,
    hintIndex: whole,
  }),
  fc.record({
    type: literal("appendReply"),
    ...envelope,
    success: fc.boolean(),
    index: whole,
    hintTerm: whole,
    hintIndex: whole,
    repairing: fc.constant(true as const),
  }),
  fc.record({ type: literal("heartbeat"), ...envelope, round: whole, commitIndex: whole, leaseTimeMs: whole }),
  fc.record({ type: literal("heartbeatReply"), ...envelope, round: whole }),
  fc.record({ type: literal("timeoutNow"), ...envelope }),
  fc.record({
    type: literal("voteRequest"),
    ...envelope,
    lastIndex: whole,
    lastTerm: whole,
    transfer: fc.constant(true as const),
  }),
  fc.record({
    type: literal("snapshotChunk"),
    ...envelope,
    term: fc.integer({ min: 1000, max: Number.MAX_SAFE_INTEGER }),
    snapshot: snapshotArbitrary,
    offset: fc.nat(1_000_000),
    bytes: payload,
  }),
  fc.record({
    type: literal("snapshotReply"),
    ...envelope,
    index: whole,
    offset: whole,
    state: fc.constantFrom("receiving", "refused", "installed"),
  }),
  fc.record({
    type: literal("snapshotReply"),
    ...envelope,
    index: whole,
    offset: whole,
    state: fc.constantFrom("receiving", "refused", "installed"),
    repairing: fc.constant(true as const),
  }),
);
