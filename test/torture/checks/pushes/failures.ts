/** Which requests count as failures, and how often a message runs. */
import type { PushRecord } from "../../history.ts";
import { overlaps, type Span } from "../spans.ts";
import type { Violation } from "../violation.ts";
import { asksToWait, isSuccess, isVerdict, type PushedMessage, type PushedQueue, violation } from "./pushed-queue.ts";

/** The guide allows `maxDeliveries` runs and this many more. */
const FREE_RUNS = 2;
/** A run that begins while the endpoint counts as down is no failure. A history does not show that state, so this many are excused. */
const UNPROVEN_RUNS = 3;
/** The reference allows twenty free runs in all if they are doubtful. Another message can cause doubt for this long after its trouble. */
const DOUBT = { forUs: 30e6, moreRuns: 18 };

/** A request without a verdict, which the endpoint may or may not have seen. */
interface Trouble extends Span {
  readonly outage: number | undefined;
}

/**
 * An error counts as a failure. A request without a verdict counts only if the message had one before, and the endpoint
 * answered another message between the two. If one outage caused both, it does not count. Nor do the first two strikes.
 */
export function checkBlame(queue: PushedQueue): Violation[] {
  return queue.messages.flatMap(({ number, published, requests, dead }) => {
    const troubles: Trouble[] = [];
    let [errors, repeats] = [0, 0];
    const meet = (trouble: Trouble): void => {
      const isRepeated = ({ from_us, outage }: Trouble): boolean =>
        (outage === undefined || outage !== trouble.outage) &&
        queue.hasAnsweredAnother(number, { from_us, to_us: trouble.from_us });
      if (troubles.some(isRepeated)) repeats++;
      troubles.push(trouble);
    };
    let before: PushRecord | undefined;
    for (const seen of [...requests, ...(dead === undefined ? [] : [dead])]) {
      const unseen = (seen.attempt ?? 0) - (before?.attempt ?? 0) - (seen === dead ? 0 : 1);
      const gap = { from_us: (before ?? published)?.from_us ?? 0, to_us: seen.from_us };
      if (unseen > 0) cutsWithin(gap, queue).forEach((cut, at) => (at < unseen ? meet(cut) : troubles.push(cut)));
      const { failures = 0, max_deliveries = 0 } = seen;
      const allowed = errors + Math.min(repeats, Math.max(0, strikesOf(number, troubles, queue) - FREE_RUNS));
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
        meet({ from_us: seen.from_us, to_us, outage: seen.outage });
      before = seen;
    }
    return [];
  });
}

/** The most strikes that the troubles can have given. Those with no answer between them count once. */
function strikesOf(number: number, troubles: readonly Trouble[], queue: PushedQueue): number {
  const strikes: Trouble[] = [];
  for (const trouble of troubles) {
    const last = strikes.at(-1);
    if (last === undefined || queue.hasAnsweredAnother(number, { from_us: last.from_us, to_us: trouble.to_us }))
      strikes.push(trouble);
  }
  return strikes.length;
}

/** A request can be cut before the endpoint sees it: when the endpoint stops, or when its node is paused while it sends. */
function cutsWithin(gap: Span, { outages, faults }: PushedQueue): Trouble[] {
  const stops = outages.filter(({ kind }) => kind === "refusing" || kind === "crashed");
  const pauses = faults.filter(({ fault }) => fault === "pause").map((fault) => ({ ...fault, outage: undefined }));
  return [...stops, ...pauses]
    .filter((cause) => overlaps(cause, gap))
    .map(({ from_us, to_us, outage }) => ({ from_us: Math.max(from_us, gap.from_us), to_us, outage }))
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

/** Counts the runs that a message had in vain although the endpoint had answered another since its last. */
export function checkRuns(queue: PushedQueue): Violation[] {
  const troubled = queue.messages.flatMap(({ number, requests }) =>
    requests.flatMap((request, at) => {
      const to_us = (requests[at + 1] ?? request).to_us + DOUBT.forUs;
      return isVerdict(request) ? [] : [{ number, from_us: request.from_us, to_us }];
    }),
  );
  const isDoubtful = (run: PushRecord): boolean =>
    !isVerdict(run) && troubled.some((other) => other.number !== run.number && overlaps(other, run));
  return queue.messages.flatMap((message) => {
    const { max_deliveries = 0 } = message.requests[0] ?? {};
    if (max_deliveries === 0) return [];
    const runs = runsAgainst(message, queue);
    const most = max_deliveries + FREE_RUNS + UNPROVEN_RUNS + Math.min(runs.filter(isDoubtful).length, DOUBT.moreRuns);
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

/** A fault can lose the verdict on a run, and a new leader does not know the earlier runs. */
function runsAgainst({ number, requests }: PushedMessage, queue: PushedQueue): PushRecord[] {
  return requests.filter((request, at) => {
    const before = requests[at - 1];
    if (before === undefined) return !isSuccess(request) && !asksToWait(request);
    const span = { from_us: before.from_us, to_us: request.to_us };
    if (isSuccess(request) || asksToWait(request) || asksToWait(before) || !queue.hasOneLeader(span)) return false;
    return queue.hasAnsweredAnother(number, { from_us: before.to_us, to_us: request.from_us });
  });
}
