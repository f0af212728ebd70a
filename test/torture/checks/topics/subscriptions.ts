/** Rules E3 and E4. A worker may get a message twice, so these checks count messages and not deliveries. */
import type { CopyRecord, EventsRecord, HistoryRecord, SubscriptionRecord } from "../../history.ts";
import type { Violation } from "../violation.ts";
import { matches, type TopicLog, violated } from "./topic-log.ts";

export function checkSubscriptions(log: TopicLog, records: readonly HistoryRecord[]): Violation[] {
  const own = records.flatMap((record) =>
    (record.type === "subscription" || record.type === "copy") && record.topic === log.topic ? record : [],
  );
  const isWhole = records.at(-1)?.type === "end";
  return [...Map.groupBy(own, ({ queue }) => queue)].flatMap(([queue, ofQueue]) => {
    const changes = ofQueue.filter((record) => record.type === "subscription");
    const deliveries = ofQueue.filter((record) => record.type === "copy");
    const copies = [...new Map(deliveries.map((copy) => [`${copy.message} ${copy.number}`, copy])).values()];
    copies.sort((a, b) => a.message - b.message);
    const name = (number: number): string => `event ${number} of ${log.topic} in queue ${queue}`;
    return [
      ...checkSequence(log, copies, name),
      ...checkFilters(log, changes, copies, name),
      ...(isWhole ? checkLoss(log, changes, copies, name) : []),
    ];
  });
}

type Name = (number: number) => string;

function checkSequence({ placed }: TopicLog, copies: readonly CopyRecord[], name: Name): Violation[] {
  const positions = new Map(placed.map(({ number, position }) => [number, position]));
  const firsts = new Map<number, CopyRecord>();
  let last: CopyRecord | undefined;
  return copies.flatMap((copy) => {
    const { number, n } = copy;
    const first = firsts.get(number);
    if (first !== undefined)
      return violated("E4 an event enters a queue once", `${name(number)} has two ids`, first.n, n);
    firsts.set(number, copy);
    // No listener has seen this event, and its publisher got no reply.
    if (!positions.has(number)) return [];
    const before = last;
    last = copy;
    if (before === undefined || positions.get(before.number)! < positions.get(number)!) return [];
    return violated("E4 events enter a queue in order", `${name(number)} follows event ${before.number}`, before.n, n);
  });
}

function checkFilters(
  { events }: TopicLog,
  changes: readonly SubscriptionRecord[],
  copies: readonly CopyRecord[],
  name: Name,
): Violation[] {
  return copies.flatMap(({ number, n }) => {
    const event = events.get(number);
    if (event === undefined || filtersDuring(event.call, changes).some((each) => matches(each, event.key))) return [];
    return violated(
      "a queue gets only the events that it has subscribed to",
      `${name(number)} is unwanted`,
      event.call.n,
      n,
    );
  });
}

function checkLoss(
  { placed }: TopicLog,
  changes: readonly SubscriptionRecord[],
  copies: readonly CopyRecord[],
  name: Name,
): Violation[] {
  const copied = new Set(copies.map(({ number }) => number));
  return placed.flatMap(({ number, key, call, proof }) => {
    if (copied.has(number) || !filtersDuring(call, changes).every((each) => matches(each, key))) return [];
    return violated("E4 a subscribed queue gets every matching event", `${name(number)} is missing`, call.n, proof);
  });
}

/** Every list of filters that may have been in force when the call took effect. No subscription has the empty one. */
function filtersDuring(call: EventsRecord, changes: readonly SubscriptionRecord[]): (readonly string[])[] {
  const endOf = ({ outcome, to_us }: EventsRecord | SubscriptionRecord) => (outcome === "unknown" ? Infinity : to_us);
  const settled = changes.findLast((change) => endOf(change) < call.from_us);
  const possible = changes.filter(
    (change) => change.from_us <= endOf(call) && (settled === undefined || endOf(change) >= settled.from_us),
  );
  return [...(settled === undefined ? [[]] : []), ...possible.map(({ filters }) => filters)];
}
