import { type ByteReader, type ByteWriter, DecodeError, demand, readFlag } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import { type BlockReader, type BlockWriter, type Pieces, readList, writeList } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readName, readText } from "../../machine/codec.ts";
import { enterQueue, enterSemaphore } from "../operations.ts";
import {
  MultiLockWait,
  type Lock,
  type QueuePosition,
  type Wait,
  Waiter,
  type ResolvedRequest,
  requestKey,
} from "../records.ts";
import { PermitWaiter, type Semaphore } from "../semaphores.ts";
import type { LockState } from "../state.ts";
import { readPast, readSerial, readTtl } from "./counters.ts";
import type { Draft, KnownIngresses } from "./draft.ts";
import { readOperations, writeOperations } from "./operations.ts";
import { readClaimant, writeClaimant } from "./sessions.ts";

/** Waiting requests for several locks, by serial. A stored queue position refers to its request by that serial. */
type MultiLocks = ReadonlyMap<number, MultiLockWait>;

/** Codes for the kinds of position. */
const SHARED = 0;
const EXCLUSIVE = 1;
const OF_MULTI_LOCK = 2;

/** Writes each multi-lock when its first position is reached, then a terminating 0. */
export function* writeMultiLocks(out: BlockWriter, state: LockState, known: KnownIngresses): Pieces {
  for (const lock of contested(state.locks.contested)) {
    for (const position of queue(lock)) {
      if (position.kind === "waiter" || position.multiLock.positions[0] !== position) continue;
      if (out.isFull) yield out.take();
      out.bytes.u8(1);
      writeWait(out.bytes, state, position.multiLock);
      yield* writeList(out, position.multiLock.positions, writeRequest);
      yield* writeOperations(out, state, known, position.multiLock);
    }
  }
  if (out.isFull) yield out.take();
  out.bytes.u8(0);
}

export function* readMultiLocks(input: BlockReader, draft: Draft): Steps<MultiLocks> {
  const { state, sessions } = draft;
  const multiLocks = new Map<number, MultiLockWait>();
  for (;;) {
    if (input.isEmpty) yield;
    if (!readFlag(input.bytes)) return multiLocks;
    const claimant = readClaimant(input.bytes, state, sessions);
    const times = readTimes(input.bytes, state);
    const requests = yield* readList(input, (bytes) => readRequest(bytes, state));
    demand(requests.length >= 1 && requests.length <= limits.maxLocksPerRequest, "a multi-lock's size is out of range");
    demand(new Set(requests.map(({ lock }) => lock)).size === requests.length, "a multi-lock names a lock twice");
    const key = requestKey(requests.map(({ lock, mode }) => ({ lock: lock.name, mode })));
    const multiLock = new MultiLockWait(claimant, key, times.serial, times.enqueuedAtMs, requests);
    demand(claimant.multiLock(key) === undefined && !multiLocks.has(multiLock.serial), "a request waits twice");
    claimant.others.addMultiLock(multiLock);
    multiLocks.set(multiLock.serial, multiLock);
    draft.openPositions += requests.length;
    schedule(state, multiLock, times);
    yield* readOperations(input, draft, multiLock);
  }
}

/** Writes the queues in the order in which their locks got their first waiter. */
export function* writeLockQueues(out: BlockWriter, state: LockState, known: KnownIngresses): Pieces {
  out.bytes.varint(state.locks.contested.size);
  for (const lock of contested(state.locks.contested)) {
    if (out.isFull) yield out.take();
    out.bytes.string(lock.name);
    out.bytes.varint(lock.queue.size);
    for (const position of queue(lock)) {
      if (out.isFull) yield out.take();
      if (position.kind === "position") {
        out.bytes.u8(OF_MULTI_LOCK);
        out.bytes.varint(position.serial);
        continue;
      }
      out.bytes.u8(position.mode === "exclusive" ? EXCLUSIVE : SHARED);
      writeWait(out.bytes, state, position);
      out.bytes.u8(position.value === undefined ? 0 : 1);
      if (position.value !== undefined) out.bytes.string(position.value);
      yield* writeOperations(out, state, known, position);
    }
  }
}

export function* readLockQueues(input: BlockReader, draft: Draft, multiLocks: MultiLocks): Steps {
  const { state } = draft;
  const count = input.bytes.varint();
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const lock = readLockName(input.bytes, state);
    const positions = input.bytes.varint();
    demand(lock.queue.size === 0 && positions > 0, "duplicate or empty lock queue");
    if (lock.mode === undefined) draft.openNames -= 1;
    for (let k = 0; k < positions; k++) {
      if (input.isEmpty) yield;
      yield* readPosition(input, draft, lock, multiLocks);
    }
  }
}

/** Like {@link writeLockQueues}, for semaphores. */
export function* writePermitQueues(out: BlockWriter, state: LockState, known: KnownIngresses): Pieces {
  out.bytes.varint(state.semaphores.contested.size);
  for (const semaphore of contested(state.semaphores.contested)) {
    if (out.isFull) yield out.take();
    out.bytes.string(semaphore.name);
    out.bytes.varint(semaphore.queue.size);
    for (let waiter = semaphore.queue.first; waiter !== undefined; waiter = waiter.next) {
      if (out.isFull) yield out.take();
      out.bytes.varint(waiter.permits);
      writeWait(out.bytes, state, waiter);
      yield* writeOperations(out, state, known, waiter);
    }
  }
}

