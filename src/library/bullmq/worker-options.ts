// Converts a Worker's options to the fields of its commands.
import { toIntegerIfSet, toNonNegativeInteger, toNumber } from "../../api/job-options/numbers.ts";
import { toGroupLimits, toRateLimit } from "../../api/job-options/stored.ts";
import { MufakatError } from "../client/errors.ts";
import { readOptions } from "../client/options.ts";
import { warnOnce } from "../client/warnings.ts";
import type { CommandOf } from "../../core/jobs/commands.ts";
import { type Claim, type ClaimTerms, MAX_MS } from "../../core/jobs/fields.ts";
import { groupLimits } from "./job-options.ts";
import { requireAtLeast, warnOfNonNumbers } from "./numbers.ts";
import type { BackendOptions } from "./options.ts";
import { checkRetention } from "./retention.ts";

export const DEFAULT_LOCK_MS = 30_000;
const DEFAULT_STALL_CHECK_MS = 30_000;

/**
 * @param options is the Worker's own copy, so a correction also reaches BullMQ
 * @throws {MufakatError} for a `lockDuration` with which no job could finish. On Redis, such a value fails only later.
 */
export function checkWorkerOptions(options: BackendOptions): void {
  const { lockDuration, limiter, maxStalledCount, metrics } = options;
  if (lockDuration !== undefined) requireAtLeast(1, "A worker's lockDuration", lockDuration);
  correctStalledInterval(options);
  warnOfNonNumbers("A worker's", { "limiter.max": limiter?.max, "metrics.maxDataPoints": metrics?.maxDataPoints });
  readOptions("group", options.group, groupLimits);
  if ((options as { readonly batch?: unknown }).batch) {
    throw new MufakatError("bad_request", "An ordinary Worker does not take the option batch. Use batchWorker.");
  }
  checkRetention("worker", "removeOnComplete", options.removeOnComplete);
  checkRetention("worker", "removeOnFail", options.removeOnFail);
  if (Number.isNaN(maxStalledCount))
    warnOnce("A worker's maxStalledCount is NaN, so it limits nothing. Pass a number.");
  if ((toNumber(limiter?.max) ?? 1) < 1) {
    warnOnce("A worker's limiter.max is below 1, so one job starts in each duration. For no limit, omit the limiter.");
  }
  if (toRateLimit(limiter) !== undefined && toNumber(limiter?.duration) === undefined) {
    warnOnce("A worker's limiter has no duration, so its max limits nothing. Set limiter.duration in milliseconds.");
  }
}

/**
 * Corrects an interval of Infinity or NaN, with which BullMQ's timer would fire every millisecond. In the cluster, an
 * infinite interval would also suppress the stalled checks of all other workers.
 */
function correctStalledInterval(options: BackendOptions): void {
  const { stalledInterval, skipStalledCheck } = options;
  if (skipStalledCheck) return;
  if (stalledInterval === Infinity) {
    warnOnce(
      "A worker's stalledInterval is Infinity, so it never looks for stalled jobs. Set skipStalledCheck instead.",
    );
    options.skipStalledCheck = true;
  } else if (Number.isNaN(stalledInterval)) {
    warnOnce("A worker's stalledInterval is NaN, so it has its default. Pass a number.");
    options.stalledInterval = DEFAULT_STALL_CHECK_MS;
  }
}

export function toClaim(options: BackendOptions, token: string): Claim {
  return { tokens: [token], ...toClaimTerms(options) };
}

export function toClaimTerms({ lockDuration = DEFAULT_LOCK_MS, name, limiter, group }: BackendOptions): ClaimTerms {
  return {
    lockMs: toNonNegativeInteger(lockDuration),
    worker: name || typeof name === "number" ? String(name) : undefined,
    limiter: toRateLimit(limiter),
    groups: toGroupLimits(group),
  };
}

export function toStallCheck(options: BackendOptions): Pick<CommandOf<"recoverStalled">, "maxStalls" | "intervalMs"> {
  return {
    maxStalls: toIntegerIfSet(options.maxStalledCount) ?? MAX_MS,
    intervalMs: toNonNegativeInteger(options.stalledInterval),
  };
}
