import { demand } from "../../kernel/bytes.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readName } from "../../machine/codec.ts";
import type { StoredForm } from "../../machine/fields.ts";
import type { LockIngress } from "../records.ts";
import type { StoredResult } from "../results.ts";
import type { LockState } from "../state.ts";
import { Draft, KnownIngresses } from "./draft.ts";
import { readKeys, writeKeys } from "./keys.ts";
import { readLocks, writeLocks } from "./locks.ts";
import { readForgotten, writeForgotten } from "./operations.ts";
import { readOrders, writeOrders } from "./orders.ts";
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
 * Writes the sections in an order in which each refers only to earlier sections. @param result the format of the
 * results that idempotency keys hold
 */
export function* writeLockTables(
  out: BlockWriter,
  state: LockState,
  ingresses: readonly LockIngress[],
  result: StoredForm<StoredResult>,
): Pieces {
  const known = new KnownIngresses(ingresses);
  yield* writeKeys(out, state, result);
  yield* writeSessions(out, state);
  yield* writeFences(out, state);
  yield* writeLocks(out, state, known);
  yield* writeSemaphores(out, state, known);
  yield* writeForgotten(out, known);
  yield* writeMultiLocks(out, state, known);
  yield* writeLockQueues(out, state, known);
  yield* writePermitQueues(out, state, known);
  yield* writeOrders(out, state, known);
}

export function* readLockTables(
  input: BlockReader,
  state: LockState,
  ingresses: readonly LockIngress[],
  result: StoredForm<StoredResult>,
): Steps {
  const known = new KnownIngresses(ingresses);
  const openKeys = yield* readKeys(input, state, result);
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
