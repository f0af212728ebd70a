import type { FaultRecord, HistoryRecord, OperationName, OperationRecord } from "./history.ts";
import type { Load } from "./workload/kinds.ts";

/**
 * A period without an acknowledged write. Measured separately for the locks, each queue and each cache key, since they
 * have different leaders or homes.
 */
export interface Gap {
  readonly lengthUs: number;
  readonly fromUs: number;
}

const reading = /inspect|list|stats|dead|read|invalidate|take/;
const UNNAMED = "";
const NONE: Gap = { lengthUs: 0, fromUs: 0 };

export function longestGap(records: readonly HistoryRecord[], load: Load): Gap {
  return longest(gapsOf(records, load));
}

/** The longest gap while a majority of the members was up and connected. */
export function longestGapWithMajority(records: readonly HistoryRecord[], load: Load): Gap {
  const gaps = gapsOf(records, load);
  const parts: Gap[] = [];
  for (const { fromUs, toUs } of stretchesWithMajority(records)) {
    for (const gap of gaps) {
      const startUs = Math.max(fromUs, gap.fromUs);
      const lengthUs = Math.min(toUs, gap.fromUs + gap.lengthUs) - startUs;
      if (lengthUs > 0) parts.push({ lengthUs, fromUs: startUs });
    }
  }
  return longest(parts);
}

function gapsOf(records: readonly HistoryRecord[], load: Load): Gap[] {
  if (load === "jobs") {
    const adds = records.flatMap((record) => (record.type === "job" && record.event === "added" ? [record] : []));
    return [...Map.groupBy(adds, ({ queue }) => queue).values()].flatMap(between);
  }
  if (load === "python") {
    const calls = records.filter((record) => record.type === "library");
    const publishes = calls.filter(({ event }) => event === "published");
    return [...Map.groupBy(publishes, ({ client }) => client).values()].flatMap(between);
  }
  if (load === "tags") {
    return between(
      records.flatMap((record) => (record.type === "tag" && record.event === "invalidated" ? [record] : [])),
    );
  }
  if (load === "drain") {
    return between(
      records.flatMap((record) => (record.type === "drained" && record.event === "completed" ? [record] : [])),
    );
  }
  if (load === "rate-limits") {
    return between(records.flatMap((record) => (record.type === "rate" && record.outcome === "ok" ? [record] : [])));
  }
  if (load === "topics") {
    const publishes = records.filter((record) => record.type === "events");
    // A full topic refuses publishes, and that refusal has passed through its shard's log too.
    const answered = publishes.filter(({ outcome, code }) => outcome === "ok" || code === "limit");
    return [...Map.groupBy(answered, ({ topic }) => topic).values()].flatMap(between);
  }
  if (load === "stores") return between(records.filter((record) => record.type === "commit"));
  if (load === "push") {
    const requests = records.flatMap((record) =>
      record.type === "push" && record.event === "request" ? [record] : [],
    );
    return [...Map.groupBy(requests, ({ queue }) => queue).values()].flatMap(between);
  }
  const changes = records.flatMap((record) => {
    const isChange = record.type === "operation" && record.outcome === "ok" && !reading.test(record.operation);
    return isChange && loadOf(record.operation) === load ? [record] : [];
  });
  return [...Map.groupBy(changes, subjectOf)].flatMap(([subject, ofOne]) =>
    subject === UNNAMED ? [] : between(ofOne),
  );
}

function loadOf(operation: OperationName): Load {
  if (operation.startsWith("cache.")) return "cache";
  if (operation.startsWith("sqs.")) return "sqs";
  if (operation.startsWith("items.")) return "pipelines";
  return operation.startsWith("queues.") ? "queues" : "locks";
}

/** The unit that has one leader or home. Receipts are opaque, so a settlement's queue is unknown. */
function subjectOf({ operation, input }: OperationRecord): unknown {
  const load = loadOf(operation);
  // A client writes its own keys only now and then, so their gaps say nothing about the cluster.
  if (load === "cache") return String(input["key"]).startsWith("own-") ? UNNAMED : input["key"];
  if (load === "pipelines") return input["place"];
  return load === "locks" ? "locks" : (input["queue"] ?? UNNAMED);
}

function between(changes: readonly { readonly to_us: number }[]): Gap[] {
  const times = changes.map((change) => change.to_us).toSorted((a, b) => a - b);
  return times.slice(1).map((time, i) => ({ lengthUs: time - (times[i] ?? time), fromUs: times[i] ?? time }));
}

function longest(gaps: readonly Gap[]): Gap {
  return gaps.reduce((longer, gap) => (gap.lengthUs > longer.lengthUs ? gap : longer), NONE);
}

function stretchesWithMajority(records: readonly HistoryRecord[]): { fromUs: number; toUs: number }[] {
  const [run] = records;
  const end = records.at(-1);
  if (run?.type !== "run" || end?.type !== "end") return [];
  const faults = records.filter((record) => record.type === "fault");
  const moments = new Set([0, end.at_us, ...faults.flatMap(({ from_us, to_us }) => [from_us, to_us])]);
  const times = [...moments].toSorted((a, b) => a - b);
  const stretches: { fromUs: number; toUs: number }[] = [];
  for (const [i, fromUs] of times.slice(0, -1).entries()) {
    const toUs = times[i + 1] ?? fromUs;
    if (!hasMajority(membersAt(fromUs, run.nodes, faults), during(fromUs, toUs, faults))) continue;
    const before = stretches.at(-1);
    if (before?.toUs === fromUs) before.toUs = toUs;
    else stretches.push({ fromUs, toUs });
  }
  return stretches;
}

function during(fromUs: number, toUs: number, faults: readonly FaultRecord[]): FaultRecord[] {
  return faults.filter(({ from_us, to_us }) => from_us < toUs && to_us > fromUs);
}

/** The members after the last change that ended by `atUs`. */
function membersAt(atUs: number, first: readonly string[], faults: readonly FaultRecord[]): readonly string[] {
  const changes = faults.filter(({ members, to_us }) => members !== undefined && to_us <= atUs);
  return changes.toSorted((a, b) => b.to_us - a.to_us)[0]?.members ?? first;
}

function hasMajority(members: readonly string[], faults: readonly FaultRecord[]): boolean {
  const without = new Set(faults.flatMap((fault) => fault.without ?? fault.nodes));
  // A rolling fault takes out one node at any time.
  const inTurn = faults.filter(({ in_turn: turns }) => turns === true).length;
  return members.filter((id) => !without.has(id)).length - inTurn > members.length / 2;
}
