import { type ByteReader, demand } from "../../kernel/bytes.ts";
import { GENERATION_STEP } from "../../machine/clock-numbers.ts";
import { limits } from "../../kernel/limits.ts";
import type { BlockReader, BlockWriter } from "../../kernel/snapshot-blocks.ts";
import { readCounter } from "../../machine/snapshot.ts";
import type { LockState } from "../state.ts";
import { controlHas, hasFirstToken } from "../../migrate/snapshot-layouts.ts";

export function writeCounters({ bytes }: BlockWriter, state: LockState): void {
  bytes.varint(state.generation);
  bytes.varint(state.tokenCounter);
  bytes.varint(state.serialCounter);
  bytes.varint(state.firstToken);
  bytes.varint(state.firstRevision);
  bytes.varint(state.restoredAtMs);
}

export function readCounters(input: BlockReader, state: LockState): void {
  const { bytes } = input;
  const hasClockCounters = controlHas(input, "clockCounters");
  demand(hasClockCounters === state.rules.countsFromClock, "the format does not match the feature level");
  state.generation = bytes.varint();
  demand(state.generation < limits.maxGenerations, "too many generations");
  state.tokenCounter = bytes.varint();
  // Check only `lastToken`, the sum of the generation's base and the counter. The counter has no limit of its own,
  // because in a long-lived cluster it may grow into the token range of later generations.
  demand(Number.isSafeInteger(state.lastToken), "the last token is not a safe integer");
  state.serialCounter = readCounter(bytes);
  state.firstToken = hasFirstToken(state.featureLevel) ? readToken(bytes, state) : state.generation * GENERATION_STEP;
  if (!hasClockCounters) return;
  state.firstRevision = readToken(bytes, state);
  state.restoredAtMs = bytes.varint();
}

/** Reads a lease time that must not be in the future. */
export function readPast(bytes: ByteReader, state: LockState): number {
  const timeMs = bytes.varint();
  demand(timeMs <= state.nowMs, "a start time is in the future");
  return timeMs;
}

export function readTtl(bytes: ByteReader): number {
  const ttlMs = bytes.varint();
  demand(ttlMs <= limits.maxTtlMs, "a lease exceeds the maximum TTL");
  return ttlMs;
}

/** Rejects a serial above the counter, because the counter would later issue that serial again. */
export function readSerial(bytes: ByteReader, state: LockState): number {
  const serial = bytes.varint();
  demand(serial <= state.serialCounter, "a serial exceeds the serial counter");
  return serial;
}

/** Rejects a token above the counter, because the counter would later issue that token again (rule L2). */
export function readToken(bytes: ByteReader, state: LockState): number {
  const token = bytes.varint();
  demand(token <= state.lastToken, "a token exceeds the token counter");
  return token;
}
