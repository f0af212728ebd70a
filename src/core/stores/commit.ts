/*
 * Runs one transaction (rule S1). It first works out every write without changing the state, and checks the conditions
 * and the limits. Only then does it apply anything, and from there on nothing can fail.
 */
import { encodeUtf8, readUtf8 } from "../kernel/utf8.ts";
import { ackInTransaction, checkUnhandled } from "../queue/handled.ts";
import type { QueueState } from "../queue/state.ts";
import { sweepTimeMs } from "../topics/table.ts";
import { effectBytes, enter } from "./effects.ts";
import { ABSENT, NEVER, type Outcome, type StoreOperation, type Transaction } from "./fields.ts";
import {
  createStore,
  forgetIfEmpty,
  isLive,
  type KeyRow,
  NO_VALUE,
  removeKey,
  sweepBy,
  valueOf,
  writeKey,
} from "./keys.ts";
import { enqueue, findLane, laneId } from "./outbox.ts";
import type { StoreHost, StoreLimit, StoreTable } from "./table.ts";

/** Longer text is no safe integer, unless it is padded absurdly. */
const MAX_INTEGER_BYTES = 64;
/** About the memory that a message takes besides its body. */
const MESSAGE_BYTES = 300;
const JSON_NUMBER = /^\s*-?\d+(\.\d+)?([eE][+-]?\d+)?\s*$/;

type KeyOperation = Extract<StoreOperation, { readonly key: string }>;
type Failure = Extract<Outcome, { readonly type: "failed" | "limit" }>;

/** A key that the transaction names. */
interface Draft {
  readonly key: string;
  /** The key's row before the transaction, even if it has expired. */
  readonly row: KeyRow | undefined;
  /** What the transaction has written so far: undefined for nothing, and empty for a deletion. */
  value: Uint8Array | undefined;
  /** 0 while the key does not exist. */
  deadlineMs: number;
}

export interface Commit {
  readonly store: string;
  readonly wallMs: number;
  /** The nodes are short of memory or disk space. */
  readonly isShort: boolean;
}

/**
 * Runs transactions in order. One that must wait for its effects' lanes ends the batch, and the later ones get its
 * outcome too. Their sender repeats them all, so none overtakes another.
 */
export function commitAll(shard: StoreHost, request: Commit, transactions: readonly Transaction[]): Outcome[] {
  let waiting: Outcome | undefined;
  return transactions.map((transaction) => {
    const outcome = waiting ?? commit(shard, request, transaction);
    if (outcome.type === "limit" && (outcome.limit === "maxLanes" || outcome.limit === "maxLaneBytes")) {
      waiting ??= { ...outcome, index: undefined };
    }
    return outcome;
  });
}

function commit(shard: StoreHost, request: Commit, transaction: Transaction): Outcome {
  const { stores: table, queues } = shard.tables;
  const { store } = request;
  const { operations, dedupe } = transaction;
  const scope = table.scopeOf(store);
  const known = dedupe && table.tables.ids.get(scope, dedupe.id);
  if (isLive(table, known)) {
    // The work of these deliveries is done. Without an ack they would return until they are dead letters.
    for (const each of operations) if (each.type === "ack") ackInTransaction(queues, store, each.receipt);
    return { type: "duplicate", version: known.head };
  }
  const drafts: Draft[] = [];
  const results: number[] = [];
  // Check the acks first. A handler that has lost its delivery must learn that, and not of a conflict that follows from it.
  for (let index = 0; index < operations.length; index++) {
    const operation = operations[index] as StoreOperation;
    const reason = operation.type === "ack" ? checkUnhandled(queues, store, operation.receipt) : undefined;
    if (reason !== undefined) return { type: "failed", index, reason, found: 0 };
  }
  for (let index = 0; index < operations.length; index++) {
    const operation = operations[index] as StoreOperation;
    if (operation.type === "ack" || operation.type === "effect") continue;
    const failure = stage(table, draftOf(table, scope, drafts, operation.key), operation, index, results);
    if (failure !== undefined) return failure;
  }
  const allowedBytes = request.isShort ? bytesFreedBy(queues, operations) : Infinity;
  const refusal = checkRoom(table, scope, transaction, drafts, allowedBytes) ?? checkLanes(table, store, operations);
  return refusal ?? { type: "committed", version: apply(shard, request, scope, transaction, drafts), results };
}

function draftOf(table: StoreTable, scope: number, drafts: Draft[], key: string): Draft {
  for (const draft of drafts) if (draft.key === key) return draft;
  const row = table.tables.keys.get(scope, key);
  const draft = { key, row, value: undefined, deadlineMs: isLive(table, row) ? row.score : 0 };
  drafts.push(draft);
  return draft;
}

/** Applies an operation to its key's draft. */
function stage(
  table: StoreTable,
  draft: Draft,
  operation: KeyOperation,
  index: number,
  results: number[],
): Failure | undefined {
  if (operation.type !== "increment" && operation.ifVersion !== undefined) {
    const found = isLive(table, draft.row) ? draft.row.head.version : ABSENT;
    if (found !== operation.ifVersion) return { type: "failed", index, reason: "version_mismatch", found };
  }
  if (operation.type === "check") return undefined;
  const exists = draft.deadlineMs > 0;
  if (operation.type === "delete") {
    results.push(Number(exists));
    draft.value = NO_VALUE;
    draft.deadlineMs = 0;
    return undefined;
  }
  if (operation.type === "set") draft.value = operation.value;
  else {
    const found = exists ? integerIn(table, draft) : 0;
    if (found === undefined) return { type: "failed", index, reason: "not_integer", found: 0 };
    const { by, min = Number.MIN_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER } = operation;
    const sum = found + by;
    if (sum < min || sum > max) return { type: "failed", index, reason: "out_of_range", found };
    results.push(sum);
    draft.value = encodeUtf8(String(sum));
  }
  if (exists && (operation.type === "increment" || operation.keepsTtl)) return undefined;
  draft.deadlineMs = operation.ttlMs === 0 ? NEVER : table.deps.nowMs + operation.ttlMs;
  return undefined;
}

