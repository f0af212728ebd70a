import type { Fields, HistoryRecord, OperationRecord } from "./history.ts";

/** The server's default. */
const DEFAULT_TTL_SECONDS = 30;
const takesLease = /\.acquire/;

/**
 * Shortens each `ttl` in the history to what the run's clock faults still guarantee. The leader's clock may run fast by
 * the documented bound (rule T2), and each step of it counts for at most two heartbeat intervals (rule T1).
 */
export function asClocksAllow(records: readonly HistoryRecord[]): readonly HistoryRecord[] {
  const shortest = shortestLeases(records);
  if (shortest === undefined) return records;
  return records.map((record) => (record.type === "operation" ? withTtl(record, shortest) : record));
}

function withTtl(record: OperationRecord, shortest: (seconds: number) => number): OperationRecord {
  const { input, operation } = record;
  if (operation.startsWith("queues.") || operation.startsWith("sqs.")) return withTimes(record, shortest);
  const asked = input["ttl"];
  if (typeof asked === "number") return { ...record, input: { ...input, ttl: shortest(asked) } };
  const isDefault = takesLease.test(operation) && input["session"] === undefined;
  return isDefault ? { ...record, input: { ...input, ttl: shortest(DEFAULT_TTL_SECONDS) } as Fields } : record;
}

/** Shortens a queue operation's visibility timeouts and delays. */
function withTimes(record: OperationRecord, shortest: (seconds: number) => number): OperationRecord {
  const shorten = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(shorten);
    if (typeof value !== "object" || value === null) return value;
    const fields = Object.entries(value).map(([name, field]) => {
      if (typeof field !== "number") return [name, name === "messages" ? shorten(field) : field];
      if (name === "delay" || name === "visibility") return [name, shortest(field)];
      return [name, name === "visibility_ms" ? Math.floor(shortest(field / 1_000) * 1_000) : field];
    });
    return Object.fromEntries(fields);
  };
  const { input, output } = record;
  return {
    ...record,
    input: shorten(input) as Fields,
    ...(output !== undefined && { output: shorten(output) as Fields }),
  };
}

/** Maps a TTL to its guaranteed length, in seconds. Undefined if the run has no clock faults. */
export function shortestLeases(records: readonly HistoryRecord[]): ((seconds: number) => number) | undefined {
  const [run] = records;
  const drift = (run?.type === "run" ? run.max_drift : undefined) ?? 0;
  const steps = records.flatMap((record) => {
    return record.type === "fault" && record.shortens_us !== undefined ? [record] : [];
  });
  if (drift === 0 && steps.length === 0) return undefined;
  const starts = steps.map(({ from_us }) => from_us).toSorted((a, b) => a - b);
  const ends = steps.map(({ to_us }) => to_us).toSorted((a, b) => a - b);
  const stepUs = Math.max(0, ...steps.map(({ shortens_us = 0 }) => shortens_us));
  return (seconds) => {
    const leaseUs = seconds * 1e6;
    return Math.max(0, leaseUs / (1 + drift) - mostWithin(leaseUs, starts, ends) * stepUs) / 1e6;
  };
}

/** The most clock steps that an interval of this length can contain. Each step lies between its start and its end. */
function mostWithin(lengthUs: number, starts: readonly number[], ends: readonly number[]): number {
  let most = 0;
  let first = 0;
  for (let last = 0; last < starts.length; last++) {
    while ((starts[last] ?? 0) - (ends[first] ?? 0) > lengthUs) first++;
    most = Math.max(most, last - first + 1);
  }
  return most;
}
