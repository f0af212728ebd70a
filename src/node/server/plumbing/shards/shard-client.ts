import { ApiError, badField } from "../../../../api/errors.ts";
import { shownName } from "../../../../api/names.ts";
import { type QueueFailure, QueueError } from "./errors.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import { BASE_LEVEL } from "../../../../core/kernel/feature-level.ts";
import type { Declared, PlainCommand, ShardCommand } from "../../../../core/shard/commands.ts";
import type { ShardRefusal } from "../../../../core/tenant/results.ts";
import type { ShardResult } from "../../../../core/shard/results.ts";
import { type ShardAnswer, type ShardQuery, levelOfQuery } from "../../../../core/shard/queries.ts";
import type { RequestId } from "../../../../core/queue/types.ts";
import type { NumberedCommand } from "../../../../core/shard/request-ids.ts";
import type { GroupId } from "../../../../core/raft/types.ts";
import { GroupError, type SubmitOptions } from "../groups/control-group.ts";
import type { GroupClient } from "../groups/group-client.ts";

/** A queue shard, which this node may or may not replicate. */
export interface QueueShard {
  readonly group: GroupId;
  readonly client: Pick<GroupClient<ShardCommand, ShardResult>, "submit" | "close">;
  /**
   * A linearizable read: the answer reflects every write that was acknowledged before the call (rule R4).
   *
   * @throws {GroupError}
   */
  read(query: ShardQuery): Promise<ShardAnswer>;
  /**
   * Answers from this node's replica as it is, which may be stale. @returns undefined if the node has no active replica
   */
  readLocally?(query: ShardQuery): ShardAnswer | undefined;
  /** Whether the shard has reached a feature level. @throws {GroupError} */
  hasLevel(level: number): Promise<boolean>;
  /**
   * Waits until the shard has reached `level`. A shard that has every level from its start omits this method.
   *
   * @returns undefined if the level is known to be reached, so that the caller need not await
   * @throws {GroupError}
   * @throws {ApiError} `feature_level`, or `no_leader` if the shard stays below the base level
   */
  awaitLevel?(level: number): Promise<void> | undefined;
}

/**
 * Submits a command once the shard has reached the command's feature level. @returns the command's declared result
 * @throws {QueueError}
 */
export async function submit<Command extends PlainCommand, Result>(
  shard: QueueShard,
  declared: Declared<Command, Result>,
  fields: NoInfer<Omit<Command, "type">>,
  options?: SubmitOptions,
  id?: RequestId,
): Promise<Result> {
  const command = { type: declared.type, ...fields } as unknown as Command;
  let result: ShardResult;
  try {
    const waiting = passLevel(shard, declared.levelOf(command));
    if (waiting !== undefined) await waiting;
    const sent: ShardCommand =
      id === undefined ? command : { type: "numbered", id, command: command as NumberedCommand["command"] };
    result = await shard.client.submit(sent, options);
  } catch (error) {
    rethrow(error);
  }
  if (result.type === "error") throw refusal(result);
  const fits = declared.results.some(({ type }) => type === result.type);
  assert(fits, "the result must fit the command");
  return result as Result;
}

/**
 * Ensures that the shard has reached a feature level, and at least the base level, before a command or a query is sent.
 * A shard would skip a command of a higher level as undecodable, and never answer it (rule R7). That includes a new
 * shard whose leader runs 0.7.0, which takes commands before it has raised the level.
 */
function passLevel(shard: QueueShard, level: number): Promise<void> | undefined {
  return shard.awaitLevel?.(Math.max(BASE_LEVEL, level));
}

/** @throws {QueueError} */
export async function queryShard<T extends ShardAnswer["type"]>(
  shard: QueueShard,
  query: ShardQuery,
  type: T,
): Promise<Extract<ShardAnswer, { type: T }>> {
  const waiting = passLevel(shard, levelOfQuery(query));
  if (waiting !== undefined) await waiting.catch(rethrow);
  const answer = await shard.read(query).catch(rethrow);
  assert(answer.type === type, `expected the answer ${type}, got ${answer.type}`);
  return answer as Extract<ShardAnswer, { type: T }>;
}

/** Waits for a level that a request needs although its command has a lower one. @throws {QueueError} */
export async function awaitLevel(shard: QueueShard, level: number): Promise<void> {
  await passLevel(shard, level)?.catch(rethrow);
}

/** @throws {QueueError} */
export async function hasLevel(shard: QueueShard, level: number): Promise<boolean> {
  // A new shard rises in one step to the highest level that the nodes support. Wait for that step.
  await passLevel(shard, BASE_LEVEL)?.catch(rethrow);
  return shard.hasLevel(level).catch(rethrow);
}

/** Converts a {@link GroupError} to a {@link QueueError}. Other errors pass through. */
export function toQueueError(error: unknown): unknown {
  return error instanceof GroupError
    ? new QueueError(error.code satisfies QueueFailure, undefined, error.refusal)
    : error;
}

function rethrow(error: unknown): never {
  throw toQueueError(error);
}

export function refusal(error: ShardRefusal): QueueError | ApiError {
  switch (error.code) {
    case "limit":
      return new ApiError("limit", { details: { limit: error.limit } });
    case "idempotency_key_reused":
      return new ApiError("bad_request", {
        message: `Idempotency-Key: was used for another request: choose a new one for each request.`,
        details: { header: "Idempotency-Key" },
      });
    case "stale_request":
      return new ApiError("stale_request");
    case "request_id_reused":
      return badField("request_id", "was used for another request: give each request its own sequence");
    // The client has disconnected and will not read the reply.
    case "cancelled":
    case "stale_operation":
      return new QueueError("outcome_unknown", `the request was ended: ${shownName(error.code)}`);
  }
}