/** The value of a key that exists, if that is a safe integer. */
function integerIn(table: StoreTable, draft: Draft): number | undefined {
  const value = draft.value ?? valueOf(table, draft.row as KeyRow);
  const text = value.length > MAX_INTEGER_BYTES ? "" : (readUtf8(value, 0, value.length) ?? "");
  const number = JSON_NUMBER.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(number) ? number + 0 : undefined;
}

/** What the transaction's acks make room for during a shortage, so that its workers can drain a backlog (rule D12). */
function bytesFreedBy(queues: QueueState, operations: readonly StoreOperation[]): number {
  const acked = new Set(operations.flatMap((each) => (each.type === "ack" ? each.receipt.message : [])));
  return [...acked].reduce((sum, number) => sum + MESSAGE_BYTES + (queues.inFlight.get(number)?.body.length ?? 0), 0);
}

/**
 * A transaction that does not make the shard larger is never refused, so that a full one can be emptied.
 *
 * @param allowedBytes the most that it may add
 */
function checkRoom(
  table: StoreTable,
  scope: number,
  { operations, dedupe }: Transaction,
  drafts: readonly Draft[],
  allowedBytes: number,
): Failure | undefined {
  const { limits } = table.deps;
  const { stores, keys, ids } = table.tables;
  let rows = dedupe === undefined ? 0 : 1;
  let bytes = dedupe?.id.length ?? 0;
  for (const { key, row, value } of drafts) {
    if (value === undefined) continue;
    rows += Number(value.length > 0) - Number(row !== undefined);
    bytes += (value.length > 0 ? key.length + value.length : 0) - (row === undefined ? 0 : key.length + row.head.bytes);
  }
  if (scope === 0 && rows > 0 && stores.size >= limits.maxStores) return beyond("maxStores");
  if (rows > 0 && keys.size + ids.size + rows > limits.maxShardStoreKeys) return beyond("maxShardStoreKeys");
  for (const each of operations) if (each.type === "effect") bytes += effectBytes(each.effect);
  if (bytes > allowedBytes) return beyond("spaceShortage");
  return bytes > 0 && table.rows.bytes + bytes > limits.maxShardStoreBytes ? beyond("maxShardStoreBytes") : undefined;
}

/** Assumes that every effect must wait in its lane. A lane that is not full takes a whole transaction. */
function checkLanes(table: StoreTable, store: string, operations: readonly StoreOperation[]): Failure | undefined {
  const { limits } = table.deps;
  const { lanes, effects } = table.tables;
  let opened: Set<string> | undefined;
  for (let index = 0; index < operations.length; index++) {
    const operation = operations[index] as StoreOperation;
    if (operation.type !== "effect") continue;
    const key = { store, kind: operation.effect.type, target: operation.target };
    const lane = findLane(table, key);
    if (lane !== undefined && effects.bytesOf(lane.serial) >= limits.maxLaneBytes) {
      return beyond(lane.blockedBy === undefined ? "maxLaneBytes" : "blockedTarget", index);
    }
    if (lane !== undefined || lanes.size + operations.length <= limits.maxLanes) continue;
    if (lanes.size + (opened ??= new Set()).add(laneId(key)).size > limits.maxLanes) return beyond("maxLanes", index);
  }
  return undefined;
}

function beyond(limit: StoreLimit | "blockedTarget" | "spaceShortage", index?: number): Failure {
  return { type: "limit", limit, index };
}

/** @returns the transaction's version */
function apply(
  shard: StoreHost,
  { store, wallMs }: Commit,
  knownScope: number,
  { operations, dedupe }: Transaction,
  drafts: readonly Draft[],
): number {
  const { stores: table, topics, queues } = shard.tables;
  const version = topics.takePositions(1, wallMs);
  let scope = knownScope;
  let dueMs = NEVER;
  let changes = 0;
  let hasDeleted = false;
  for (const { key, value, deadlineMs } of drafts) {
    if (value === undefined) continue;
    if (value.length > 0) {
      writeKey(table, (scope ||= createStore(table, store)), key, value, version, deadlineMs);
      dueMs = Math.min(dueMs, deadlineMs);
    } else if (removeKey(table, scope, key)) hasDeleted = true;
    else continue;
    if (changes++ === 0) table.feed.begin(store, version);
    table.feed.add(key, value, deadlineMs);
  }
  if (dedupe !== undefined) {
    const deadlineMs = shard.nowMs + dedupe.windowMs;
    table.tables.ids.set((scope ||= createStore(table, store)), dedupe.id, "all", deadlineMs, version);
    dueMs = Math.min(dueMs, sweepTimeMs(deadlineMs));
  }
  sweepBy(table, store, dueMs);
  if (hasDeleted) forgetIfEmpty(table, store, scope);
  if (changes > 0) table.touched.add(store);

  for (const operation of operations) {
    if (operation.type === "ack") ackInTransaction(queues, store, operation.receipt);
    if (operation.type !== "effect") continue;
    const { target, effect } = operation;
    const key = { store, kind: effect.type, target };
    // An effect must not overtake those in its lane. Adding a job can be too much work for this entry (rule J5).
    const mayEnter = operation.isLocal && effect.type !== "jobs" && findLane(table, key) === undefined;
    if (mayEnter && enter(shard, target, effect, wallMs, 1) === undefined) continue;
    enqueue(table, key, topics.takePositions(1, wallMs), effect);
  }
  return version;
}
