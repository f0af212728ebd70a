import { demand } from "../kernel/bytes.ts";
import { capability, supports } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import type { BlockReader, BlockWriter, Frozen, Pieces } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import { readText, readUpTo } from "../machine/codec.ts";
import type { SnapshotCodec } from "../machine/snapshot.ts";
import { queueBounds } from "../queue/bounds.ts";
import { nodeId } from "../queue/fields.ts";
import { ShardKey } from "../queue/records.ts";
import { readKeptReply, readResult, writeKeptReply, writeResult } from "../queue/results.ts";
import { jobBound } from "./space.ts";
import type { QueueState, ShardTypes } from "../queue/state.ts";
import { readClients, writeClients } from "../queue/snapshot/clients.ts";
import { readShardMoves, writeShardMoves } from "../queue/snapshot/moves.ts";
import { readQueues, writeQueues } from "../queue/snapshot/queues.ts";

const FORMAT = 13;
const FORMAT_OF_0_7 = 12;
const FORMAT_OF_0_6 = 11;
const FORMAT_OF_0_5 = 10;
const FORMAT_OF_0_4 = 9;
const SQS_FORMAT = 8;
const JOBS_FORMAT = 7;
const CONTINUITY_FORMAT = 6;
const WORKER_FORMAT = 5;
const FORMAT_OF_0_2 = 4;
const CORRECTIONS_FORMAT = 3;
const LEGACY_FORMAT = 2;

export const shardSnapshot: SnapshotCodec<ShardTypes, QueueState> = {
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
function formatOf(state: QueueState): number {
  if (state.shortensReplies) return FORMAT;
  if (state.countsMisses) return FORMAT_OF_0_7;
  if (state.keepsJobBound) return FORMAT_OF_0_6;
  if (state.keepsBounds) return FORMAT_OF_0_5;
  if (state.keepsMoves) return FORMAT_OF_0_4;
  if (state.keepsRecords) return SQS_FORMAT;
  if (state.keepsJobs) return JOBS_FORMAT;
  if (state.pagesBodies) return CONTINUITY_FORMAT;
  if (state.knowsWorkers) return WORKER_FORMAT;
  if (state.tracksClients) return FORMAT_OF_0_2;
  return supports(state.featureLevel, capability.queueCorrections) ? CORRECTIONS_FORMAT : LEGACY_FORMAT;
}

function* writeTables(out: BlockWriter, state: QueueState): Pieces<SnapshotPiece> {
  yield* writeKeys(out, state);
  if (state.tracksClients) yield* writeClients(out, state);
  if (state.keepsMoves) yield* writeShardMoves(out, state);
  if (state.keepsBounds) queueBounds.write(out.bytes, state.defaultBounds);
  if (state.keepsJobBound) jobBound.write(out.bytes, state.jobBoundBytes);
  if (state.keepsWallTime) out.bytes.varint(state.clockOffsetMs);
  yield* writeQueues(out, state);
}

function freezeTables(state: QueueState): Frozen<SnapshotPiece> | undefined {
  if (!state.keepsJobs) return undefined;
  const writeJobs = state.jobs.store.freeze();
  const writeTopics = state.keepsTopics ? state.topics.freeze() : undefined;
  return function* (out) {
    yield* writeJobs(out);
    if (writeTopics !== undefined) yield* writeTopics(out);
  };
}

function* readTables(input: BlockReader, state: QueueState): Steps {
  yield* readKeys(input, state);
  if (state.tracksClients) yield* readClients(input, state);
  if (state.keepsMoves) yield* readShardMoves(input, state);
  if (state.keepsBounds) state.defaultBounds = queueBounds.read(input.bytes);
  if (state.keepsJobBound) state.jobBoundBytes = jobBound.read(input.bytes);
  if (state.keepsWallTime) state.clockOffsetMs = input.bytes.varint();
  yield* readQueues(input, state);
  if (state.keepsJobs) yield* state.jobs.store.read(input);
  if (state.keepsTopics) yield* state.topics.read(input);
}

function writeCounters({ bytes }: BlockWriter, state: QueueState): void {
  bytes.varint(state.messageCounter);
  bytes.varint(state.serialCounter);
  bytes.varint(state.pageCounter);
}

function readCounters({ bytes, format }: BlockReader, state: QueueState): void {
  demand(formatOf(state) === Math.max(format, LEGACY_FORMAT), "the format does not match the feature level");
  state.messageCounter = bytes.varint();
  state.serialCounter = bytes.varint();
  state.pageCounter = bytes.varint();
}

function* writeKeys(out: BlockWriter, { keys, shortensReplies }: QueueState): Pieces {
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

function* readKeys(input: BlockReader, state: QueueState): Steps {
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
