import { longestGap, longestGapWithMajority } from "./availability.ts";
import { type BurstRecord, type HistoryRecord, NEAR, type OperationRecord } from "./history.ts";
import { isEven } from "./checks/bursts.ts";
import { resumptionsOf } from "./checks/progress.ts";
import type { Violation } from "./checks/violation.ts";
import { type Load, loads } from "./workload/kinds.ts";
import { receiptsOf } from "./workload/messages/consumers.ts";

type Counts = Readonly<Record<string, number>>;

const BURST_WORDS: Partial<Record<BurstRecord["event"], string>> = {
  started: "starts",
  share: "shares",
  returned: "returned jobs",
  extended: "tokens used elsewhere",
};

const LISTENER_WORDS = { opened: ["listeners"], heard: ["heard events"], gap: ["gaps"], closed: [] };

interface Unavailable {
  readonly longest_ms: number;
  readonly longest_from_ms: number;
  /** The longest gap while a majority was up and connected. */
  readonly with_majority_ms: number;
  readonly with_majority_from_ms: number;
}

/** The content of `summary.json`. */
export interface Figures {
  readonly seed: number | undefined;
  readonly nodes: number | undefined;
  readonly lasted_ms: number;
  readonly faults: Counts;
  readonly operations: Readonly<
    Record<string, { readonly ok: number; readonly errors: Counts; readonly unknown: Counts }>
  >;
  readonly requests: number;
  /** Grants of locks and permits. */
  readonly grants: number;
  readonly deliveries: number;
  readonly jobs: number;
  /** The confirmed adds of the HTTP producers, and the replies to the HTTP workers' tokens. */
  readonly http_jobs: Counts;
  /** What the Workers of the bursts did. A share is a claim of several jobs. */
  readonly bursts: Counts;
  /** The publishes to topics by outcome, and what listeners and subscribed queues got. */
  readonly topics: Counts;
  /** The bank's confirmed transactions, its atomic reads, the faults of its real workers, and the calls on single keys. */
  readonly stores: Counts;
  readonly pushes: number;
  /** Calls of `drain`. */
  readonly drains: number;
  readonly rate_decisions: number;
  /** Reads that a cache namespace has answered without a load. */
  readonly tagged_hits: number;
  /** The confirmed items of the pipelines. */
  readonly items: number;
  /** Reads that a near cache has answered. */
  readonly near_hits: number;
  /** Terms with a leader, after the first. */
  readonly elections: number;
  /** The longest time without an acknowledged write, by load. */
  readonly unavailable: Readonly<Partial<Record<Load, Unavailable>>>;
  /** The time from the end of the faults until a whole round of work was done, by load. */
  readonly resumed_ms: Counts;
  /** Configuration changes, snapshots, installs and repairs by metric name, summed over all processes. */
  readonly counters: Counts;
  readonly violations: Counts;
}

export function figuresOf(records: readonly HistoryRecord[], violations: readonly Violation[]): Figures {
  const [run] = records;
  const end = records.at(-1);
  const operations = records.filter((record) => record.type === "operation");
  const used = loads.filter((load) => run?.type !== "run" || (run.load ?? ["locks"]).includes(load));
  const counters = records.findLast((record) => record.type === "counters");
  return {
    seed: run?.type === "run" ? run.seed : undefined,
    nodes: run?.type === "run" ? run.nodes.length : undefined,
    lasted_ms: end?.type === "end" ? toMs(end.at_us) : 0,
    faults: counted(records.flatMap((record) => (record.type === "fault" ? [record.fault] : []))),
    operations: byOperation(operations),
    requests: operations.length,
    grants: operations.filter(({ operation, outcome }) => operation.includes(".acquire") && outcome === "ok").length,
    deliveries: operations.reduce((sum, operation) => sum + receiptsOf(operation).length, 0),
    jobs: records.filter((record) => record.type === "job" && record.event === "kept").length,
    http_jobs: httpJobCounts(records),
    bursts: burstCounts(records),
    topics: counted(records.flatMap(topicWords)),
    stores: counted(records.flatMap(storeWords)),
    pushes: records.filter((record) => record.type === "push" && record.event === "request").length,
    drains: records.filter((record) => record.type === "drain").length,
    rate_decisions: records.filter((record) => record.type === "rate" && record.allowed !== undefined).length,
    tagged_hits: records.filter((record) => record.type === "tag" && record.event === "hit").length,
    items: operations
      .filter(({ operation, outcome }) => operation === "items.put" && outcome === "ok")
      .flatMap(({ input }) => input["items"]).length,
    near_hits: operations.filter(({ node }) => node === NEAR).length,
    elections: elections(records),
    unavailable: Object.fromEntries(used.map((load) => [load, unavailable(records, load)])),
    resumed_ms: Object.fromEntries(
      resumptionsOf(records).flatMap(({ load, afterUs }) => (afterUs === undefined ? [] : [[load, toMs(afterUs)]])),
    ),
    counters: counters?.totals ?? {},
    violations: counted(violations.map(({ rule }) => rule)),
  };
}

