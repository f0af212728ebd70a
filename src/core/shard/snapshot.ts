import { demand, readPositive } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import type { BlockReader, BlockWriter, Frozen, Pieces } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import { readText, readUpTo } from "../machine/codec.ts";
import type { SnapshotCodec } from "../machine/snapshot.ts";
import { jobBound } from "../jobs/log-commands.ts";
import { queueBounds } from "../queue/bounds.ts";
import { nodeId } from "../queue/fields.ts";
import { readShardMoves, writeShardMoves } from "../queue/snapshot/moves.ts";
import { readQueues, writeQueues } from "../queue/snapshot/queues.ts";
import { RequestClient, ShardKey } from "./records.ts";
import { keepResult } from "./request-ids.ts";
import { readKeptReply, readResult, writeKeptReply, writeResult } from "./results.ts";
import type { ShardState, ShardTypes } from "./state.ts";
import { tenants } from "./tenants.ts";
import { shardHas, isShardFormatOf } from "../migrate/snapshot-layouts.ts";

const FORMAT = 13;
const FORMAT_OF_BASE_LEVEL = 12;

export const shardSnapshot: SnapshotCodec<ShardTypes, ShardState> = {
  format: { magic: "MUFQUEUE", format: FORMAT, oldest: 1, of: "the queue machine" },
  formatOf,
  writeCounters,
  readCounters,
  readNodeId: nodeId.read,
  writeResult,
  readResult,
  writeTables,
  freezeTables,
  readTables,
};

/** A shard writes the format of its feature level, so that every replica's release can read it. */
function formatOf({ shortensReplies }: ShardState): number {
  return shortensReplies ? FORMAT : FORMAT_OF_BASE_LEVEL;
}

/** The shard's own tables and those of the queues. The other tenants follow in the frozen part. */
function* writeTables(out: BlockWriter, state: ShardState): Pieces<SnapshotPiece> {
  const { queues } = state.tables;
  yield* writeKeys(out, state);
  yield* writeClients(out, state);
  yield* writeShardMoves(out, queues);
  queueBounds.write(out.bytes, queues.defaultBounds);
  jobBound.write(out.bytes, state.jobBoundBytes);
  out.bytes.varint(queues.clockOffsetMs);
  yield* writeQueues(out, queues);
}

function freezeTables(state: ShardState): Frozen<SnapshotPiece> {
  const parts = tenants.filter((tenant) => state.hosts(tenant)).flatMap((tenant) => tenant.freeze?.(state) ?? []);
  return function* (out) {
    for (const writePart of parts) yield* writePart(out);
  };
}

function* readTables(input: BlockReader, state: ShardState): Steps {
  const { queues } = state.tables;
  yield* readKeys(input, state);
  if (shardHas(input, "clients")) yield* readClients(input, state);
  if (shardHas(input, "moves")) yield* readShardMoves(input, queues);
  if (shardHas(input, "defaultBounds")) queues.defaultBounds = queueBounds.read(input.bytes);
  if (shardHas(input, "jobBound")) state.jobBoundBytes = jobBound.read(input.bytes);
  if (shardHas(input, "wallTime")) queues.clockOffsetMs = input.bytes.varint();
  yield* readQueues(input, queues);
  for (const tenant of tenants) if (state.hosts(tenant) && tenant.read !== undefined) yield* tenant.read(state, input);
}

function writeCounters({ bytes }: BlockWriter, state: ShardState): void {
  bytes.varint(state.tables.queues.messageCounter);
  bytes.varint(state.serialCounter);
  bytes.varint(state.pageCounter);
}

function readCounters({ bytes, format }: BlockReader, state: ShardState): void {
  demand(isShardFormatOf(format, state.featureLevel), "the format does not match the feature level");
  state.tables.queues.messageCounter = bytes.varint();
  state.serialCounter = bytes.varint();
  state.pageCounter = bytes.varint();
}

function* writeKeys(out: BlockWriter, { keys, shortensReplies }: ShardState): Pieces {
  out.bytes.varint(keys.size);
  for (const record of keys.ordered()) {
    if (out.isFull) yield out.take();
    out.bytes.varint(record.serial);
    out.bytes.string(record.key);
    out.bytes.varint(record.fingerprint);
    out.bytes.varint(record.deadlineMs);
    if (shortensReplies) out.bytes.varint(record.replyBytes);
    yield* writeKeptReply(out, record.result);
  }
}

function* readKeys(input: BlockReader, state: ShardState): Steps {
  if (input.isEmpty) yield;
  const count = readUpTo(input.bytes, state.limits.maxIdempotencyKeys);
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const serial = readUpTo(bytes, state.serialCounter);
    const key = readText(bytes, 0, limits.maxIdempotencyKeyBytes);
    demand(state.keys.find(key) === undefined, "duplicate idempotency key");
    const fingerprint = bytes.varint();
    const deadlineMs = bytes.varint();
    const replyBytes = state.shortensReplies ? bytes.varint() : 0;
    const record = new ShardKey({ key, fingerprint }, serial, yield* readKeptReply(input));
    state.keys.add(record);
    state.keys.weigh(record, replyBytes);
    state.deadlines.schedule(record, deadlineMs);
  }
}

function* writeClients(out: BlockWriter, { clients }: ShardState): Pieces {
  if (out.isFull) yield out.take();
  out.bytes.varint(clients.size);
  for (const { serial, key, deadlineMs, window } of clients.ordered()) {
    if (out.isFull) yield out.take();
    for (const value of [serial, key, deadlineMs, window.floor, window.size]) out.bytes.varint(value);
    for (const [sequence, { shape, result }] of [...window.entries()].sort(([a], [b]) => a - b)) {
      if (out.isFull) yield out.take();
      out.bytes.varint(sequence);
      out.bytes.varint(shape);
      yield* writeKeptReply(out, result);
    }
  }
}

function* readClients(input: BlockReader, state: ShardState): Steps {
  if (input.isEmpty) yield;
  const count = readUpTo(input.bytes, state.limits.maxRequestClients);
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const client = new RequestClient(readUpTo(input.bytes, state.serialCounter), readPositive(input.bytes));
    demand(state.clients.get(client.key) === undefined, "duplicate client");
    state.clients.add(client);
    state.deadlines.schedule(client, input.bytes.varint());
    client.window.raiseFloor(readPositive(input.bytes));
    const results = readUpTo(input.bytes, state.limits.maxRequestResults);
    let last = client.window.floor - 1;
    for (let k = 0; k < results; k++) {
      if (input.isEmpty) yield;
      const sequence = input.bytes.varint();
      demand(sequence > last, "a client's results are out of order or below its floor");
      last = sequence;
      keepResult(state, client, sequence, { shape: input.bytes.varint(), result: yield* readKeptReply(input) });
    }
  }
}
