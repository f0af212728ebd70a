/** Turns the API's transactions into a shard's command, and its outcomes into replies. */
import { ApiError, badField } from "../../../../api/errors.ts";
import { shownName } from "../../../../api/names.ts";
import type { OperationInTransaction, TransactionInput } from "../../../../api/stores/transactions.ts";
import { splitQueueKey } from "../../../../core/jobs/fields.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { utf8Length } from "../../../../core/kernel/utf8.ts";
import { effectBytes } from "../../../../core/stores/effects.ts";
import {
  ABSENT,
  type Effect,
  type Outcome,
  type StoreOperation,
  type Transaction,
} from "../../../../core/stores/fields.ts";
import { toNewJob } from "../jobs/json/add.ts";
import { newMessage } from "../queues/operations/messages.ts";
import type { StoreShards } from "./store-shards.ts";

/** Where a transaction runs. */
export interface Place {
  readonly store: string;
  readonly shards: StoreShards;
  /** False if the queues are in Redis. */
  readonly hasTargets: boolean;
}

export interface Committed {
  readonly version: string;
  readonly duplicate: boolean;
  readonly results?: (number | boolean | null)[];
}

/** @param path the transaction's place in its request, as the start of a field's name @throws {ApiError} */
export function toTransaction(place: Place, input: TransactionInput, path: string): Transaction {
  const operations = input.operations.map((step, index) => toOperation(place, step, path, index));
  let bytes = 0;
  for (const [index, operation] of operations.entries()) {
    bytes += bytesOf(operation);
    if (bytes > limits.maxTransactionBytes) throw tooLarge(operation, index);
  }
  const { dedupe_id: id, dedupe_window: windowMs } = input;
  return { operations, dedupe: id === undefined ? undefined : { id, windowMs } };
}

function toOperation(place: Place, step: OperationInTransaction, path: string, index: number): StoreOperation {
  switch (step.op) {
    case "check":
      return { type: "check", key: step.key, ifVersion: step.version };
    case "set": {
      const { key, value, ttl: ttlMs = 0, keep_ttl: keepsTtl = false, if_version: ifVersion } = step;
      return { type: "set", key, value: value.bytes, ttlMs, keepsTtl, ifVersion };
    }
    case "delete":
      return { type: "delete", key: step.key, ifVersion: step.if_version };
    case "increment":
      return { type: "increment", key: step.key, by: step.by, min: step.min, max: step.max, ttlMs: step.ttl ?? 0 };
    case "publish":
    case "publish_event":
    case "add_job":
    case "ack":
      return toTargeted(place, step, `${path}operations.${index}`);
  }
}

type TargetedStep = Extract<OperationInTransaction, { readonly op: "publish" | "publish_event" | "add_job" | "ack" }>;

function toTargeted({ store, shards, hasTargets }: Place, step: TargetedStep, field: string): StoreOperation {
  if (!hasTargets) {
    throw badField(field, "cannot be part of a transaction, because this cluster keeps its queues in Redis");
  }
  const sent = (target: string, effect: Effect): StoreOperation => {
    const isLocal = shards.ofTarget({ kind: effect.type, target }) === shards.of(store);
    return { type: "effect", target, isLocal, effect };
  };
  switch (step.op) {
    case "publish":
      return sent(step.queue, { type: "queue", message: newMessage(step) });
    case "publish_event":
      return sent(step.topic, {
        type: "topic",
        event: { key: step.key ?? "", body: step.data.bytes, dedupeId: step.dedupe_id },
      });
    case "add_job": {
      const { prefix, queue } = splitQueueKey(step.queue);
      // The job gets its timestamp when it enters its queue.
      return sent(step.queue, { type: "jobs", prefix, job: toNewJob(queue, step, 0, `${field}.data`) });
    }
    case "ack": {
      const { queue, message, attempt, nonce } = step.ack_token;
      if (queue === store) return { type: "ack", receipt: { message, attempt, nonce } };
      throw badField(
        `${field}.ack_token`,
        `is a delivery of queue ${shownName(queue)}, which only the store of that name can ack. In store ${shownName(store)}, give the transaction the message's id as its dedupe id instead`,
      );
    }
  }
}

function bytesOf(operation: StoreOperation): number {
  if (operation.type === "effect") return effectBytes(operation.effect);
  if (operation.type === "ack") return 0;
  return utf8Length(operation.key) + (operation.type === "set" ? operation.value.length : 0);
}

function tooLarge(operation: StoreOperation, index: number): ApiError {
  const key = "key" in operation ? operation.key : undefined;
  const subject = key === undefined ? `operation ${index}` : `key ${shownName(key)}`;
  const message = `With ${subject}, the write exceeds ${limits.maxTransactionBytes} bytes. Keep large data elsewhere, and store a reference.`;
  const details = { limit: "maxTransactionBytes", max_bytes: limits.maxTransactionBytes, index, key };
  return new ApiError("too_large", { message, details });
}

export function toReply({ operations }: Transaction, outcome: Outcome): Committed | ApiError {
  switch (outcome.type) {
    case "committed": {
      const version = String(outcome.version);
      if (outcome.results.length === 0) return { version, duplicate: false };
      let at = 0;
      const results = operations.map(({ type }) =>
        type === "increment" ? (outcome.results[at++] ?? 0) : type === "delete" ? outcome.results[at++] === 1 : null,
      );
      return { version, duplicate: false, results };
    }
    case "duplicate":
      return { version: String(outcome.version), duplicate: true };
    case "limit": {
      const { limit, index } = outcome;
      const operation = operations[index ?? -1];
      const target = operation?.type === "effect" ? operation.target : undefined;
      return new ApiError("limit", { details: { limit, index, target } });
    }
    case "failed":
      return failure(operations[outcome.index], outcome);
  }
}

function failure(
  operation: StoreOperation | undefined,
  { reason, index, found }: Extract<Outcome, { readonly type: "failed" }>,
): ApiError {
  const key = operation !== undefined && "key" in operation ? operation.key : "";
  switch (reason) {
    case "version_mismatch": {
      const version = showVersion(found);
      const wanted = operation !== undefined && "ifVersion" in operation ? operation.ifVersion : undefined;
      const state =
        found === ABSENT
          ? "does not exist"
          : wanted === ABSENT
            ? "exists already"
            : `has changed to version ${version}`;
      return new ApiError(reason, { message: `Key ${shownName(key)} ${state}.`, details: { index, key, version } });
    }
    case "out_of_range": {
      const by = operation?.type === "increment" ? operation.by : 0;
      const message = `Key ${shownName(key)} is ${found}, and adding ${by} would take it outside its bounds.`;
      return new ApiError(reason, { message, details: { index, key, value: found } });
    }
    case "not_integer": {
      const message = `Key ${shownName(key)} cannot be incremented, because its value is not an integer within ±${Number.MAX_SAFE_INTEGER}.`;
      return new ApiError(reason, { message, details: { index, key } });
    }
    case "stale_attempt": {
      const message =
        "The delivery has ended, or a transaction has acked it already. This transaction changed nothing.";
      return new ApiError(reason, { message, details: { index } });
    }
    case "unknown_receipt":
      return new ApiError(reason, { details: { index } });
  }
}

export function showVersion(version: number): string {
  return version === ABSENT ? "none" : String(version);
}
