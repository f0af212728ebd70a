/** The promises of docs/guides/push.md and docs/reference/push.md (rule U8), as the endpoint sees them. */
import type { HistoryRecord, PushRecord } from "../../history.ts";
import { overlaps, type Span } from "../spans.ts";
import type { Violation } from "../violation.ts";
import { checkAttempts, checkFailures, checkRuns, checkVerdicts } from "./failures.ts";
import { checkProbes, checkRetryAfter } from "./pace.ts";
import { isSuccess, PushedQueue, SURE_SHARE, violation } from "./pushed-queue.ts";

const checks = [
  ...[checkEnds, checkHeaders, checkConcurrency, checkGroups],
  ...[checkFailures, checkVerdicts, checkRuns, checkAttempts, checkProbes, checkRetryAfter],
];

export function checkPushes({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  const events = records.filter((record) => record.type === "push");
  return [...Map.groupBy(events, ({ queue }) => queue)].flatMap(([name, own]) => {
    const queue = new PushedQueue(name, own, records);
    return checks.flatMap((check) => check(queue));
  });
}

/** After the faults, the load gets good messages answered until the queue is empty or some minutes have passed. */
function checkEnds({ isWhole, messages, unfinished }: PushedQueue): Violation[] {
  const open = messages.filter(({ requests, dead }) => isWhole && dead === undefined && !requests.some(isSuccess));
  const tried = open.filter(({ requests }) => requests.length > 0);
  if (unfinished !== undefined && tried.length > 0) {
    return tried.map(({ requests }) => {
      const what = `has no end after ${requests.length} requests`;
      return violation("while others are answered, every message reaches an end", what, requests.at(-1)!, unfinished);
    });
  }
  return open.flatMap(({ published }) =>
    published ? violation("a confirmed message is pushed until it is handled", "is missing", published) : [],
  );
}

function checkHeaders({ messages }: PushedQueue): Violation[] {
  const rule = "a request is signed, and names its message and its attempt";
  return messages.flatMap(({ requests }) =>
    requests.flatMap((request, at) => {
      if (request.status === 401) return violation(rule, "has a wrong signature", request);
      const { id, attempt } = request;
      const other = requests.slice(0, at).find((before) => before.id !== id || before.attempt === attempt);
      return attempt !== undefined && other ? violation(rule, "has a new id or an old attempt", request, other) : [];
    }),
  );
}

function checkConcurrency(queue: PushedQueue): Violation[] {
  let open: Awaited[] = [];
  return awaited(queue.requests, queue).flatMap((next) => {
    open = [next, ...open.filter(({ to_us }) => to_us > next.from_us)];
    if (open.length <= (next.request.concurrency ?? 0)) return [];
    const others = open.slice(1).map(({ request }) => request);
    return violation("a push keeps its concurrency", "is one too many", next.request, ...others);
  });
}

/** A group has one request at a time, and a confirmed message is sent only after the earlier confirmed ones have ended. */
function checkGroups(queue: PushedQueue): Violation[] {
  const rule = "a push keeps the order of a group";
  return [...Map.groupBy(queue.messages, ({ group }) => group)].flatMap(([name, messages]) => {
    if (name === undefined) return [];
    const open = awaited(
      queue.requests.filter(({ group }) => group === name),
      queue,
    );
    const together = open.slice(1).flatMap(({ from_us, request }, at) => {
      const before = open[at]!;
      return before.to_us > from_us ? violation(rule, "overlaps another", request, before.request) : [];
    });
    const confirmed = messages.filter(({ published }) => published !== undefined);
    const early = confirmed.slice(1).flatMap(({ requests: [first] }, at) => {
      const { number, requests, dead, published } = confirmed[at]!;
      const handledUs = Math.min(...requests.filter(isSuccess).map(({ to_us }) => to_us));
      const endedUs = dead === undefined ? handledUs : (requests.at(-1)?.from_us ?? 0);
      return first && first.from_us < endedUs ? violation(rule, `overtakes ${number}`, first, published!) : [];
    });
    return [...together, ...early];
  });
}

/** The part of a request in which its node surely waited for it. */
interface Awaited extends Span {
  readonly request: PushRecord;
}

/** A handler that outlasts its time limit may overlap others, and a step of the node's clock can end that limit early. */
function awaited(requests: readonly PushRecord[], { steps }: PushedQueue): Awaited[] {
  return requests
    .filter((request) => !steps.some((step) => overlaps(step, request)))
    .map((request) => {
      const { from_us, to_us, timeout_us = 0 } = request;
      return { request, from_us, to_us: to_us - from_us < SURE_SHARE * timeout_us ? to_us : from_us + timeout_us / 4 };
    });
}
