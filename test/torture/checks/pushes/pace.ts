/** When a push must send, and when it must not. */
import { slotsForRetries } from "../../../../src/core/queue/retries.ts";
import type { PushRecord } from "../../history.ts";
import { MAX_STEP_US, overlaps, seconds, type Span, widened } from "../spans.ts";
import type { Violation } from "../violation.ts";
import { isSuccess, isThrottled, isVerdict, type PushedMessage, type PushedQueue, violation } from "./pushed-queue.ts";

const PROBE_US = 15e6;
/** The probes take turns, so a message that has not been tried gets one of the next few. */
const TURN_US = 4 * PROBE_US;
/** Two reads of a shard that are this close show that it worked between them. A probe can be late by as much. */
const SERVED_US = 2.5e6;
const STEP_US = 100_000;
/** A take that was under way when `Retry-After` arrived may still send its messages. */
const GRACE_US = 500_000;
/** Clock rates may differ by this share. */
const DRIFT = 0.02;
/** The most that is added to a throttled message's delay, and the longest delays after the second miss and after any. */
const DELAY = { spreadUs: 61e6, secondMissUs: 6.25e6, maxUs: 750e6 };

/** A time in which a message was surely ready. */
interface Wait extends Span {
  readonly record: PushRecord;
}

/**
 * While a message is ready and a place is free, the endpoint gets a request every 15 seconds. Time does not count while the
 * shard has no leader or `Retry-After` holds. A refused probe leaves no record, so the time starts again after such an outage.
 */
export function checkProbes(queue: PushedQueue): Violation[] {
  const { requests, messages } = queue;
  const firsts = new Set(messages.map((message) => message.requests[0]));
  const useful = requests.filter((request) => firsts.has(request) || isVerdict(request));
  const untaken = messages.flatMap((message) => untakenSpan(message, queue));
  const ready = [...untaken, ...messages.flatMap((message) => returnedSpans(message, queue))];
  const silent = stalls(queue, requests, ready, PROBE_US, "a push probes at least every 15 seconds");
  return silent.length > 0 ? silent : stalls(queue, useful, untaken, TURN_US, "bad messages do not hold up the others");
}

/** Reports each gap between `events` in which the push was free to send one of `waits` for longer than `limitUs`. */
function stalls(
  queue: PushedQueue,
  events: readonly PushRecord[],
  waits: readonly Wait[],
  limitUs: number,
  rule: string,
): Violation[] {
  const stops = queue.outages.filter(({ kind }) => kind === "refusing" || kind === "crashed");
  const marks = [
    0,
    ...events.map(({ from_us }) => from_us),
    ...stops.flatMap(({ from_us, to_us }) => [from_us, to_us]),
  ];
  const times = [...marks.toSorted((a, b) => a - b), queue.shards.at(-1)?.to_us ?? 0];
  return times.slice(1).flatMap((to_us, at) => {
    const gap = { from_us: times[at]!, to_us };
    const mostUs =
      limitUs * (1 + DRIFT) + SERVED_US + queue.steps.filter((step) => overlaps(step, gap)).length * MAX_STEP_US;
    if (to_us - gap.from_us <= mostUs || stops.some((stop) => stop.from_us <= gap.from_us && to_us <= stop.to_us))
      return [];
    const { freeUs, waiting } = freeTime(queue, gap, waits);
    if (freeUs <= mostUs || waiting === undefined) return [];
    const what = `waited while the push was free for ${seconds(freeUs)}, from ${seconds(gap.from_us)} to ${seconds(to_us)}`;
    return violation(rule, what, waiting, ...events.filter((request) => overlaps(request, gap)));
  });
}

function freeTime(
  queue: PushedQueue,
  gap: Span,
  waits: readonly Wait[],
): { freeUs: number; waiting: PushRecord | undefined } {
  const { messages, requests, shards, faults } = queue;
  const within = <Each extends Span>(spans: readonly Each[]): Each[] => spans.filter((span) => overlaps(span, gap));
  const served = within(
    shards.slice(1).flatMap(({ term, to_us }, at) => {
      const before = shards[at]!;
      return before.term === term && to_us - before.from_us <= SERVED_US ? [{ from_us: before.from_us, to_us }] : [];
    }),
  );
  const held = within([
    ...requests.map(({ to_us, retry_after_us = 0 }) => ({
      from_us: to_us,
      to_us: to_us + retry_after_us * (1 + DRIFT),
    })),
    // A shard on a full disk serves reads, but takes no message.
    ...faults.filter(({ fault }) => fault === "disk-full"),
  ]);
  const ready = within(waits);
  const places = messages.map((message) => within(placesOf(message, queue))).filter((own) => own.length > 0);
  const concurrency = requests[0]?.concurrency ?? 1;
  // Tried messages leave some slots to new ones. After two crashes, they go one at a time.
  const placesForTried = crashesWithoutAnswer(queue, gap) > 1 ? 1 : Math.min(concurrency, slotsForRetries(concurrency));
  let freeUs = 0;
  let waiting: PushRecord | undefined;
  for (let atUs = gap.from_us; atUs < gap.to_us; atUs += STEP_US) {
    const isNow = ({ from_us, to_us }: Span): boolean => from_us <= atUs && atUs < to_us;
    const witness = ready.find(isNow);
    if (witness === undefined || !served.some(isNow) || held.some(isNow)) continue;
    const usable = witness.record.event === "request" ? placesForTried : concurrency;
    if (places.filter((own) => own.some(isNow)).length >= usable) continue;
    freeUs += STEP_US;
    waiting ??= witness.record;
  }
  return { freeUs, waiting };
}

