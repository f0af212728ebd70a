/** How Workers claim, start and return jobs (rule J7). */
import type { BurstRecord } from "../history.ts";
import { overlaps } from "./spans.ts";
import type { Check, Violation } from "./violation.ts";

type Records = readonly BurstRecord[];

const ORDER = "a Worker starts jobs in the queue's order";
const CLAIM = "a job starts after its claim is committed";
const TOKEN = "a job's token holds its lock";
const SLOT = "no job waits in a Worker without a slot";
const ATTEMPT = "a returned job spends no attempt";
const STALL = "a returned job spends no stall";
const RATE = "a returned job spends no rate";
const SPLIT = "idle Workers split a burst evenly";

export const checkBursts: Check = ({ records }) => {
  const isSimulated = records.some((record) => record.type === "run" && record.network === "virtual");
  const bursts = records.filter((record) => record.type === "burst");
  return groupedBy(bursts, "queue").flatMap((queue) => [
    ...checkOrder(queue),
    ...groupedBy(queue, "worker").flatMap(checkSlots),
    ...groupedBy(queue, "job").flatMap((job) => [...checkClaims(job), ...checkAttempts(job), ...checkStalls(job)]),
    ...checkRate(queue),
    ...checkShares(queue),
    // On a busy machine a worker can be late by any time, and the others then rightly take its share.
    ...(isSimulated ? checkSplits(queue) : []),
  ]);
};

/** Leaves out a job that has stalled, has failed or was returned by another Worker, because later jobs may pass it meanwhile. */
function checkOrder(queue: Records): Violation[] {
  const returns = Map.groupBy(only(queue, "returning"), ({ job }) => job);
  const inLine = only(queue, "started").filter(
    ({ job, worker, stalls, attempts }) =>
      stalls === 0 && attempts === 0 && (returns.get(job) ?? []).every((each) => each.worker === worker),
  );
  return groupedBy(inLine, "worker").flatMap((starts) =>
    starts.flatMap((start, at) => {
      const before = starts[at - 1];
      if (before === undefined || before.job! < start.job!) return [];
      return [found(ORDER, `${start.worker} starts job ${start.job} after job ${before.job}`, before, start)];
    }),
  );
}

/** When a Worker has nothing more to send, each job that it has claimed was fetched for a slot or sent back. */
function checkSlots(worker: Records): Violation[] {
  const waiting = new Map<number | undefined, BurstRecord>();
  const violations: Violation[] = [];
  for (const record of worker) {
    const { event, job } = record;
    if (event === "claimed") waiting.set(job, record);
    if (event === "fetched" || event === "returning") waiting.delete(job);
    if (event === "quiet" && waiting.size > 0) {
      violations.push(found(SLOT, `${record.worker} keeps ${waiting.size} jobs`, ...waiting.values(), record));
    }
    // After a failed request, a link may drop the commands behind it.
    if (event === "quiet" || event === "failed") waiting.clear();
  }
  return violations;
}

/** Each start uses up a confirmed claim of its Worker. That claim's token works while its lock is certain to last. */
function checkClaims(job: Records): Violation[] {
  return groupedBy(job, "worker").flatMap((own) =>
    own.flatMap((record, at) => {
      const before = own.slice(0, at);
      const claims = only(before, "claimed");
      const used = only(before, "started").length + only(before, "returned").length;
      if (record.event === "started" && claims.length <= used) {
        return [found(CLAIM, `${record.worker} starts job ${record.job} without a claim`, ...before, record)];
      }
      // After a stall, the refused token may be that of an earlier claim.
      const claim = claims.findLast(({ starts }) => starts === claims[0]?.starts);
      if (record.is_refused !== true || claim === undefined || record.to_us > claim.from_us + certainUs(claim))
        return [];
      return [found(TOKEN, `job ${record.job} cannot be ${record.event} with its token`, claim, record)];
    }),
  );
}

/** In the end, each start that a job counts has ended as a stall or an attempt, and each attempt has run. */
function checkAttempts(job: Records): Violation[] {
  const runs = only(job, "started").length;
  return only(job, "kept").flatMap((kept) => {
    const { starts = 0, attempts = 0, stalls = 0 } = kept;
    if (starts === attempts + stalls && attempts <= runs) return [];
    const what = `job ${kept.job} counts ${starts} starts, ${attempts} attempts and ${stalls} stalls after ${runs} runs`;
    return [found(ATTEMPT, what, ...only(job, "returned"), kept)];
  });
}

/** A stall after a confirmed return needs another claim, which a killed Worker may not record, and the end of its lock. */
function checkStalls(job: Records): Violation[] {
  const claims = only(job, "claimed");
  return only(job, "returned").flatMap((returned) => {
    const claim = claims.findLast(({ worker, n }) => worker === returned.worker && n < returned.n);
    if (returned.is_refused === true || claim === undefined) return [];
    const untilUs = returned.from_us + certainUs(claim);
    const next = claims.find(({ stalls, to_us }) => stalls! > claim.stalls! && to_us <= untilUs);
    return next === undefined ? [] : [found(STALL, `job ${next.job} has stalled`, claim, returned, next)];
  });
}

/** A window that lasts for the whole run counts exactly the attempts and the stalls. */
function checkRate(queue: Records): Violation[] {
  const spent = only(queue, "kept").reduce((sum, { attempts = 0, stalls = 0 }) => sum + attempts + stalls, 0);
  return only(queue, "counted")
    .filter(({ count }) => count !== spent)
    .map((window) => found(RATE, `the rate limit counts ${window.count} starts instead of ${spent}`, window));
}

/** However late the other Workers are, one claim takes no more than its part of a burst. */
function checkShares(queue: Records): Violation[] {
  return only(queue, "split").flatMap((burst) =>
    only(queue, "share")
      .filter((share) => overlaps(share, burst) && share.count! > Math.ceil(evenPart(burst)))
      .map((share) => found(SPLIT, `${share.worker} claims ${share.count} of ${burst.count} jobs`, share, burst)),
  );
}

/** In most bursts, each Worker is within one job of its part. A slow disk or a moving leader may spoil the others. */
function checkSplits(queue: Records): Violation[] {
  const bursts = only(queue, "split");
  const uneven = bursts.filter((burst) => !isEven(burst));
  if (uneven.length <= bursts.length / 2) return [];
  return [found(SPLIT, `${uneven.length} of ${bursts.length} bursts are uneven`, ...uneven)];
}

export function isEven(burst: BurstRecord): boolean {
  return burst.split!.every((jobs) => Math.abs(jobs - evenPart(burst)) <= 1);
}

function evenPart({ count, split }: BurstRecord): number {
  return count! / split!.length;
}

/** How long a lock is certain to last. The faults of clocks shorten it by far less than half. */
function certainUs({ lock_us = 0 }: BurstRecord): number {
  return lock_us / 2;
}

function only(records: Records, wanted: BurstRecord["event"]): Records {
  return records.filter(({ event }) => event === wanted);
}

/** Leaves out the records without that field. */
function groupedBy(records: Records, field: "queue" | "worker" | "job"): Records[] {
  const groups = Map.groupBy(records, (record) => record[field]);
  groups.delete(undefined);
  return [...groups.values()];
}

function found(rule: string, what: string, ...proof: Records): Violation {
  return { rule, what: `${proof[0]?.queue}: ${what}`, records: proof.map(({ n }) => n) };
}
