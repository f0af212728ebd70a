/** The promises of docs/guides/push.md. */
import type { DrainedRecord, DrainRecord, HistoryRecord } from "../history.ts";
import { seconds } from "./spans.ts";
import type { Violation } from "./violation.ts";

const STARTING_FRACTION = 0.8;
const RUNNING_FRACTION = 0.95;
const CONFIRM_US = 2e6;
/** A function notices its own stalls only from this length on. */
const SLACK_US = 100_000;
const EXCUSED_RETURNS = 3;

export function checkDrains({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  const events = records.filter((record) => record.type === "drained");
  const calls = new Map(records.filter((record) => record.type === "drain").map((call) => [call.call, call]));
  const byCall = Map.groupBy(events, ({ call }) => call);
  const messages = [...Map.groupBy(events, ({ queue, number }) => `${queue} ${number}`).values()];
  const isWhole = records.at(-1)?.type === "end";
  return [
    ...[...calls.values()].flatMap((call) => {
      const own = byCall.get(call.call) ?? [];
      return call.code === "killed" ? [] : [...checkTimes(call, only("ran", own)), ...checkResult(call, own)];
    }),
    ...messages.flatMap((own) => [
      ...checkFate(own, isWhole),
      ...checkFailures(own, calls),
      ...checkEmptiness(own, calls),
    ]),
    ...checkGroups(messages),
  ];
}

/** A process that stands still is late by that time. */
function checkTimes(call: DrainRecord, runs: readonly DrainedRecord[]): Violation[] {
  const { timeout_us, from_us, to_us, stalled_us } = call;
  const isAfter = (atUs: number, limitUs: number): boolean => atUs - from_us > limitUs + stalled_us + SLACK_US;
  const found: Violation[] = [];
  if (isAfter(to_us, timeout_us + CONFIRM_US)) {
    found.push(violation("a drain ends in time", `took ${seconds(to_us - from_us)}`, call));
  }
  for (const run of runs) {
    const rule = "a drain keeps its handlers within its time";
    if (isAfter(run.from_us, STARTING_FRACTION * timeout_us))
      found.push(violation(rule, "started one too late", call, run));
    if (isAfter(run.to_us, RUNNING_FRACTION * timeout_us)) found.push(violation(rule, "did not abort one", call, run));
    const open = runs.filter((other) => other.from_us <= run.from_us && run.from_us < other.to_us);
    if (open.length > call.concurrency) {
      found.push(violation("a drain keeps its concurrency", `ran ${open.length} handlers`, call, ...open));
    }
  }
  return found;
}

function checkResult(call: DrainRecord, own: readonly DrainedRecord[]): Violation[] {
  const rule = "the result of a drain is true";
  const { completed, is_empty, stalled_us } = call;
  const [runs, acks] = [only("ran", own), only("completed", own)];
  const unearned = acks.find((ack) => !runs.some((run) => run.number === ack.number && run.ending === "returned"));
  if (unearned !== undefined)
    return [violation(rule, "completed a message whose handler did not return", call, unearned)];
  if ((completed ?? 0) !== acks.length) return [violation(rule, `had ${acks.length} confirmed acks`, call, ...acks)];
  const cutOff = runs.find(({ ending }) => ending === "aborted");
  if (is_empty === true && cutOff !== undefined)
    return [violation(rule, "is empty, but ran out of time", call, cutOff)];
  // A paused function may find its time over when the first messages arrive.
  const isSilent = is_empty === false && runs.length === 0 && stalled_us < SLACK_US;
  return isSilent ? [violation(rule, "got no answer from the cluster, and did not throw", call)] : [];
}

function checkFate(own: readonly DrainedRecord[], isWhole: boolean): Violation[] {
  const [[published], [ack], [dead], runs] = [
    only("published", own),
    only("completed", own),
    only("dead", own),
    only("ran", own),
  ];
  const again = ack && [...runs.filter(({ attempt = 0 }) => attempt > (ack.attempt ?? 0)), dead][0];
  if (ack && again) return [violation("a completed message does not return", "came back", again, ack)];
  if (dead !== undefined && dead.failures! < (dead.max_deliveries ?? 0))
    return [violation("a dead letter has used up its deliveries", `has only ${dead.failures} failures`, dead, ...runs)];
  if (!isWhole || published === undefined || dead !== undefined || runs.some(hasReturned)) return [];
  return [violation("a confirmed message is drained until it is handled", "is missing", published, ...runs)];
}

/** A throw and a handler's time limit count one failure. The end of a call counts none, the first three times. */
function checkFailures(own: readonly DrainedRecord[], calls: ReadonlyMap<number, DrainRecord>): Violation[] {
  const runs = only("ran", own).toSorted((a, b) => a.attempt! - b.attempt!);
  return runs.flatMap((run, at) => {
    const next = runs[at + 1] ?? only("dead", own)[0];
    const call = calls.get(run.call!);
    // A delivery that no handler saw may have failed too, and so may one of a call that did not confirm its end.
    const isNext = next?.attempt === run.attempt! + (next?.event === "dead" ? 0 : 1);
    if (next === undefined || !isNext || call?.completed === undefined || call.is_lost === true) return [];
    const added = next.failures! - run.failures!;
    const isExcused = run.ending === "aborted" && run.attempt! - run.failures! <= EXCUSED_RETURNS;
    const expected = isExcused || hasReturned(run) ? 0 : run.ending === "threw" ? 1 : undefined;
    // A function that stood still may have lost its delivery, or not have sent its verdict in time.
    const wrong = added > 1 || (expected !== undefined && added !== expected && call.stalled_us < CONFIRM_US);
    const rule = isExcused ? "the end of a drain fails no message" : "a handler's verdict stands";
    const what = `counted ${added} failures for a handler that ended as "${run.ending}"`;
    return wrong ? violation(rule, what, run, next, call) : [];
  });
}

/** A message without a group was ready from its publish until the call that got its first delivery began. */
function checkEmptiness(own: readonly DrainedRecord[], calls: ReadonlyMap<number, DrainRecord>): Violation[] {
  const [published] = only("published", own);
  const first = own.find(({ event, attempt }) => event === "ran" && attempt === 1);
  const taker = calls.get(first?.call ?? 0);
  if (published === undefined || published.group !== undefined || taker === undefined) return [];
  const blind = calls
    .values()
    .find(
      ({ is_empty, queue, from_us, to_us }) =>
        is_empty === true && queue === published.queue && from_us > published.to_us && to_us < taker.from_us,
    );
  if (blind === undefined) return [];
  return [
    violation(
      "a drain is empty only if nothing was ready",
      `missed message ${published.number}`,
      blind,
      published,
      taker,
    ),
  ];
}

/** A confirmed message gets no further delivery once a later one of its group has run. */
function checkGroups(messages: readonly (readonly DrainedRecord[])[]): Violation[] {
  const confirmed = messages.filter((own) => only("published", own)[0]?.group !== undefined);
  return [...Map.groupBy(confirmed, ([first]) => `${first?.queue} ${first?.group}`).values()].flatMap((group) => {
    const inOrder = group.toSorted(([a], [b]) => a!.number - b!.number).map((own) => only("ran", own));
    return inOrder.slice(1).flatMap(([later], at) => {
      const earlier = inOrder[at]!.find(({ from_us }) => later !== undefined && from_us > later.from_us);
      return later && earlier ? violation("a drain keeps the order of a group", "ran too early", later, earlier) : [];
    });
  });
}

function only(event: DrainedRecord["event"], events: readonly DrainedRecord[]): DrainedRecord[] {
  return events.filter((each) => each.event === event);
}

function hasReturned({ ending }: DrainedRecord): boolean {
  return ending === "returned";
}

function violation(
  rule: string,
  what: string,
  first: DrainRecord | DrainedRecord,
  ...more: readonly { n: number }[]
): Violation {
  const subject = first.type === "drain" ? `call ${first.call}` : `message ${first.number}`;
  return { rule, what: `${subject} of ${first.queue} ${what}`, records: [first, ...more].map(({ n }) => n) };
}