/** The endpoint's crashes between its last answer and the gap. */
function crashesWithoutAnswer({ requests, outages }: PushedQueue, gap: Span): number {
  const answers = requests.filter((request) => isVerdict(request) && request.to_us <= gap.from_us);
  const sinceUs = answers.reduce((latestUs, { to_us }) => Math.max(latestUs, to_us), 0);
  return outages.filter(({ kind, from_us }) => kind === "crashed" && sinceUs <= from_us && from_us <= gap.from_us)
    .length;
}

/** A message without a group is ready from its publish until its first attempt, or until the end if it had none. */
function untakenSpan({ published, group, requests: [first], dead }: PushedMessage, { isWhole }: PushedQueue): Wait[] {
  if (published === undefined || group !== undefined) return [];
  const isKnown = first === undefined ? isWhole && dead === undefined : first.attempt === 1;
  return isKnown ? [{ record: published, from_us: published.to_us, to_us: first?.from_us ?? Infinity }] : [];
}

/** A message that has returned is ready from the end of its longest delay until its next attempt, or until the end if it was left. */
function returnedSpans({ requests, dead }: PushedMessage, queue: PushedQueue): Wait[] {
  return requests.flatMap((record, at) => {
    const { attempt = 1, retry_after_us = 0, to_us } = record;
    const next = requests[at + 1];
    const isKnown =
      next === undefined ? queue.unfinished !== undefined && dead === undefined : next.attempt === attempt + 1;
    if (!isKnown || isSuccess(record)) return [];
    const scheduledUs = DELAY.secondMissUs * 2 ** (queue.missWeight * attempt - 2);
    const delayUs = Math.max(Math.max(PROBE_US, retry_after_us) + DELAY.spreadUs, scheduledUs);
    const from_us = to_us + Math.min(delayUs, DELAY.maxUs) * (1 + DRIFT);
    // A fault can lose the return, and a delay stands still while the shard has no leader.
    if (queue.isDisturbed(record) || !queue.hasOneLeader({ from_us: record.from_us, to_us: from_us })) return [];
    return [{ record, from_us, to_us: next?.from_us ?? Infinity }];
  });
}

/** When the message may have had a place in the concurrency. A delivery that lost its node keeps it until it times out. */
function placesOf({ published, requests }: PushedMessage, queue: PushedQueue): Span[] {
  return requests.flatMap((request, at) => {
    const before = requests[at - 1];
    const nextUs = requests[at + 1]?.from_us ?? Infinity;
    const own = [
      request,
      ...(nextUs !== Infinity && queue.isDisturbed(request) ? [{ ...request, to_us: nextUs }] : []),
    ];
    if ((request.attempt ?? 1) === (before?.attempt ?? 0) + 1) return own;
    // The endpoint has not seen an attempt. It was refused at once, or a change of leader has lost it.
    const gap = { from_us: (before ?? published)?.from_us ?? 0, to_us: request.from_us };
    return queue.hasOneLeader(gap) ? own : [...own, gap];
  });
}

/**
 * The whole push waits for `Retry-After`, unless the leader changes. A message that was throttled before may wait alone
 * instead, if another was answered since. Each answer lets one more message do so.
 */
export function checkRetryAfter(queue: PushedQueue): Violation[] {
  const { requests } = queue;
  const alone = new Set<number>();
  const asks = requests.filter((request) => request.retry_after_us !== undefined && !queue.mayBeLate(request));
  return asks
    .toSorted((a, b) => a.to_us - b.to_us)
    .flatMap((asked) => {
      const { number, to_us, retry_after_us = 0 } = asked;
      const early = sentEarly(asked, queue);
      if (early.length === 0) return [];
      const earlier = requests.find((request) => request.number === number && isThrottled(request))!;
      const isRepeat = earlier !== asked && queue.hasAnsweredAnother(number, { from_us: earlier.from_us, to_us });
      const answers = requests.filter((request) => isVerdict(request) && request.to_us <= to_us + GRACE_US).length;
      if (isRepeat && alone.size < answers) alone.add(number);
      const first = early.find((request) => !(isRepeat && alone.has(number)) || request.number === number);
      if (first === undefined) return [];
      const what = `was sent ${seconds(first.from_us - to_us)} after a Retry-After of ${seconds(retry_after_us)}`;
      return violation("a push waits for Retry-After", what, first, asked);
    });
}

/** The requests that began within a `Retry-After` which their node surely knew. */
function sentEarly(asked: PushRecord, queue: PushedQueue): PushRecord[] {
  const { requests, shards, outages, steps } = queue;
  const { to_us, retry_after_us = 0 } = asked;
  if (outages.some((outage) => outage.kind === "crashed" && overlaps(outage, widened(asked, GRACE_US)))) return [];
  // A linearizable read that began later shows that the takes under way have ended.
  const quietUs = (shards.find(({ from_us }) => from_us > to_us)?.to_us ?? Infinity) + GRACE_US;
  return requests.filter(({ from_us }) => {
    if (from_us <= quietUs || from_us >= to_us + retry_after_us * (1 - DRIFT)) return false;
    const span = { from_us: asked.from_us, to_us: from_us };
    return queue.hasOneLeader(span) && !steps.some((step) => overlaps(step, span));
  });
}