export function* readPermitQueues(input: BlockReader, draft: Draft): Steps {
  const { state } = draft;
  const count = input.bytes.varint();
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const semaphore = state.semaphores.find(readName(input.bytes));
    const waiters = input.bytes.varint();
    demand(
      semaphore !== undefined && semaphore.queue.size === 0 && waiters > 0,
      "unknown, duplicate or empty semaphore queue",
    );
    if (semaphore.holders.size === 0) draft.openNames -= 1;
    for (let k = 0; k < waiters; k++) {
      if (input.isEmpty) yield;
      yield* readPermitWaiter(input, draft, semaphore);
    }
  }
}

function* readPosition(input: BlockReader, draft: Draft, lock: Lock, multiLocks: MultiLocks): Steps {
  const { state, sessions } = draft;
  const { bytes } = input;
  const code = bytes.u8();
  if (code === OF_MULTI_LOCK) {
    const position = multiLocks.get(bytes.varint())?.positions.find((other) => other.lock === lock);
    demand(position !== undefined, "a position refers to an unknown multi-lock");
    draft.openPositions -= 1;
    enter(state, position);
    return;
  }
  if (code > OF_MULTI_LOCK) throw new DecodeError("unknown position kind");
  const mode = code === EXCLUSIVE ? "exclusive" : "shared";
  const claimant = readClaimant(bytes, state, sessions);
  demand(claimant.waiter(lock.name, mode) === undefined, "a claimant waits twice");
  const times = readTimes(bytes, state);
  const waiter = new Waiter(lock, claimant, mode, times.serial, times.enqueuedAtMs);
  if (readFlag(bytes)) {
    demand(mode === "exclusive", "a value requires exclusive mode");
    waiter.value = readText(bytes, 0, limits.maxValueBytes);
  }
  enter(state, waiter);
  claimant.addWaiter(waiter);
  schedule(state, waiter, times);
  yield* readOperations(input, draft, waiter);
}

function* readPermitWaiter(input: BlockReader, draft: Draft, semaphore: Semaphore): Steps {
  const { state, sessions } = draft;
  const { bytes } = input;
  const permits = bytes.varint();
  demand(permits >= 1 && permits <= semaphore.limit, "a waiter's permit count is out of range");
  const claimant = readClaimant(bytes, state, sessions);
  demand(claimant.permitHold(semaphore.name) === undefined, "a claimant both holds and waits for a semaphore");
  const others = claimant.others.permitWaiters(semaphore);
  demand(!others.some((other) => other.permits === permits), "a claimant waits twice");
  const times = readTimes(bytes, state);
  const waiter = new PermitWaiter(semaphore, claimant, permits, times.serial, times.enqueuedAtMs);
  demand((semaphore.queue.last?.serial ?? 0) < waiter.serial, "serials in a queue are out of order");
  enterSemaphore(state, waiter);
  demand(state.waiters <= state.limits.maxWaiters, "too many waiters");
  schedule(state, waiter, times);
  yield* readOperations(input, draft, waiter);
}

/** Serials must increase, which also rules out duplicate positions. */
function enter(state: LockState, position: QueuePosition): void {
  demand((position.lock.queue.last?.serial ?? 0) < position.serial, "serials in a queue are out of order");
  enterQueue(state, position);
  demand(state.waiters <= state.limits.maxWaiters, "too many waiters");
}

interface Times {
  readonly serial: number;
  readonly enqueuedAtMs: number;
  readonly ttlMs: number;
  readonly deadlineMs: number;
}

function writeWait(bytes: ByteWriter, state: LockState, wait: Wait): void {
  writeClaimant(bytes, state, wait.claimant);
  bytes.varint(wait.serial);
  bytes.varint(wait.enqueuedAtMs);
  bytes.varint(wait.ttlMs);
  bytes.varint(wait.deadlineMs);
}

function readTimes(bytes: ByteReader, state: LockState): Times {
  const serial = readSerial(bytes, state);
  return { serial, enqueuedAtMs: readPast(bytes, state), ttlMs: readTtl(bytes), deadlineMs: bytes.varint() };
}

function schedule(state: LockState, wait: Wait, { ttlMs, deadlineMs }: Times): void {
  wait.ttlMs = ttlMs;
  state.deadlines.schedule(wait, deadlineMs);
}

function writeRequest(bytes: ByteWriter, { lock, mode }: ResolvedRequest): void {
  bytes.string(lock.name);
  bytes.u8(mode === "exclusive" ? 1 : 0);
}

function readRequest(bytes: ByteReader, state: LockState): ResolvedRequest {
  const lock = readLockName(bytes, state);
  return { lock, mode: readFlag(bytes) ? "exclusive" : "shared" };
}

function readLockName(bytes: ByteReader, state: LockState): Lock {
  const lock = state.locks.find(readName(bytes));
  demand(lock !== undefined, "a wait refers to an unknown lock");
  return lock;
}

function* contested<Name extends { next: Name | undefined }>(list: { first: Name | undefined }): Generator<Name> {
  for (let name = list.first; name !== undefined; name = name.next) yield name;
}

function* queue({ queue: positions }: Lock): Generator<QueuePosition> {
  for (let position = positions.first; position !== undefined; position = position.next) yield position;
}
