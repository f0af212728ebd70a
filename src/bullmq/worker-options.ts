// Converts a Worker's options to the fields of its commands.
import { warnOnce } from "../client/warnings.ts";
import type { CommandOf } from "../jobs/commands.ts";
import { type Claim, type ClaimTerms, MAX_MS } from "../jobs/fields.ts";
import { toGroupLimits, toRateLimit } from "./convert.ts";
import { badValue, requireAtLeast, toNumber, toNonNegativeInteger, toIntegerIfSet } from "./numbers.ts";
import type { BackendOptions } from "./options.ts";

export const DEFAULT_LOCK_MS = 30_000;

/** @throws {MufakatError} for an option with which the Worker would harm its queue. Redis fails only later on these. */
export function checkWorkerOptions({ lockDuration, stalledInterval, skipStalledCheck, limiter }: BackendOptions): void {
  if (lockDuration !== undefined) requireAtLeast(1, "A worker's lockDuration", lockDuration);
  // BullMQ's timer would fire every millisecond. An endless interval would also end the checks of all other workers.
  if (!skipStalledCheck && typeof stalledInterval === "number" && !Number.isFinite(stalledInterval)) {
    throw badValue("A worker's stalledInterval", "finite unless skipStalledCheck is set", stalledInterval);
  }
  if (toRateLimit(limiter) !== undefined && toNumber(limiter?.duration) === undefined) {
    warnOnce("A worker's limiter has no duration, so its max limits nothing. Set limiter.duration in milliseconds.");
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
