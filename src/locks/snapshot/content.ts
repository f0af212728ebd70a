import type { SnapshotFormat } from "../../kernel/block-restoration.ts";
import { demand } from "../../kernel/bytes.ts";
import { RESTORE_LEVEL } from "../../kernel/feature-level.ts";
import { readRoster, writeRoster } from "../../kernel/roster.ts";
import type { BlockReader, BlockWriter, Pieces, Steps } from "../../kernel/snapshot-blocks.ts";
import { readFlag, readName } from "../../machine/codec.ts";
import type { SnapshotCodec } from "../../machine/snapshot.ts";
import { readAccessTable, writeAccessTable } from "../../control/access/codec.ts";
import { readId } from "../../control/commands.ts";
import type { LockIngress } from "../records.ts";
import type { LockState, LockTypes } from "../state.ts";
import { readCounters, writeCounters } from "./counters.ts";
import { Draft, KnownIngresses } from "./draft.ts";
import { readKeys, writeKeys } from "./keys.ts";
import { readLocks, writeLocks } from "./locks.ts";
import { readForgotten, writeForgotten } from "./operations.ts";
import { readOrders, writeOrders } from "./orders.ts";
import { readResult, writeResult } from "./results.ts";
import { readSemaphores, writeSemaphores } from "./semaphores.ts";
import { readSessions, writeSessions } from "./sessions.ts";
import {
  readMultiLocks,
  readLockQueues,
  readPermitQueues,
  writeMultiLocks,
  writeLockQueues,
  writePermitQueues,
} from "./waits.ts";

/**
 * Format 2 adds the access table; below `RESTORE_LEVEL`, a cluster that has never had a token writes format 1. Format 3
 * adds two counters, and a flag for the access table.
 */
export const LOCK_SNAPSHOT: SnapshotFormat = { magic: "MUFLOCKS", format: 3, oldest: 1, of: "the lock machine" };

export const lockSnapshot: SnapshotCodec<LockTypes, LockState> = {
  format: LOCK_SNAPSHOT,
  formatOf: ({ access, featureLevel }) => (featureLevel >= RESTORE_LEVEL ? 3 : access.revision > 0 ? 2 : 1),
  writeCounters,
  readCounters,
  readNodeId: readId,
  writeResult,
  readResult,
  writeTables,
  readTables,
};

/** A section refers only to earlier sections. */
function* writeTables(out: BlockWriter, state: LockState, ingresses: readonly LockIngress[]): Pieces {
  const known = new KnownIngresses(ingresses);
  yield* writeKeys(out, state);
  yield* writeSessions(out, state);
  yield* writeFences(out, state);
  yield* writeLocks(out, state, known);
  yield* writeSemaphores(out, state, known);
  yield* writeForgotten(out, known);
  yield* writeMultiLocks(out, state, known);
  yield* writeLockQueues(out, state, known);
  yield* writePermitQueues(out, state, known);
  yield* writeOrders(out, state, known);
  if (state.featureLevel >= RESTORE_LEVEL) out.bytes.u8(Number(state.access.revision > 0));
  if (state.access.revision > 0) yield* writeAccessTable(out, state.access);
  // An optional trailer, short enough for the last block. Without it, releases that have no cache can read the
  // snapshot.
  if (state.roster.epoch > 0) writeRoster(out.bytes, state.roster);
}

function* readTables(input: BlockReader, state: LockState, ingresses: readonly LockIngress[]): Steps {
  const known = new KnownIngresses(ingresses);
  const openKeys = yield* readKeys(input, state);
  const sessions = yield* readSessions(input, state);
  yield* readFences(input, state);
  const draft = new Draft(state, known, sessions, openKeys);
  yield* readLocks(input, draft);
  yield* readSemaphores(input, draft);
  yield* readForgotten(input, known);
  const multiLocks = yield* readMultiLocks(input, draft);
  yield* readLockQueues(input, draft, multiLocks);
  yield* readPermitQueues(input, draft);
  yield* readOrders(input, draft);
  if (input.format >= 3 ? readFlag(input.bytes) : input.format === 2) state.access = yield* readAccessTable(input);
  if (!input.isEmpty) state.roster = readRoster(input.bytes);
  draft.close();
}

function* writeFences(out: BlockWriter, { fences }: LockState): Pieces {
  out.bytes.varint(fences.size);
  for (const { key, highest } of fences.ordered()) {
    if (out.isFull) yield out.take();
    out.bytes.string(key);
    out.bytes.varint(highest);
  }
}

function* readFences(input: BlockReader, { fences, limits }: LockState): Steps {
  const count = input.bytes.varint();
  demand(count <= limits.maxFences, "too many fences");
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const resource = readName(input.bytes);
    demand(fences.find(resource) === undefined, "duplicate fence");
    fences.offer(resource, input.bytes.varint());
  }
}