function httpJobCounts(records: readonly HistoryRecord[]): Counts {
  const adds = new Set<string>();
  return counted(
    records.flatMap((record) => {
      if (record.type !== "job") return [];
      if (record.action !== undefined) return `${record.action} ${record.event}`;
      if (record.event !== "added" || record.add === undefined) return [];
      const isRepeated = adds.has(record.add);
      adds.add(record.add);
      return isRepeated ? "repeated adds" : "adds";
    }),
  );
}

function burstCounts(records: readonly HistoryRecord[]): Counts {
  return counted(
    records.flatMap((record) => {
      if (record.type !== "burst" || record.is_refused === true) return [];
      if (record.event === "split") return isEven(record) ? "even splits" : "uneven splits";
      return BURST_WORDS[record.event] ?? [];
    }),
  );
}

function topicWords(record: HistoryRecord): string[] {
  if (record.type === "copy") return ["copies"];
  if (record.type === "subscription") return ["changes of subscriptions"];
  if (record.type === "listener") return LISTENER_WORDS[record.event];
  if (record.type !== "events") return [];
  if (record.code === "limit") return ["publishes to a full topic"];
  return [{ ok: "confirmed publishes", error: "refused publishes", unknown: "uncertain publishes" }[record.outcome]];
}

function storeWords(record: HistoryRecord): string[] {
  if (record.type === "commit") return [`${record.kind}s`];
  if (record.type === "total") return record.listener === undefined ? ["atomic reads"] : [];
  if (record.type === "teller-fault") return [`${record.fault}s of workers`];
  if (record.type !== "key") return [];
  return [record.output === undefined ? "uncertain calls on keys" : "calls on keys"];
}

function unavailable(records: readonly HistoryRecord[], load: Load): Unavailable {
  const gap = longestGap(records, load);
  const withMajority = longestGapWithMajority(records, load);
  return {
    longest_ms: toMs(gap.lengthUs),
    longest_from_ms: toMs(gap.fromUs),
    with_majority_ms: toMs(withMajority.lengthUs),
    with_majority_from_ms: toMs(withMajority.fromUs),
  };
}

function byOperation(operations: readonly OperationRecord[]): Figures["operations"] {
  const groups = Map.groupBy(operations, ({ operation }) => operation);
  const rows = [...groups].map(([operation, records]) => {
    const codes = (outcome: OperationRecord["outcome"]) =>
      counted(records.flatMap((record) => (record.outcome === outcome ? [record.code ?? ""] : [])));
    const ok = records.filter(({ outcome }) => outcome === "ok").length;
    return [operation, { ok, errors: codes("error"), unknown: codes("unknown") }] as const;
  });
  return Object.fromEntries(rows);
}

/** Counts the words, most frequent first. */
function counted(words: readonly string[]): Counts {
  const groups = [...Map.groupBy(words, (word) => word)].map(([word, same]) => [word, same.length] as const);
  return Object.fromEntries(groups.toSorted(([, a], [, b]) => b - a));
}

function elections(records: readonly HistoryRecord[]): number {
  const terms = records.flatMap((record) => (record.type === "view" && record.role === "leader" ? [record.term] : []));
  return Math.max(0, new Set(terms).size - 1);
}

function toMs(us: number): number {
  return Math.round(us / 1_000);
}
