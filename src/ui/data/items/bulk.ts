/**
 * Actions on many items. Each is counted first, and then runs in steps, so that it can show progress and be stopped.
 */
import type { Caller } from "../../../library/client/caller.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import { count } from "../../format.ts";
import { countIn, type Filter, hasConditions, type ItemSource, type Seen, type Verb } from "./source.ts";

/** The largest `max` that `queues.redrive` accepts. */
const REDRIVE_STEP = 1_000;
/** The timeout is long because a redrive from an SQS dead-letter queue replies only after its messages have moved. */
const REDRIVE_TIMEOUT_MS = 60_000;
/** These errors concern a single item, which is skipped. Any other error would hit the remaining items too. */
const ITEM_REFUSALS: ReadonlySet<string> = new Set([
  "not_found",
  "wrong_job_state",
  "version_mismatch",
  "message_in_flight",
  "not_dead_letter",
]);

export interface BulkStep {
  readonly changed: number;
  readonly skipped?: number;
  /** The skipped jobs for which a parent waits. */
  readonly awaited?: number | undefined;
  /** A sentence about the other skipped items. */
  readonly skipReason?: string;
  readonly isLast: boolean;
}

export interface BulkPlan {
  readonly total: number;
  /** The matches outside `total` for which a parent waits, as far as they were counted. */
  readonly awaited?: number;
  /** A sentence about the other matches outside `total`, if there are any. */
  readonly leftText?: string | undefined;
  /** Runs the next step. Absent until the count is complete. After a failure, the next call repeats the same step. */
  readonly step?: (caller: Caller) => Promise<BulkStep>;
  /** Counts the matches again. Present if more items than `total` may match by the time that the user confirms. */
  readonly recount?: ((caller: Caller) => Promise<number>) | undefined;
}

/** Yields the running count, and finally the complete plan. */
export type Planner = (caller: Caller) => AsyncIterable<BulkPlan>;

export async function* planMatches(
  caller: Caller,
  source: ItemSource,
  verb: Verb,
  filter: Filter,
): AsyncIterable<BulkPlan> {
  let total = 0;
  let awaited = 0;
  let skipped = 0;
  /**
   * The cursor at which the count began. The action itself starts from this cursor, and so skips items that arrive
   * later.
   */
  let start: string | undefined;
  for await (const counted of countMatches(caller, source, verb, filter, undefined)) {
    ({ total, awaited, skipped, start } = counted);
    yield { total };
  }
  const recount = async (node: Caller): Promise<number> =>
    (await Array.fromAsync(countMatches(node, source, verb, filter, start))).at(-1)?.total ?? 0;
  let after = start;
  const step = async (node: Caller): Promise<BulkStep> => {
    const reply = await verb.matches.run(node, filter, { after, dry_run: false });
    after = reply.next;
    return {
      ...reply,
      changed: reply.count,
      skipReason: `They ${verb.matches.skipReason}.`,
      isLast: after === undefined,
    };
  };
  const leftText =
    skipped > awaited
      ? `This skips ${count(skipped - awaited)} of the matches. They ${verb.matches.skipReason}.`
      : undefined;
  yield { total, awaited, leftText, step, recount: verb.matches.canGrow?.(filter.state) ? recount : undefined };
}

async function* countMatches(
  caller: Caller,
  source: ItemSource,
  verb: Verb,
  filter: Filter,
  from: string | undefined,
): AsyncIterable<{ total: number; awaited: number; skipped: number; start: string | undefined }> {
  let total = 0;
  let skipped = 0;
  let awaited = 0;
  let after = from;
  do {
    const { start, next, ...found } = await verb.matches.run(caller, filter, { after, dry_run: true });
    total += found.count;
    awaited += found.awaited ?? 0;
    skipped += found.skipped;
    after = next;
    // If the filter has no conditions, use the queue's counter, which is much faster than a scan. The counter is read
    // after `start` was fixed, so it includes every item that the action can affect. It cannot tell a flow's children.
    const isPlain = !hasConditions(filter) && skipped === 0 && verb.matches.canGrow?.(filter.state) !== true;
    if (after !== undefined && isPlain)
      return yield { total: countIn(await source.readAgain(caller), filter.state), awaited, skipped, start };
    yield { total, awaited, skipped, start };
  } while (after !== undefined);
}

export async function* planSelected(verb: Verb, items: readonly Seen[]): AsyncIterable<BulkPlan> {
  const left = [...items];
  const step = async (caller: Caller): Promise<BulkStep> => {
    const refusal = await verb.one.run(caller, left[0] as Seen).then(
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
  yield { total: items.length, step };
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
