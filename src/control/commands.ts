import { assert, unreachable } from "../kernel/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../kernel/bytes.ts";
import { CLIENT_LEVEL, FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import {
  decodeEnvelope,
  encodeEnvelope,
  readFlag,
  readName,
  readPositive,
  readText,
  readUpTo,
  writeName,
  writeOptional,
  writePositive,
  writeText,
  writeUpTo,
} from "../machine/codec.ts";
import { readAccessChange, writeAccessChange } from "./access/codec.ts";
import type { CommandEnvelope, LockCommand, LockMode, LockRequest, Principal } from "../locks/types.ts";

/** The index is the code in the log: append only. `campaign` is an `acquire` with a value. */
const TYPES: readonly (LockCommand["type"] | "campaign")[] = [
  "registerIngress",
  "openSession",
  "keepalive",
  "closeSession",
  "acquire",
  "release",
  "cancel",
  "fence",
  "campaign",
  "acquireAll",
  "acquirePermits",
  "releasePermits",
  "access",
];
type Acquire = Extract<LockCommand, { type: "acquire" }>;
type Holder = Extract<LockCommand, { type: "release" }>["holder"];
const HOLDERS: readonly Holder["kind"][] = ["session", "owner", "once", "anonymous", "onceId"];

/** The limit for ids, owners and nodes. It leaves room for the prefix of a grant's `principalId`. */
const MAX_ID_BYTES = limits.maxNameBytes + 16;

/** @throws {InvariantError} if {@link decodeCommand} would reject the command, so that it never reaches the log */
export function encodeCommand(envelope: CommandEnvelope): Uint8Array {
  return encodeEnvelope(envelope, writeBody);
}

/** @throws {DecodeError} for anything that {@link encodeCommand} does not write */
export function decodeCommand(bytes: Uint8Array, featureLevel: number = FEATURE_LEVEL): CommandEnvelope {
  const envelope = decodeEnvelope(bytes, readBody);
  // An older release cannot decode this command, and all replicas must agree on that (rule R7).
  if (envelope.command.type === "access" && featureLevel < CLIENT_LEVEL) throw new DecodeError("unknown command type");
  return envelope;
}

function writeBody(writer: ByteWriter, command: LockCommand): void {
  const campaign = command.type === "acquire" && command.value !== undefined;
  writer.u8(TYPES.indexOf(campaign ? "campaign" : command.type));
  switch (command.type) {
    case "registerIngress":
      return writeId(writer, command.node);
    case "openSession":
      writeId(writer, command.session);
      return writeUpTo(writer, command.ttlMs, limits.maxTtlMs);
    case "keepalive":
      writer.varint(command.sessions.length);
      for (const session of command.sessions) writeId(writer, session);
      return;
    case "closeSession":
      return writeId(writer, command.session);
    case "acquire":
      writeName(writer, command.lock);
      writer.u8(command.mode === "exclusive" ? 1 : 0);
      writeHolder(writer, command.principal);
      writeUpTo(writer, command.ttlMs, limits.maxTtlMs);
      writeUpTo(writer, command.waitMs, limits.maxWaitMs);
      if (command.value === undefined) return;
      assert(command.mode === "exclusive", "a value requires exclusive mode");
      return writeText(writer, command.value, 0, limits.maxValueBytes);
    case "acquireAll":
      assert(isDistinct(command.locks), `a multi-lock must name 1 to ${limits.maxLocksPerRequest} distinct locks`);
      writer.varint(command.locks.length);
      for (const request of command.locks) writeRequest(writer, request);
      return writeClaim(writer, command);
    case "release":
      writeName(writer, command.lock);
      writeHolder(writer, command.holder);
      return writeOptional(writer, command.fencingToken, (token) => writer.varint(token));
    case "acquirePermits":
      assert(arePermits(command.permits, command.limit), `1 to ${limits.maxPermits} permits`);
      writeName(writer, command.semaphore);
      writer.varint(command.permits);
      writer.varint(command.limit);
      return writeClaim(writer, command);
    case "releasePermits":
      writeName(writer, command.semaphore);
      writeHolder(writer, command.holder);
      return writeOptional(writer, command.fencingToken, (token) => writer.varint(token));
    case "cancel":
      writePositive(writer, command.ingress);
      return writePositive(writer, command.sequence);
    case "fence":
      writeName(writer, command.resource);
      return writer.varint(command.token);
    case "access":
      return writeAccessChange(writer, command.change);
    default:
      unreachable(command);
  }
}

function readBody(reader: ByteReader): LockCommand {
  const type = TYPES[reader.u8()];
  if (type === undefined) throw new DecodeError("unknown command type");
  switch (type) {
    case "registerIngress":
      return { type, node: readId(reader) };
    case "openSession":
      return { type, session: readId(reader), ttlMs: readUpTo(reader, limits.maxTtlMs) };
    case "keepalive":
      return { type, sessions: readIds(reader) };
    case "closeSession":
      return { type, session: readId(reader) };
    case "acquire":
      return readAcquire(reader);
    case "campaign":
      return readCampaign(reader);
    case "acquireAll":
      return { type, locks: readRequests(reader), ...readClaim(reader) };
    case "acquirePermits":
      return { type, semaphore: readName(reader), ...readPermits(reader), ...readClaim(reader) };
    case "release":
      return { type, lock: readName(reader), holder: readHolder(reader), fencingToken: readToken(reader) };
    case "releasePermits":
      return { type, semaphore: readName(reader), holder: readHolder(reader), fencingToken: readToken(reader) };
    case "cancel":
      return { type, ingress: readPositive(reader), sequence: readPositive(reader) };
    case "fence":
      return { type, resource: readName(reader), token: reader.varint() };
    case "access":
      return { type, change: readAccessChange(reader) };
    default:
      return unreachable(type);
  }
}

function readAcquire(reader: ByteReader): Acquire {
  return {
    type: "acquire",
    lock: readName(reader),
    mode: readMode(reader),
    principal: readPrincipal(reader),
    ttlMs: readUpTo(reader, limits.maxTtlMs),
    waitMs: readUpTo(reader, limits.maxWaitMs),
  };
}

function readCampaign(reader: ByteReader): Acquire {
  const acquire = readAcquire(reader);
  if (acquire.mode !== "exclusive") throw new DecodeError("a value requires exclusive mode");
  return { ...acquire, value: readText(reader, 0, limits.maxValueBytes) };
}

function writeRequest(writer: ByteWriter, { lock, mode }: LockRequest): void {
  writeName(writer, lock);
  writer.u8(mode === "exclusive" ? 1 : 0);
}

function readMode(reader: ByteReader): LockMode {
  return readFlag(reader) ? "exclusive" : "shared";
}

function readRequests(reader: ByteReader): LockRequest[] {
  const count = reader.varint();
  if (count > limits.maxLocksPerRequest) throw new DecodeError("too many locks in one request");
  const requests: LockRequest[] = [];
  for (let i = 0; i < count; i++) requests.push({ lock: readName(reader), mode: readMode(reader) });
  if (!isDistinct(requests)) throw new DecodeError("a multi-lock is empty or names a lock twice");
  return requests;
}

function isDistinct(requests: readonly LockRequest[]): boolean {
  if (requests.length === 0 || requests.length > limits.maxLocksPerRequest) return false;
  return new Set(requests.map(({ lock }) => lock)).size === requests.length;
}

function readPermits(reader: ByteReader): { permits: number; limit: number } {
  const permits = reader.varint();
  const limit = reader.varint();
  if (!arePermits(permits, limit)) throw new DecodeError("permit count is out of range");
  return { permits, limit };
}

function arePermits(permits: number, limit: number): boolean {
  return permits >= 1 && permits <= limit && limit <= limits.maxPermits;
}

interface Claim {
  readonly principal: Principal;
  readonly ttlMs: number;
  readonly waitMs: number;
}

function writeClaim(writer: ByteWriter, { principal, ttlMs, waitMs }: Claim): void {
  writeHolder(writer, principal);
  writeUpTo(writer, ttlMs, limits.maxTtlMs);
  writeUpTo(writer, waitMs, limits.maxWaitMs);
}

function readClaim(reader: ByteReader): Claim {
  return {
    principal: readPrincipal(reader),
    ttlMs: readUpTo(reader, limits.maxTtlMs),
    waitMs: readUpTo(reader, limits.maxWaitMs),
  };
}

function readToken(reader: ByteReader): number | undefined {
  return readFlag(reader) ? reader.varint() : undefined;
}

function writeHolder(writer: ByteWriter, holder: Holder): void {
  writer.u8(HOLDERS.indexOf(holder.kind));
  if (holder.kind === "owner") return writeId(writer, holder.name);
  if (holder.kind !== "anonymous") writeId(writer, holder.id);
  if (holder.kind === "once" || holder.kind === "anonymous") writeId(writer, holder.node);
}

function readHolder(reader: ByteReader): Holder {
  const kind = HOLDERS[reader.u8()];
  switch (kind) {
    case undefined:
      throw new DecodeError("unknown holder kind");
    case "session":
    case "onceId":
      return { kind, id: readId(reader) };
    case "owner":
      return { kind, name: readId(reader) };
    case "once":
      return { kind, id: readId(reader), node: readId(reader) };
    case "anonymous":
      return { kind, node: readId(reader) };
    default:
      return unreachable(kind);
  }
}

function readPrincipal(reader: ByteReader): Principal {
  const holder = readHolder(reader);
  if (holder.kind === "anonymous" || holder.kind === "onceId") throw new DecodeError("not a principal");
  return holder;
}

function readIds(reader: ByteReader): string[] {
  const count = reader.varint();
  // An id takes at least one byte, so a forged count cannot cause a large allocation.
  if (count > reader.remaining) throw new DecodeError("session count exceeds the remaining bytes");
  const ids: string[] = [];
  for (let i = 0; i < count; i++) ids.push(readId(reader));
  return ids;
}

function writeId(writer: ByteWriter, id: string): void {
  writeText(writer, id, 0, MAX_ID_BYTES);
}

export function readId(reader: ByteReader): string {
  return readText(reader, 0, MAX_ID_BYTES);
}
