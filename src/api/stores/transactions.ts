import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AckToken } from "../ack-token.ts";
import { JobQueueName } from "../job-queue/fields.ts";
import { newJobInputs } from "../job-queue/jobs.ts";
import { AnyJson } from "../json-text.ts";
import { duration } from "../names.ts";
import { operation } from "../operation.ts";
import { DedupeId, messageOptions, numbered, outlivesDelay, QueueName } from "../queues/fields.ts";
import { eventFields, TopicName } from "../topics.ts";
import {
  incrementOptions,
  Key,
  ofStore,
  orderedBounds,
  setOptions,
  storeChange,
  StoreName,
  Version,
} from "./fields.ts";

const DEFAULT_DEDUPE_WINDOW_MS = 86_400_000;

const Step = z.discriminatedUnion(
  "op",
  [
    z.strictObject({ op: z.literal("check"), key: Key, version: Version }),
    z.strictObject({ op: z.literal("set"), key: Key, value: AnyJson, ...setOptions }),
    z.strictObject({ op: z.literal("delete"), key: Key, if_version: Version.optional() }),
    z
      .strictObject({ op: z.literal("increment"), key: Key, ...incrementOptions })
      .refine(orderedBounds.check, orderedBounds.params),
    z
      .strictObject({
        op: z.literal("publish"),
        queue: QueueName,
        data: AnyJson,
        ...messageOptions,
        dedupe_id: DedupeId.optional(),
      })
      .refine(outlivesDelay.check, outlivesDelay.params),
    z.strictObject({ op: z.literal("publish_event"), topic: TopicName, ...eventFields }),
    z.strictObject({ op: z.literal("add_job"), queue: JobQueueName, ...newJobInputs }),
    z.strictObject({ op: z.literal("ack"), ack_token: AckToken }),
  ],
  { error: "must be check, set, delete, increment, publish, publish_event, add_job or ack" },
);
export type OperationInTransaction = z.output<typeof Step>;

const operationsError = `must be a list of 1 to ${limits.maxTransactionOperations} operations`;
const transactionInputs = {
  /**
   * They run in order, so an increment sees an earlier write. Every version is compared with the key as it was before
   * the transaction.
   */
  operations: z
    .array(Step, { error: operationsError })
    .min(1, { error: operationsError })
    .max(limits.maxTransactionOperations, { error: operationsError }),
  /** While the store remembers this id, another transaction with it only acks its deliveries. */
  dedupe_id: DedupeId.optional(),
  dedupe_window: duration(1, limits.maxStoreTtlMs).default(DEFAULT_DEDUPE_WINDOW_MS),
};
export type TransactionInput = z.output<z.ZodObject<typeof transactionInputs>>;

const committed = {
  /** The version of every key that the transaction wrote. For a duplicate, it is that of the first commit. */
  version: z.string(),
  duplicate: z.boolean(),
  /**
   * For each operation: the new value of an increment, whether a deleted key existed, or else null. Absent for a
   * duplicate, and if the transaction has no increment and no delete.
   */
  results: z
    .array(z.union([z.int(), z.boolean(), z.null()]))
    .readonly()
    .optional(),
};

/** The grants that the effects and acks of some transactions need. */
function targetsOf<Input>(transactionsOf: (input: Input) => readonly TransactionInput[]) {
  const names = (nameOf: (step: OperationInTransaction) => string | undefined) => (input: Input) =>
    transactionsOf(input).flatMap(({ operations }) => operations.flatMap((step) => nameOf(step) ?? []));
  const queueOf = (step: OperationInTransaction): string | undefined =>
    step.op === "ack" ? step.ack_token.queue : step.op === "publish" ? step.queue : undefined;
  return [
    { scope: "queues", names: names(queueOf) },
    { scope: "topics", names: names((step) => (step.op === "publish_event" ? step.topic : undefined)) },
    { scope: "jobs", names: names((step) => (step.op === "add_job" ? step.queue : undefined)) },
  ] as const;
}

const places = { operations: { value: true, data: true } } as const;

export const commitTransaction = operation({
  ...storeChange,
  name: "stores.transaction",
  summary: "Commit checks, writes, messages, events, jobs and acks as one, or not at all.",
  input: () => z.strictObject({ store: StoreName, ...transactionInputs, ...numbered }),
  output: () => z.strictObject({ store: z.string(), ...committed }),
  errors: [
    "version_mismatch",
    "out_of_range",
    "not_integer",
    "stale_attempt",
    "unknown_receipt",
    ...storeChange.errors,
  ],
  access: { role: "writer", ...ofStore, also: targetsOf((input: TransactionInput) => [input]) },
  stores: true,
  payload: { places },
});

const batchError = `must be a list of transactions with 1 to ${limits.maxStoreBatchOperations} operations in all`;

export const commitBatch = operation({
  ...storeChange,
  name: "stores.batch",
  summary: "Run several transactions in their order. Each commits or fails by itself.",
  input: () =>
    z.strictObject({
      store: StoreName,
      transactions: z
        .array(z.strictObject(transactionInputs), { error: batchError })
        .min(1, { error: batchError })
        .refine((all) => all.reduce((sum, each) => sum + each.operations.length, 0) <= limits.maxStoreBatchOperations, {
          error: batchError,
        }),
      ...numbered,
    }),
  output: () =>
    z.strictObject({
      store: z.string(),
      /**
       * In the order of the request. `error` is what the transaction would have got in a request of its own. After the
       * temporary limits `maxLanes` and `maxLaneBytes`, all later transactions get the same error: send them again.
       */
      results: z
        .array(
          z.union([
            z.strictObject(committed),
            z.strictObject({
              error: z.strictObject({
                code: z.string(),
                message: z.string(),
                details: z.record(z.string(), z.unknown()).optional(),
              }),
            }),
          ]),
        )
        .readonly(),
    }),
  access: {
    role: "writer",
    ...ofStore,
    also: targetsOf(({ transactions }: { readonly transactions: readonly TransactionInput[] }) => transactions),
  },
  stores: true,
  payload: { places: { transactions: places } },
});
