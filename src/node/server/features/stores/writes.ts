import { ApiError } from "../../../../api/errors.ts";
import { deleteKey, incrementKey, setKey } from "../../../../api/stores/keys.ts";
import {
  commitBatch,
  commitTransaction,
  type OperationInTransaction,
  type TransactionInput,
} from "../../../../api/stores/transactions.ts";
import { deleteStore } from "../../../../api/stores/views.ts";
import type { RequestId } from "../../../../core/queue/types.ts";
import { commitTransactions, dropStore } from "../../../../core/stores/commands.ts";
import type { Transaction } from "../../../../core/stores/fields.ts";
import { onlyFrees } from "../../../../core/stores/tenant.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { submit } from "../../plumbing/shards/shard-client.ts";
import { refuseJobQueueAsTarget } from "../queues/operations/job-queue-names.ts";
import { changeOptions } from "../queues/operations/store.ts";
import type { StoreCounters } from "./metrics.ts";
import type { StoreShards } from "./store-shards.ts";
import { type Committed, toReply, toTransaction } from "./transactions.ts";

export interface WriteDependencies {
  readonly shards: StoreShards;
  /** False if the queues are in Redis. */
  readonly hasTargets: boolean;
  readonly counters: StoreCounters;
  /** The error for new data, while the nodes have no memory or disk space for it. */
  readonly refusalOfNewData: () => ApiError | undefined;
  readonly wallMs: () => number;
}

interface ChangeInput {
  readonly store: string;
  readonly request_id?: RequestId | undefined;
}

export function writeOperations(register: Register, deps: WriteDependencies): void {
  const { shards, hasTargets, wallMs } = deps;
  const commitOne = async (input: ChangeInput, given: TransactionInput, context: RunContext): Promise<Committed> => {
    const transaction = toTransaction({ store: input.store, shards, hasTargets }, given, "");
    const [reply] = await run(deps, input, [transaction], context, () => "");
    if (reply instanceof ApiError) throw reply;
    return reply as Committed;
  };
  const write = (input: ChangeInput, step: OperationInTransaction, context: RunContext): Promise<Committed> =>
    commitOne(input, { operations: [step], dedupe_window: 0 }, context);

  register(setKey, async (input, context) => {
    const { store, key, value, ttl, keep_ttl, if_version } = input;
    const { version } = await write(input, { op: "set", key, value, ttl, keep_ttl, if_version }, context);
    return { store, key, version };
  });

  register(deleteKey, async (input, context) => {
    const { store, key, if_version } = input;
    const { results } = await write(input, { op: "delete", key, if_version }, context);
    return { store, key, existed: results?.[0] === true };
  });

  register(incrementKey, async (input, context) => {
    const { store, key, by, min, max, ttl } = input;
    const { version, results } = await write(input, { op: "increment", key, by, min, max, ttl }, context);
    return { store, key, version, value: Number(results?.[0]) };
  });

  register(commitTransaction, async (input, context) => ({
    store: input.store,
    ...(await commitOne(input, input, context)),
  }));

  register(commitBatch, async (input, context) => {
    const place = { store: input.store, shards, hasTargets };
    const transactions = input.transactions.map((each, at) => toTransaction(place, each, batchPath(at)));
    const replies = await run(deps, input, transactions, context, batchPath);
    const results = replies.map((reply) => (reply instanceof ApiError ? { error: reply.body().error } : reply));
    return { store: input.store, results };
  });

  register(deleteStore, async ({ store, request_id }, context) => {
    const { requestId, ...options } = changeOptions(request_id, context);
    const { count } = await submit(shards.of(store), dropStore, { store, wallMs: wallMs() }, options, requestId);
    return { status: "deleted" as const, store, keys: count };
  });
}

/** During a shortage, the shard decides whether a transaction's acks free enough for what it adds (rule D12). */
function mayFree(transaction: Transaction): boolean {
  return onlyFrees(transaction) || transaction.operations.some(({ type }) => type === "ack");
}

function batchPath(at: number): string {
  return `transactions.${at}.`;
}

/** @param pathOf names a transaction's place in the request, as the start of a field's name */
async function run(
  { shards, counters, refusalOfNewData, wallMs }: WriteDependencies,
  { store, request_id }: ChangeInput,
  transactions: readonly Transaction[],
  context: RunContext,
  pathOf: (at: number) => string,
): Promise<(Committed | ApiError)[]> {
  const { requestId, ...options } = changeOptions(request_id, context);
  const refusal = refusalOfNewData();
  if (refusal !== undefined && !transactions.every(mayFree)) throw refusal;
  for (const [at, { operations }] of transactions.entries()) {
    for (const [index, each] of operations.entries()) {
      if (each.type !== "effect" || each.effect.type !== "queue") continue;
      const check = refuseJobQueueAsTarget(shards.all, each.target, `${pathOf(at)}operations.${index}.queue`, context);
      if (check !== undefined) await check;
    }
  }
  const fields = { store, wallMs: wallMs(), isShort: refusal !== undefined, transactions };
  const { outcomes } = await submit(shards.of(store), commitTransactions, fields, options, requestId);
  return outcomes.map((outcome, at) => {
    counters.transactions[outcome.type] += 1;
    return toReply(transactions[at] as Transaction, outcome);
  });
}
