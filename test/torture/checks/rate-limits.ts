/** The promises of docs/guides/rate-limits.md (rule C9). */
import type { EpochRecord, HistoryRecord, RateRecord } from "../history.ts";
import { clockSteps, MAX_STEP_US, overlaps, type Span, widened } from "./spans.ts";
import type { Violation } from "./violation.ts";

/** A node with a lease is at most this far behind the newest epoch, or the leader excludes it. */
const EPOCH_LAG_US = 5e6;
/** A node that is cut off decides until its lease ends. */
const LEASE_US = 1.25e6;
/** Each take is compared with this many earlier ones, which keeps the check linear. */
const LOOK_BACK = 200;
/** Absorbs the rounding of costs. */
const EPSILON = 1e-3;

/** What the faults of a run allow. */
interface Allowances {
  /** How often a key may have lost its count within the span. */
  losses(span: Span): number;
  /** The least and the most time that a node's clock may have counted within the span. */
  leastUs(span: Span): number;
  mostUs(span: Span): number;
}

export function checkRateLimits({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  const calls = records.filter((record) => record.type === "rate");
  const counts = Map.groupBy(calls, ({ name, key, limit, window_ms }) => JSON.stringify([name, key, limit, window_ms]));
  const allowances = allowancesOf(records);
  return [
    ...[...counts.values()].flatMap((own) => [...checkExcess(own, allowances), ...checkCauses(own, allowances)]),
    ...calls.flatMap(checkFigures),
    ...checkMajority(calls, records),
  ];
}

/** Within any span, a key gets its limit once, once more for each reset and each lost count, and what it regains. */
function checkExcess(own: readonly RateRecord[], allowances: Allowances): Violation[] {
  const resets = own.filter(({ cost }) => cost === undefined);
  const allowed = own.filter(({ allowed: isAllowed, cost }) => isAllowed === true && cost !== 0);
  for (const [at, last] of allowed.entries()) {
    let sum = 0;
    let { from_us } = last;
    for (const first of allowed.slice(Math.max(0, at - LOOK_BACK), at + 1).toReversed()) {
      sum += first.cost!;
      from_us = Math.min(from_us, first.from_us);
      if (sum <= last.limit) continue;
      const span = { from_us, to_us: last.to_us };
      const refills = allowances.losses(span) + resets.filter((reset) => overlaps(effectOf(reset), span)).length;
      const most = last.limit * (1 + refills) + regained(last, allowances.mostUs(span));
      if (sum <= most + EPSILON) continue;
      const what = `got ${sum}, where ${most.toFixed(1)} were allowed with ${refills} resets or lost counts`;
      return [violation("a rate limit allows no more than it promises", what, last, first)];
    }
  }
  return [];
}

/** A decision shows no more use than the takes since the last confirmed reset can explain. No fault excuses more. */
function checkCauses(own: readonly RateRecord[], allowances: Allowances): Violation[] {
  const counted = own.filter(({ cost = 0, allowed }) => cost > 0 && allowed !== false);
  const resets = own.filter(({ cost, outcome }) => cost === undefined && outcome === "ok");
  return own.flatMap((decision) => {
    const { allowed, remaining, reset_ms = 0, cost = 0 } = decision;
    if (allowed === undefined) return [];
    // `resetMs` is rounded up. A refusal shows that at least a little is in use.
    const shown = Math.max(regained(decision, (reset_ms - 1) * 1_000) - EPSILON, allowed ? 0 : Number.MIN_VALUE);
    const explains = (takes: readonly RateRecord[]) => mostUsed(takes, decision, allowances) >= shown;
    const earlier = counted.filter(({ from_us }) => from_us <= decision.to_us);
    const reset = resets.findLast(({ to_us }) => to_us < decision.from_us);
    if (explains(earlier.filter((take) => effectOf(take).to_us >= (reset?.from_us ?? 0)))) return [];
    const what = `${allowed ? "was allowed" : "was refused"} a cost of ${cost}, with ${remaining} remaining`;
    return reset !== undefined && explains(earlier)
      ? violation("a confirmed reset stays", what, decision, reset)
      : violation("a rate limit counts only what was taken", what, decision, ...earlier.slice(-3));
  });
}

/** The most that can be in use at the decision. That is so if each take was counted as late as possible. */
function mostUsed(takes: readonly RateRecord[], decision: RateRecord, allowances: Allowances): number {
  const latest = takes.map((take) => ({ cost: take.cost!, atUs: Math.min(effectOf(take).to_us, decision.from_us) }));
  let sum = 0;
  let most = 0;
  for (const { cost, atUs } of latest.toSorted((a, b) => b.atUs - a.atUs)) {
    sum += cost;
    most = Math.max(most, sum - regained(decision, allowances.leastUs({ from_us: atUs, to_us: decision.from_us })));
  }
  return most;
}

/** The four figures of a decision describe one count. */
function checkFigures(decision: RateRecord): Violation[] {
  const { allowed, remaining = 0, retry_after_ms = 0, reset_ms = 0, limit, window_ms, cost = 0 } = decision;
  if (allowed === undefined) return [];
  const costMs = window_ms / limit;
  const waitMs = allowed ? 0 : reset_ms - (limit - Math.max(cost, 1)) * costMs;
  const freeMs = window_ms - reset_ms;
  const fits =
    allowed === (retry_after_ms === 0) &&
    Math.abs(retry_after_ms - waitMs) <= 1 &&
    remaining >= 0 &&
    remaining * costMs <= freeMs + 1 &&
    (remaining + 1) * costMs >= freeMs - 1 &&
    (!allowed || reset_ms >= cost * costMs - 1);
  return fits ? [] : [violation("the figures of a decision agree", "got figures that contradict each other", decision)];
}

/** Only a partition into single nodes is sure to leave no majority. */
function checkMajority(calls: readonly RateRecord[], records: readonly HistoryRecord[]): Violation[] {
  const faults = records.filter((record) => record.type === "fault");
  return faults.flatMap((fault) => {
    const { nodes, without = nodes } = fault;
    if (fault.fault !== "partition" || nodes.length < 2 || without.length < nodes.length - 1) return [];
    // A node that joins meanwhile is not cut off, and a clock that is stepped back stretches a lease.
    const changes = [...faults.filter(({ members }) => members !== undefined), ...clockSteps(records)];
    if (changes.some((change) => overlaps(change, widened(fault, LEASE_US)))) return [];
    const late = calls.find(
      ({ outcome, from_us, to_us }) => outcome === "ok" && from_us > fault.from_us + LEASE_US && to_us < fault.to_us,
    );
    if (late === undefined) return [];
    return violation("no rate limit decides without a majority", "was served while all nodes were apart", late, fault);
  });
}

function allowancesOf(records: readonly HistoryRecord[]): Allowances {
  const [run] = records;
  const drift = (run?.type === "run" ? run.max_drift : undefined) ?? 0;
  const steps = clockSteps(records);
  const steppedUs = (span: Span): number => steps.filter((step) => overlaps(step, span)).length * MAX_STEP_US;
  const epochs = records.filter((record) => record.type === "epoch");
  // The checks ask for the same moments many times.
  const before = remembered((atUs) => epochs.findLast(({ to_us }) => to_us < atUs - EPOCH_LAG_US));
  const after = remembered((atUs) => epochs.find(({ from_us }) => from_us > atUs + EPOCH_LAG_US));
  return {
    losses: ({ from_us, to_us }) => (after(to_us) ?? Infinity) - (before(from_us) ?? -Infinity),
    leastUs: (span) => Math.max(0, (span.to_us - span.from_us) * (1 - drift) - steppedUs(span)),
    mostUs: (span) => (span.to_us - span.from_us) * (1 + drift) + steppedUs(span),
  };
}

function remembered(find: (atUs: number) => EpochRecord | undefined): (atUs: number) => number | undefined {
  const known = new Map<number, number | undefined>();
  return (atUs) => (known.has(atUs) ? known : known.set(atUs, find(atUs)?.epoch)).get(atUs);
}

/** When the call may have taken effect. */
function effectOf({ from_us, to_us, outcome }: RateRecord): Span {
  return { from_us, to_us: outcome === "ok" ? to_us : Infinity };
}

function regained({ limit, window_ms }: RateRecord, us: number): number {
  return (us / 1_000 / window_ms) * limit;
}

function violation(rule: string, what: string, call: RateRecord, ...others: readonly { n: number }[]): Violation {
  return { rule, what: `${call.key} of ${call.name} ${what}`, records: [call, ...others].map(({ n }) => n) };
}
