import Table from "cli-table3";
import type { Violation } from "./checks/violation.ts";
import { type Figures, figuresOf } from "./figures.ts";
import type { HistoryRecord } from "./history.ts";
import type { TortureReport } from "./torture.ts";

/** Per rule. */
const SHOWN_VIOLATIONS = 3;
const SHOWN_RECORDS = 6;

/** Formats a run's figures and violations as text. */
export function summaryOf({ records, violations, keptAt }: TortureReport): string {
  const figures = figuresOf(records, violations);
  return [
    operationTable(figures),
    `faults: ${inWords(figures.faults)}`,
    `node counters: ${inWords(figures.counters)}`,
    `elections: ${figures.elections}`,
    ...Object.entries(figures.unavailable).map(([load, gaps]) => {
      const longest = gap(gaps.longest_ms, gaps.longest_from_ms);
      const withMajority = gap(gaps.with_majority_ms, gaps.with_majority_from_ms);
      const what = {
        locks: "lock write",
        queues: "queue write",
        jobs: "job",
        cache: "cache write",
        sqs: "SQS request",
        pipelines: "change of an item",
        push: "push",
        drain: "drained message",
        "rate-limits": "decision of a rate limit",
        tags: "invalidation of a tag",
        topics: "publish to a topic",
        stores: "transaction",
        python: "publish of a client library",
      }[load];
      return `longest time without an acknowledged ${what}: ${longest}; while a majority was up and connected: ${withMajority}`;
    }),
    ...(Object.keys(figures.resumed_ms).length === 0 ? [] : [`ms until work resumed: ${inWords(figures.resumed_ms)}`]),
    ...(Object.keys(figures.http_jobs).length === 0 ? [] : [`jobs over HTTP: ${inWords(figures.http_jobs)}`]),
    ...(Object.keys(figures.bursts).length === 0 ? [] : [`bursts of jobs: ${inWords(figures.bursts)}`]),
    ...(Object.keys(figures.topics).length === 0 ? [] : [`topics: ${inWords(figures.topics)}`]),
    ...(Object.keys(figures.stores).length === 0 ? [] : [`stores: ${inWords(figures.stores)}`]),
    `${figures.requests} operations, ${figures.grants} grants, ${figures.deliveries} deliveries, ${figures.near_hits} near hits, ${figures.tagged_hits} tagged hits, ${figures.jobs} jobs, ${figures.pushes} pushes, ${figures.drains} drains, ${figures.rate_decisions} rate decisions, ${figures.items} items checked`,
    ...[...Map.groupBy(violations, ({ rule }) => rule)].map(([rule, broken]) => told(rule, broken, records)),
    ...(keptAt === undefined ? [] : [`history: ${keptAt}/history.jsonl`]),
    violations.length === 0 ? "no violation" : `${violations.length} violations`,
  ].join("\n");
}

function told(rule: string, broken: readonly Violation[], records: readonly HistoryRecord[]): string {
  const shown = broken.slice(0, SHOWN_VIOLATIONS).flatMap((found) => {
    const proof = records.filter(({ n }) => found.records.includes(n)).slice(0, SHOWN_RECORDS);
    return [`  ${found.what}`, ...proof.map((record) => `    ${JSON.stringify(record, withoutLists)}`)];
  });
  const more = broken.length - SHOWN_VIOLATIONS;
  return [`\nVIOLATION: ${rule}`, ...shown, ...(more > 0 ? [`  … and ${more} more of this rule`] : [])].join("\n");
}

/** A census and the bank's books may list thousands of items. */
function withoutLists(name: string, value: unknown): unknown {
  return ["places", "entries", "effects", "copies"].includes(name) ? undefined : value;
}

function operationTable({ operations }: Figures): string {
  const table = new Table({ head: ["operation", "ok", "definite errors", "unknown"], style: { head: [], border: [] } });
  for (const [operation, { ok, errors, unknown }] of Object.entries(operations)) {
    table.push([operation, ok, inWords(errors), inWords(unknown)]);
  }
  return table.toString();
}

/** For example `3 a, 1 b`. */
function inWords(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([word, count]) => `${count} ${word}`)
    .join(", ");
}

function gap(lengthMs: number, fromMs: number): string {
  const seconds = (ms: number) => (ms / 1_000).toFixed(1);
  return `${seconds(lengthMs)} s, starting at ${seconds(fromMs)} s`;
}
