/** Rules E1 to E4, as publishers, listeners and workers see them. */
import type { HistoryRecord } from "../../history.ts";
import { greatestBefore } from "../greatest-before.ts";
import type { Violation } from "../violation.ts";
import { checkListeners } from "./listeners.ts";
import { checkSubscriptions } from "./subscriptions.ts";
import { TopicLog, violated } from "./topic-log.ts";

export function checkTopics({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  return records
    .filter((record) => record.type === "topic")
    .map((settings) => new TopicLog(settings, records))
    .flatMap((log) => [
      ...checkPositions(log),
      ...checkOrder(log),
      ...checkOrigins(log, records),
      ...checkListeners(log),
      ...checkSubscriptions(log, records),
    ]);
}

/** Since each listener's positions rise, this also gives all listeners one order. */
function checkPositions({ topic, placed }: TopicLog): Violation[] {
  const repeated = [...Map.groupBy(placed, ({ number }) => number).values()].flatMap(([first, second]) => {
    if (second === undefined) return [];
    const what = `event ${second.number} of ${topic} is at ${first!.position} and at ${second.position}`;
    return violated("E1 an event exists once", what, first!.proof, second.proof);
  });
  const shared = placed.flatMap((event, at) => {
    const before = placed[at - 1];
    if (before?.position !== event.position) return [];
    const what = `position ${event.position} of ${topic} has the events ${before.number} and ${event.number}`;
    return violated("E1 a position has one event", what, before.proof, event.proof);
  });
  return [...repeated, ...shared];
}

/** A confirmed event precedes those of every later call. Within one client, that holds for overlapping calls too. */
function checkOrder({ topic, placed }: TopicLog): Violation[] {
  const confirmed = placed.filter(({ call }) => call.outcome === "ok");
  const newestBefore = greatestBefore(
    confirmed,
    ({ call }) => call.to_us,
    ({ position }) => position,
  );
  const lastOfClient = new Map<string, (typeof placed)[number]>();
  return placed.flatMap((event) => {
    const { client, from_us, outcome } = event.call;
    const newest = newestBefore(from_us);
    const own = lastOfClient.get(client);
    lastOfClient.set(client, event);
    const overtaken = newest !== undefined && newest.position > event.position ? newest : undefined;
    const other = overtaken ?? (outcome === "ok" && own !== undefined && own.number > event.number ? own : undefined);
    if (other === undefined) return [];
    const what = `the events ${event.number} and ${other.number} of ${topic} have changed places`;
    return violated("E1 events keep the order of their publishes", what, event.proof, other.proof);
  });
}

function checkOrigins({ topic, events, steps }: TopicLog, records: readonly HistoryRecord[]): Violation[] {
  const copies = records.flatMap((record) => (record.type === "copy" && record.topic === topic ? record : []));
  // A truncated history lacks the calls that were still open.
  const isWhole = records.at(-1)?.type === "end";
  return [...steps.filter(({ event }) => event === "heard"), ...copies].flatMap((seen) => {
    const event = events.get(seen.number ?? 0);
    const name = `event ${seen.number} of ${topic}`;
    if (event?.call.outcome === "error") {
      return violated("a refused publish is seen nowhere", `${name} was refused`, event.call.n, seen.n);
    }
    const isAltered = event === undefined ? isWhole : seen.type === "listener" && seen.key !== event.key;
    return isAltered ? violated("an event is as it was published", `no call has published this ${name}`, seen.n) : [];
  });
}
