import type { KeepJobs } from "bullmq";
import type { CommandOf } from "../jobs/commands.ts";
import { toCount, toNumber, toNonNegativeInteger } from "./numbers.ts";

/** A value of `removeOnComplete` or `removeOnFail`. */
export type Retention = boolean | number | KeepJobs | null | undefined;
type Kept = Pick<CommandOf<"finish">, "keepCount" | "keepMs" | "keepLimit">;

/** Decides which finished jobs stay. A part that is no number removes nothing. */
export function chooseRetention(ofJob: Retention, ofWorker: Retention): Kept {
  // On Redis, 0 or text removes the job as a job's option, and removes nothing as a worker's.
  const chosen = ofJob ?? (ofWorker && typeof ofWorker !== "string" ? ofWorker : false);
  const rule: { count?: unknown; age?: unknown; limit?: unknown } =
    typeof chosen === "object" ? chosen : { count: typeof chosen === "number" ? chosen : chosen ? 0 : undefined };
  const seconds = toNumber(rule.age);
  return {
    keepCount: toCount(rule.count),
    keepMs: seconds === undefined ? undefined : toNonNegativeInteger(1000 * seconds),
    keepLimit: toCount(rule.limit),
  };
}
