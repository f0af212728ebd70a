/** Which requests count as failures, and how often a message runs. */
import type { PushRecord } from "../../history.ts";
import { overlaps, type Span } from "../spans.ts";
import type { Violation } from "../violation.ts";
import { asksToWait, isSuccess, isVerdict, type PushedQueue, violation } from "./pushed-queue.ts";

/** A history shows only roughly when the push was paused, so this many probes may be mistaken for runs that count. */
const UNPROVEN_RUNS = 3;
/** From this count on, a miss needs no answer before it. */
const ALWAYS_COUNTED_FROM = 5;

/** An error counts as a failure, and so does a miss that takes the message's count beyond `freeMisses`. */
export function checkFailures(queue: PushedQueue): Violation[] {
  const freeRuns = Math.floor((queue.requests[0]?.free_misses ?? 0) / queue.missWeight);
  return queue.messages.flatMap(({ published, requests, dead }) => {
    const misses: Span[] = [];
    let errors = 0;
    let before: PushRecord | undefined;
    for (const seen of [...requests, ...(dead === undefined ? [] : [dead])]) {
      const unseen = (seen.attempt ?? 0) - (before?.attempt ?? 0) - (seen === dead ? 0 : 1);
      const gap = { from_us: (before ?? published)?.from_us ?? 0, to_us: seen.from_us };
      if (unseen > 0) misses.push(...cutsWithin(gap, queue));
      const { failures = 0, max_deliveries = 0 } = seen;
      const allowed = errors + Math.max(0, mostCounted(misses, queue) - freeRuns);
      if (failures > allowed) {
        const what = `${seen === dead ? "is a dead letter with" : "has"} ${failures} failures, where ${allowed} have a cause`;
        return violation("an outage alone fails no message", what, seen, ...requests.filter((each) => each !== seen));
      }
      if (seen === dead && (max_deliveries === 0 || failures < max_deliveries)) {
        return violation("a dead letter has used up its deliveries", `has only ${failures} failures`, seen);
      }
      if (isVerdict(seen) && !isSuccess(seen)) errors++;
      // The node may have waited for its whole time limit.
      const to_us = Math.max(seen.to_us, seen.from_us + (seen.timeout_us ?? 0));
      if ((!isVerdict(seen) && !asksToWait(seen)) || queue.mayBeLate(seen))
        misses.push({ from_us: seen.from_us, to_us });
      before = seen;
    }
    return [];
  });
}

/** How many of the misses can have counted. At first, those with no answer between them count once under each leader. */
function mostCounted(misses: readonly Span[], queue: PushedQueue): number {
  const counted: Span[] = [];
  for (const miss of misses) {
    const last = counted.at(-1);
    const between = last && { from_us: last.from_us, to_us: miss.to_us };
    const isProven = counted.length * queue.missWeight >= ALWAYS_COUNTED_FROM;
    if (between === undefined || isProven || queue.hasAnswered(between) || !queue.hasOneLeader(between))
      counted.push(miss);
  }
  return counted.length;
}

/** A request can be cut before the endpoint sees it: when the endpoint stops, or when its node is paused while it sends. */
function cutsWithin(gap: Span, { outages, faults }: PushedQueue): Span[] {
  const stops = outages.filter(({ kind }) => kind === "refusing" || kind === "crashed");
  const pauses = faults.filter(({ fault }) => fault === "pause");
  return [...stops, ...pauses]
    .filter((cause) => overlaps(cause, gap))
    .map(({ from_us, to_us }) => ({ from_us: Math.max(from_us, gap.from_us), to_us }))
    .toSorted((a, b) => a.from_us - b.from_us);
}

/** Unless a fault comes between, a success ends the message, and an error counts. */
export function checkVerdicts(queue: PushedQueue): Violation[] {
  return queue.messages.flatMap(({ requests, dead }) =>
    requests.flatMap((request, at) => {
      const next = requests[at + 1] ?? dead;
      if (next?.failures === undefined) return [];
      const { max_deliveries = 0 } = next;
      if (next !== dead && max_deliveries > 0 && next.failures >= max_deliveries) {
        return violation("a message runs a bounded number of times", `ran after ${next.failures} failures`, next);
      }
      if (!isVerdict(request) || queue.mayBeLate(request) || queue.isDisturbed(request)) return [];
      const rule = "the endpoint's verdict stands";
      if (isSuccess(request)) return violation(rule, "came back after its success", next, request);
      return next.failures > request.failures! ? [] : violation(rule, "counted no failure for an error", next, request);
    }),
  );
}

/** Counts the runs that a message had in vain and that were no probes, under whichever leaders. */
export function checkRuns(queue: PushedQueue): Violation[] {
  const troubles = [...queue.requests.filter((request) => !isVerdict(request)), ...queue.outages];
  const followsAnswer = ({ from_us: to_us }: PushRecord): boolean => {
    const ends = troubles.map((trouble) => trouble.to_us).filter((endUs) => endUs <= to_us);
    return queue.hasAnswered({ from_us: Math.max(0, ...ends), to_us });
  };
  return queue.messages.flatMap(({ requests }) => {
    const { max_deliveries = 0, free_misses = 0 } = requests[0] ?? {};
    const most = max_deliveries + free_misses + UNPROVEN_RUNS;
    if (max_deliveries === 0 || requests.length <= most) return [];
    // A fault can lose the end of a run.
    const runs = requests.filter(
      (request) => !isSuccess(request) && !asksToWait(request) && queue.hasOneLeader(request) && followsAnswer(request),
    );
    if (runs.length <= most) return [];
    const what = `ran ${runs.length} times in vain while others were answered, with maxDeliveries ${max_deliveries}`;
    return violation("a message runs a bounded number of times", what, runs[0]!, ...runs.slice(1));
  });
}

/**
 * Each take spends the queue's rate limit and raises the attempt, so it must lead to a request. The endpoint misses requests
 * while it is stopped, and a fault can lose a take. One more may be lost on a connection that the endpoint has just closed.
 */
export function checkAttempts(queue: PushedQueue): Violation[] {
  return queue.messages.flatMap(({ published, requests }) =>
    requests.flatMap((request, at) => {
      const before = requests[at - 1];
      const unseen = (request.attempt ?? 0) - (before?.attempt ?? 0) - 1;
      const gap = { from_us: (before ?? published)?.from_us ?? 0, to_us: request.from_us };
      if (unseen <= 1 || cutsWithin(gap, queue).length > 0 || queue.isDisturbed(gap) || !queue.hasOneLeader(gap))
        return [];
      return violation("a message is taken only to be sent", `had ${unseen} attempts without a request`, request);
    }),
  );
}
