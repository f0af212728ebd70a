import type { ReceiptFields } from "../../../../../api/ack-token.ts";
import { ApiError } from "../../../../../api/errors.ts";
import { ackMessages, extendMessages, nackMessages } from "../../../../../api/queues/settlements.ts";
import type { ChangeOptions } from "../backend.ts";
import { QueueError, type QueueFailure } from "../../../plumbing/shards/errors.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import type { RequestId, Settlement, SettlementResult } from "../../../../../core/queue/types.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import { changeOptions, type JsonQueues, type QueueStore } from "./store.ts";

interface Tokens {
  readonly request_id?: RequestId | undefined;
  readonly ack_token?: ReceiptFields | undefined;
  readonly ack_tokens?: readonly ReceiptFields[] | undefined;
}

/** The reply's `status` for each successful outcome of an ack, nack or extend. */
interface Words<Done extends string> {
  readonly done: Done;
  readonly dead: Done;
}

/** The result for one ack token of a list: its outcome, or the error from its queue. */
type TokenResult = SettlementResult | Exclude<QueueFailure, "aborted" | "limit">;

/**
 * The reason stored when a nack dead-letters a message without giving one. It explains why a dead letter has fewer
 * failures than `max_deliveries`.
 */
const DEAD_ON_REQUEST = "A nack dead-lettered the message.";

/** Handlers for ack, nack and extend. */
export function settlementOperations(register: Register, store: QueueStore): void {
  register(ackMessages, (input, context) =>
    settle(store, input, { type: "ack" }, { done: "acknowledged", dead: "acknowledged" } as const, context),
  );
  register(nackMessages, async ({ unstarted, dead_letter, delay, reason: given, ...tokens }, context) => {
    if (unstarted) return giveBack(store, tokens);
    const reason = given === "" ? undefined : given;
    const settlement: Settlement = dead_letter
      ? { type: "deadLetter", reason: reason ?? DEAD_ON_REQUEST }
      : { type: "nack", delayMs: delay, reason };
    return settle(store, tokens, settlement, { done: "returned", dead: "dead_lettered" } as const, context);
  });
  register(extendMessages, (input, context) =>
    settle(
      store,
      input,
      { type: "extend", visibilityMs: input.visibility },
      { done: "extended", dead: "extended" } as const,
      context,
    ),
  );
}

/**
 * Requeues deliveries without counting them. Never refuses an ack token: a delivery that is no longer in flight counts
 * as returned.
 */
async function giveBack(store: QueueStore, { ack_token: one, ack_tokens: several }: Tokens) {
  const receipts = several ?? (one === undefined ? [] : [one]);
  const dead = new Set(await store.backend.giveBack(receipts));
  const statusOf = (receipt: ReceiptFields) => (dead.has(receipt) ? ("dead_lettered" as const) : ("returned" as const));
  if (one !== undefined) return { status: statusOf(one), queue: one.queue, ...store.confirmed() };
  return { status: "returned" as const, ...store.confirmed(), results: receipts.map(statusOf) };
}

async function settle<Done extends string>(
  store: QueueStore,
  { ack_token: one, ack_tokens: several, request_id }: Tokens,
  settlement: Settlement,
  words: Words<Done>,
  context: RunContext,
) {
  const options = changeOptions(request_id, context, true);
  if (several === undefined) {
    assert(one !== undefined, "the schema requires ack_token or ack_tokens");
    const [outcome] = await store.backend.settle(one.queue, [one], settlement, options);
    if (outcome === "stale_attempt" || outcome === "unknown_receipt") throw new ApiError(outcome);
    return { status: outcome === "dead" ? words.dead : words.done, queue: one.queue, ...store.confirmed() };
  }
  const outcomes = await settleAll(store.backend, several, settlement, options);
  const results = outcomes.map((outcome) =>
    outcome === "done" ? words.done : outcome === "dead" ? words.dead : outcome,
  );
  const isWhole = outcomes.every((outcome) => outcome === "done" || outcome === "dead");
  return { status: isWhole ? words.done : ("partial" as const), ...store.confirmed(), results };
}

/** Settles each queue's receipts in parallel. A failure of one queue does not affect the others. */
async function settleAll(
  backend: JsonQueues,
  receipts: readonly ReceiptFields[],
  settlement: Settlement,
  options: ChangeOptions,
): Promise<TokenResult[]> {
  const places = new Map<string, number[]>();
  for (const [place, { queue }] of receipts.entries()) {
    const found = places.get(queue);
    if (found === undefined) places.set(queue, [place]);
    else found.push(place);
  }
  const [queue] = places.keys();
  if (places.size === 1 && queue !== undefined) {
    return [...(await backend.settle(queue, receipts, settlement, options))];
  }
  const outcomes = new Array<TokenResult>(receipts.length);
  const settling = [...places].map(async ([name, own]) => {
    const theirs = own.flatMap((place) => receipts[place] ?? []);
    // Omit the idempotency key or request id, which cannot cover several commands. A retry finds the receipts stale.
    const got = await backend.settle(name, theirs, settlement, {}).catch(toTokenResult);
    for (const [index, place] of own.entries()) {
      const outcome = typeof got === "string" ? got : got[index];
      assert(outcome !== undefined, "each receipt has an outcome");
      outcomes[place] = outcome;
    }
  });
  await Promise.all(settling);
  return outcomes;
}

function toTokenResult(error: unknown): TokenResult {
  if (!(error instanceof QueueError)) throw error;
  // Neither `aborted` nor `limit` is expected, since settlements use reserved capacity and have no abort signal. Assume
  // an unknown outcome.
  return error.code === "aborted" || error.code === "limit" ? "outcome_unknown" : error.code;
}
