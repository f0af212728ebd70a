import { ApiError, badField } from "../../../api/errors.ts";
import { shownName } from "../../../api/names.ts";
import { type QueueFailure, QueueError } from "../backend.ts";
import { assert } from "../../../kernel/assert.ts";
import type { QueueCommand, QueueRefusal, QueueResult } from "../../../queue/commands.ts";
import type { QueueAnswer, QueueQuestion } from "../../../queue/questions.ts";
import type { Receipt, SettlementResult } from "../../../queue/types.ts";
import type { GroupId } from "../../../raft/types.ts";
import { GroupError, type SubmitOptions } from "../../cluster/control-group.ts";
import type { GroupClient } from "../../cluster/group-client.ts";

/** A queue shard, which this node may or may not replicate. */
export interface QueueShard {
  readonly group: GroupId;
  readonly client: Pick<GroupClient<QueueCommand, QueueResult>, "submit" | "close">;
  /**
   * The answer covers everything that was acknowledged before the call (rule R4).
   *
   * @throws {GroupError}
   * @throws {ApiError} `feature_level`
   */
  read(question: QueueQuestion): Promise<QueueAnswer>;
  /** Whether the shard accepts the commands of `CORRECTIONS_LEVEL`. @throws {GroupError} */
  takesCorrections(): Promise<boolean>;
  /**
   * Waits until the shard accepts the commands of `CLIENT_LEVEL`. Omitted if it always does.
   *
   * @returns undefined if that is already known, so that the caller need not await
   * @throws {GroupError}
   * @throws {ApiError} `feature_level`
   */
  awaitClientLevel?(): Promise<void> | undefined;
}

/** Submits a command and narrows its result to the success type. @throws {QueueError} */
export async function ask<T extends Exclude<QueueResult["type"], "error">>(
  shard: QueueShard,
  command: QueueCommand,
  type: T | readonly T[],
  options?: SubmitOptions,
): Promise<Extract<QueueResult, { type: T }>> {
  let result: QueueResult;
  try {
    const level = command.type === "numbered" || command.type === "subscribe" ? shard.awaitClientLevel?.() : undefined;
    if (level !== undefined) await level;
    result = await shard.client.submit(command, options);
  } catch (error) {
    rethrow(error);
  }
  if (result.type === "error") throw refusal(result);
  const fits = typeof type === "string" ? type === result.type : type.includes(result.type as T);
  assert(fits, "the result must fit the command");
  return result as Extract<QueueResult, { type: T }>;
}

/** @throws {QueueError} */
export async function look<T extends QueueAnswer["type"]>(
  shard: QueueShard,
  question: QueueQuestion,
  type: T,
): Promise<Extract<QueueAnswer, { type: T }>> {
  const answer = await shard.read(question).catch(rethrow);
  assert(answer.type === type, `expected the answer ${type}, got ${answer.type}`);
  return answer as Extract<QueueAnswer, { type: T }>;
}

/** @throws {QueueError} */
export function takesCorrections(shard: QueueShard): Promise<boolean> {
  return shard.takesCorrections().catch(rethrow);
}

/** One result per receipt. @param ends the results of the receipts that pass `isOwn`; the others are unknown */
export function endsOf(
  receipts: readonly Receipt[],
  isOwn: (receipt: Receipt) => boolean,
  ends: readonly SettlementResult[],
): readonly SettlementResult[] {
  if (ends.length === receipts.length) return ends;
  let next = 0;
  return receipts.map((receipt) => (isOwn(receipt) ? ends[next++] : undefined) ?? "unknown_receipt");
}

function rethrow(error: unknown): never {
  if (error instanceof GroupError) throw new QueueError(error.code satisfies QueueFailure);
  throw error;
}

export function refusal(error: QueueRefusal): QueueError | ApiError {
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
