import type { KeepJobs } from "bullmq";
import { truthOfText } from "../client/values.ts";
import { warnOnce } from "../client/warnings.ts";
import type { CommandOf } from "../../core/jobs/commands.ts";
import { toCount, toNumber, toNonNegativeInteger, warnOfNonNumbers } from "./numbers.ts";

/** A value of `removeOnComplete` or `removeOnFail`. */
export type Retention = boolean | number | KeepJobs | null | undefined;
type Rule = { count?: unknown; age?: unknown; limit?: unknown };
type Kept = Pick<CommandOf<"finish">, "keepCount" | "keepMs" | "keepLimit">;

/** Whether the value is text such as "false". Numeric text, even "0", removes the job, as on Redis. */
function saysNo(retention: unknown): boolean {
  return typeof retention === "string" && toNumber(retention) === undefined && truthOfText(retention) === false;
}

/** Warns of a value that may not do what its author expects, such as text in place of a number. */
export function checkRetention(owner: "job" | "worker", option: string, retention: Retention | string): void {
  if (retention === undefined || retention === null || typeof retention === "boolean" || saysNo(retention)) return;
  if (typeof retention === "object") {
    const { count, age, limit }: Rule = retention;
    warnOfNonNumbers(`In a ${owner}'s ${option},`, { count, age, limit });
    if (Number(age) < 0) warnOnce(`A ${owner}'s ${option}.age is negative, so it counts as 0. Omit it to keep jobs.`);
  } else if (owner === "worker" && (retention === 0 || typeof retention === "string")) {
    warnOnce(`A worker's ${option} removes nothing if it is 0 or text. Write { count: N }.`);
  } else if (typeof retention === "number") {
    if (Number.isNaN(retention))
      warnOnce(`A ${owner}'s ${option} is not a number, so it removes nothing. Pass a number.`);
  } else if (retention !== "true") {
    warnOnce(`A job's ${option} is text, so it counts as true and the job is removed. Pass a number or a boolean.`);
  }
}

/** Decides which finished jobs stay. It ignores a `count`, `age` or `limit` that is not a number. */
export function chooseRetention(ofJob: Retention, ofWorker: Retention): Kept {
  const ofAllJobs = ofWorker && typeof ofWorker !== "string" ? ofWorker : false;
  const chosen = saysNo(ofJob) ? false : (ofJob ?? ofAllJobs);
  const rule: Rule =
    typeof chosen === "object" ? chosen : { count: typeof chosen === "number" ? chosen : chosen ? 0 : undefined };
  const seconds = toNumber(rule.age);
  return {
    keepCount: toCount(rule.count),
    keepMs: seconds === undefined ? undefined : toNonNegativeInteger(1000 * seconds),
    keepLimit: toCount(rule.limit),
  };
}
