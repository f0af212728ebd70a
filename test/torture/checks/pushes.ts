/** Rule U8, as the endpoint sees it. */
import type { HistoryRecord, PushRecord } from "../history.ts";
import type { Check, Violation } from "./violation.ts";

/**
 * The node's time limit began before the endpoint saw the request, and the node's clock may run fast or step. So a request
 * counts only if it ended within this share of the limit, and overlaps no step of a clock.
 */
const SURE_SHARE = 0.75;

export const checkPushLoss: Check = ({ records }) => {
  if (records.at(-1)?.type !== "end") return [];
  return queuesOf(records).flatMap((own) => {
    const handled = new Set(own.filter(isSuccess).map(({ number }) => number));
    const lost = own.filter(({ event, number }) => event === "published" && !handled.has(number));
    return lost.map((record) => violation("a confirmed message is pushed until it is handled", "is missing", [record]));
  });
};

export const checkPushConcurrency: Check = ({ records }) =>
  queuesOf(records).flatMap((own) => {
    let open: PushRecord[] = [];
    return timelyRequests(own, records).flatMap((request) => {
      open = [request, ...open.filter(({ to_us }) => to_us > request.from_us)];
      return open.length > (request.concurrency ?? 0)
        ? violation("a push keeps its concurrency", "is one too many", open)
        : [];
    });
  });

/** A group has one request at a time, and a confirmed message is sent only after the earlier confirmed ones were handled. */
export const checkPushGroups: Check = ({ records }) =>
  queuesOf(records)
    .flatMap((own) => [...Map.groupBy(own, ({ group }) => group)])
    .flatMap(([group, own]) => {
      if (group === undefined) return [];
      const rule = "a push keeps the order of a group";
      const timely = timelyRequests(own, records);
      const overlaps = timely.flatMap((request, at) => {
        const before = timely[at - 1];
        return before && before.to_us > request.from_us ? violation(rule, "overlaps another", [request, before]) : [];
      });
      const confirmed = own.filter(({ event }) => event === "published");
      const byNumber = Map.groupBy(own, ({ number }) => number);
      const requestsOf = ({ number }: PushRecord) =>
        byNumber.get(number)?.filter(({ event }) => event === "request") ?? [];
      const early = confirmed.slice(1).flatMap((later, at) => {
        const earlier = confirmed[at]!;
        const handledUs = Math.min(
          ...requestsOf(earlier)
            .filter(isSuccess)
            .map(({ to_us }) => to_us),
        );
        const first = requestsOf(later).find(({ from_us }) => from_us < handledUs);
        return first === undefined ? [] : violation(rule, `overtakes ${earlier.number}`, [first, earlier]);
      });
      return [...overlaps, ...early];
    });

function queuesOf(records: readonly HistoryRecord[]): PushRecord[][] {
  return [
    ...Map.groupBy(
      records.filter((record) => record.type === "push"),
      ({ queue }) => queue,
    ).values(),
  ];
}

function isSuccess({ status }: PushRecord): boolean {
  return status === 204;
}

/** In the order of their arrival. */
function timelyRequests(own: readonly PushRecord[], records: readonly HistoryRecord[]): PushRecord[] {
  const steps = records.filter((record) => record.type === "fault").filter(({ fault }) => fault === "clock-step");
  return own
    .filter(({ from_us, to_us, timeout_us = 0 }) => to_us - from_us < SURE_SHARE * timeout_us)
    .filter(({ from_us, to_us }) => !steps.some((step) => step.from_us < to_us && from_us < step.to_us))
    .sort((a, b) => a.from_us - b.from_us);
}

function violation(rule: string, what: string, proof: readonly PushRecord[]): Violation {
  return { rule, what: `message ${proof[0]?.number} of ${proof[0]?.queue} ${what}`, records: proof.map(({ n }) => n) };
}
