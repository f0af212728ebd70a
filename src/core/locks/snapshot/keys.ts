import { type ByteReader, type ByteWriter, DecodeError, demand } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readText } from "../../machine/codec.ts";
import type { StoredForm } from "../../machine/fields.ts";
import { id } from "../fields.ts";
import { LockKey } from "../idempotency.ts";
import { principalId } from "../records.ts";
import type { StoredResult } from "../results.ts";
import type { LockState } from "../state.ts";
import type { Principal } from "../types.ts";
import { readSerial } from "./counters.ts";

/** Codes for an idempotency key's state. `OPEN`: no result yet. `OVER`: a result without retries or cancellations. */
const OPEN = 0;
const OVER = 1;
/**
 * The key has a result, followed in the snapshot by its retries and cancellations.
 */
const OVER_WITH_CLIENTS = 2;
const FIRST_GONE = 1;
const KEPT = 2;
const NO_PRINCIPAL = 0;
/** Snapshots store a kind as its index in this list plus one, so add new kinds only at the end. */
const KINDS: readonly Principal["kind"][] = ["session", "owner", "once"];

/** Writes the idempotency keys. A key's `wait` is not stored, because it is rebuilt from the waiting operations. */
export function* writeKeys(out: BlockWriter, { keys }: LockState, stored: StoredForm<StoredResult>): Pieces {
  const { bytes } = out;
  bytes.varint(keys.size);
  for (const record of keys.ordered()) {
    const { key, fingerprint, principal, serial, deadlineMs, result } = record;
    if (out.isFull) yield out.take();
    bytes.string(key);
    bytes.varint(fingerprint);
    bytes.varint(serial);
    writePrincipal(bytes, principal);
    const hasClients = record.isFirstGone || record.retries.length > 0;
    bytes.u8(result === undefined ? OPEN : hasClients ? OVER_WITH_CLIENTS : OVER);
    if (result === undefined) continue;
    bytes.varint(deadlineMs);
    yield* stored.write(out, result);
    if (hasClients) writeClients(bytes, record);
  }
}

/** @returns the number of keys without a result */
export function* readKeys(input: BlockReader, state: LockState, stored: StoredForm<StoredResult>): Steps<number> {
  const { keys, deadlines } = state;
  let open = 0;
  const count = input.bytes.varint();
  demand(count <= state.limits.maxIdempotencyKeys, "too many idempotency keys");
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const key = readText(bytes, 0, limits.maxIdempotencyKeyBytes);
    demand(keys.find(key) === undefined, "duplicate idempotency key");
    const fingerprint = bytes.varint();
    const serial = readSerial(bytes, state);
    const record = new LockKey(key, fingerprint, readPrincipal(bytes), serial);
    keys.add(record);
    const code = bytes.u8();
    if (code > OVER_WITH_CLIENTS) throw new DecodeError("unknown idempotency key state");
    if (code === OPEN) {
      open += 1;
      continue;
    }
    deadlines.schedule(record, bytes.varint());
    keys.setResult(record, yield* stored.read(input));
    if (code === OVER_WITH_CLIENTS) readClients(input.bytes, state, record);
  }
  return open;
}

function writeClients(bytes: ByteWriter, { isFirstGone, isKept, retries }: LockKey): void {
  bytes.u8((isFirstGone ? FIRST_GONE : 0) | (isKept ? KEPT : 0));
  bytes.varint(retries.length);
  for (const { ingress, sequence } of retries) {
    bytes.varint(ingress);
    bytes.varint(sequence);
  }
}

function readClients(bytes: ByteReader, { keys, limits: bounds }: LockState, record: LockKey): void {
  const flags = bytes.u8();
  demand(flags <= (FIRST_GONE | KEPT), "unknown idempotency key flags");
  record.isFirstGone = (flags & FIRST_GONE) !== 0;
  record.isKept = (flags & KEPT) !== 0;
  const count = bytes.varint();
  demand(count <= bounds.maxToldRetries, "too many retries for one idempotency key");
  for (let i = 0; i < count; i++) {
    const retry = { ingress: bytes.varint(), sequence: bytes.varint() };
    demand(keys.findRetry(retry.ingress, retry.sequence) === undefined, "a retry belongs to two idempotency keys");
    keys.addRetry(record, retry);
  }
}

function writePrincipal(bytes: ByteWriter, principal: Principal | undefined): void {
  if (principal === undefined) return bytes.u8(NO_PRINCIPAL);
  bytes.u8(1 + KINDS.indexOf(principal.kind));
  bytes.string(principalId(principal));
  if (principal.kind === "once") bytes.string(principal.node);
}

function readPrincipal(bytes: ByteReader): Principal | undefined {
  const code = bytes.u8();
  if (code === NO_PRINCIPAL) return undefined;
  const kind = KINDS[code - 1];
  if (kind === undefined) throw new DecodeError("unknown principal kind");
  if (kind === "owner") return { kind, name: id.read(bytes) };
  return kind === "once" ? { kind, id: id.read(bytes), node: id.read(bytes) } : { kind, id: id.read(bytes) };
}
