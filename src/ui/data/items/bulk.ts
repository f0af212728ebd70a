/** Actions on many items. Each is counted first, and then runs in steps, so that it can show progress and be stopped. */
import { limits } from "../../../core/kernel/limits.ts";
import type { Caller } from "../../../library/client/caller.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import { POLL } from "../feed.ts";
import { countIn, type Filter, hasConditions, type ItemSource, type Verb } from "./source.ts";

/** The most that `queues.redrive` takes. */
const REDRIVE_STEP = 1_000;
/** A redrive of SQS replies only when its messages have moved. */
const REDRIVE_TIMEOUT_MS = 60_000;
/** These refusals concern one item. Any other would meet the remaining items too. */
const ITEM_REFUSALS: ReadonlySet<string> = new Set([
  "not_found",
  "wrong_job_state",
  "message_in_flight",
  "not_dead_letter",
]);

export interface BulkStep {
  readonly changed: number;
  readonly skipped?: number;
  /** A sentence about the skipped items. */
  readonly skipReason?: string;
  readonly isLast: boolean;
}

export interface BulkPlan {
  readonly total: number;
  /** Absent while the count goes on. After a failure, the next call takes up the same step. */
  readonly step?: (caller: Caller) => Promise<BulkStep>;
}

/** Yields the count so far, and at last the plan. */
export type Planner = (caller: Caller) => AsyncIterable<BulkPlan>;

export async function* planMatches(
  caller: Caller,
  source: ItemSource,
  verb: Verb,
  given: Filter,
): AsyncIterable<BulkPlan> {
  // The bound keeps out the items that arrive between the count and the confirmation.
  const nowMs = ((await caller.call("node.figures", {}, POLL)).wall_ms ?? Date.now()) + limits.sampleMs;
  const filter = { ...given, until_ms: Math.min(given.until_ms ?? Infinity, nowMs) };
  let total = hasConditions(given) ? 0 : countIn(await source.readAgain(caller), given.state);
  let after: string | undefined;
  if (hasConditions(given)) {
    do {
      const { count, next } = await verb.matches.run(caller, filter, { after, dry_run: true });
      total += count;
      after = next;
      yield { total };
    } while (after !== undefined);
  }
  const step = async (node: Caller): Promise<BulkStep> => {
    const { count, skipped, next } = await verb.matches.run(node, filter, { after, dry_run: false });
    after = next;
    return { changed: count, skipped, skipReason: `They ${verb.matches.skipReason}.`, isLast: next === undefined };
  };
  yield { total, step };
}

export async function* planSelected(verb: Verb, ids: readonly string[]): AsyncIterable<BulkPlan> {
  const left = [...ids];
  const step = async (caller: Caller): Promise<BulkStep> => {
    const refusal = await verb.one.run(caller, left[0] ?? "").then(
      () => undefined,
      (error: unknown) => {
        if (error instanceof MufakatError && ITEM_REFUSALS.has(error.code)) return error.message;
        throw error;
      },
    );
    left.shift();
    const isLast = left.length === 0;
    return refusal === undefined ? { changed: 1, isLast } : { changed: 0, skipped: 1, skipReason: refusal, isLast };
  };
  yield { total: ids.length, step };
}

/** Redrives the oldest first, and no more than `total`, so that a message that fails again is not redriven twice. */
export async function* planRedrive(queue: string, total: number): AsyncIterable<BulkPlan> {
  let left = total;
  const step = async (caller: Caller): Promise<BulkStep> => {
    const max = Math.min(left, REDRIVE_STEP);
    const { redriven } = await caller.call("queues.redrive", { queue, max }, { timeoutMs: REDRIVE_TIMEOUT_MS });
    left -= redriven;
    return { changed: redriven, isLast: redriven === 0 || left <= 0 };
  };
  yield { total, step };
}
