import { add, addAndReport } from "./add.ts";
import { jobCommands } from "./batch.ts";
import { type JobCommand, jobCommand, queuesOf, usesReserve } from "./commands.ts";
import { execute } from "./execute.ts";
import { Queues } from "./queue.ts";
import { type JobResult, jobResult } from "./results.ts";
import { ByteWriter } from "../kernel/bytes.ts";
import { capability, supports } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { blob, list, optional, string, struct, text, upTo, type ValueOf, varint } from "../machine/fields.ts";
import { encode, variant, type VariantValue } from "../machine/variants.ts";
import { commandsOf } from "../machine/commands.ts";
import { bytesUpTo, done } from "../tenant/results.ts";
import type { Shard, TenantContext } from "../tenant/tenant.ts";
import { changes } from "../tenant/transitions.ts";
import type { JobTable } from "./table.ts";
import { introduced } from "../migrate/introduced.ts";

// The commands that carry the job table's own commands (`commands.ts`) in a shard's log, and their results.

export interface JobHost extends Shard<{ readonly jobs: JobTable }> {
  jobBoundBytes: number;
}

const command = commandsOf<TenantContext<JobHost>>();

/** The encoded results of the job commands that ran. */
export const jobResults = variant({
  type: "jobResults",
  code: 64,
  fields: { bytes: bytesUpTo(limits.maxFrameBytes) },
});

/** Like `jobResults`, for a refusal or an empty claim. It is not stored, so a retry runs the command again. */
export const jobsUnchanged = variant({
  type: "jobsUnchanged",
  code: 65,
  fields: { bytes: blob },
});

export type JobsResult = VariantValue<typeof jobResults | typeof jobsUnchanged>;

const scratch = new ByteWriter(64 * 1024);
const keyPrefix = text(0, limits.maxNameBytes);
/** Identifies a request of the JSON API: see {@link runJobRequest}. `memo` can hold the tokens of the largest claim. */
const jobRequest = struct({ fingerprint: varint, memo: text(0, 64 * limits.maxClaimedJobs) });

/** Runs job commands in order, and stops at one entry's limit on work or on the size of results (rule D10). */
export const runJobs = command({
  type: "jobs",
  code: 64,
  since: introduced.jobs,
  keyed: true,
  fields: { prefix: keyPrefix, commands: jobCommands },
  when: (batch: Omit<JobBatch, "type">) => batch.request === undefined,

  levelOf: ({ prefix, commands }) =>
    commands.reduce(
      (level, each) => Math.max(level, jobCommand.variantOf(each).since),
      prefix === "" ? introduced.jobMaintenance : 0,
    ),
  result: jobResults,
  execute({ tables: { jobs } }, { prefix, commands }) {
    const lastWork = jobs.work + limits.maxJobsPerStep;
    scratch.reset();
    for (const each of commands) {
      const result = execute(jobs, prefix, each);
      if (result === undefined) break;
      jobResult.write(scratch, result);
      if (jobs.work >= lastWork || scratch.length >= limits.maxAnswerBytes) break;
    }
    return { type: "jobResults" as const, bytes: scratch.copy() };
  },
});

/** The outcome of {@link runJobRequest}. `lastEvent` is the number of its queue's latest event before the command. */
export const jobReceipt = struct({ result: optional(jobResult), memo: string, lastEvent: varint });
export type JobReceipt = ValueOf<typeof jobReceipt>;

/**
 * Runs the command that a node has derived from a request of the JSON API (rule J12), unless a command before it is
 * refused, such as the check of a job's version. The command contains the node's clock and random tokens, so a retry produces a different command. `fingerprint` therefore identifies the
 * client's request. `memo` is stored with the result, and holds whatever else the node needs to build the reply.
 */
export const runJobRequest = command({
  type: "jobs",
  code: 65,
  since: introduced.jobApi,
  keyed: true,
  fields: { prefix: keyPrefix, commands: list(jobCommand, 1, 2), request: jobRequest },
  levelOf: ({ commands }) => Math.max(...commands.map((each) => jobCommand.variantOf(each).since)),
  fingerprint: (hash, { request }) => hash.integer(request.fingerprint),
  result: [jobResults, jobsUnchanged],
  execute({ tables: { jobs }, nowMs, featureLevel }, { prefix, commands, request }) {
    const addJobs = supports(featureLevel, capability.reportedJobAdds) ? addAndReport : add;
    const last = commands.at(-1) as JobCommand;
    const [name = ""] = queuesOf(last);
    const lastEvent = jobs.tables.events.last(new Queues(jobs, prefix, nowMs).open(name).scope);
    let result: JobResult | undefined;
    for (const each of commands) {
      result = execute(jobs, prefix, each, addJobs);
      if (result === undefined || result.type === "refused") break;
    }
    const bytes = encode(jobReceipt, { result, memo: request.memo, lastEvent });
    return isFinal(last, result) ? { type: "jobResults" as const, bytes } : { type: "jobsUnchanged" as const, bytes };
  },
});

/**
 * Whether the result is stored under the request's idempotency key. If it is not, the node can run the request again
 * with the same key, as it does when a long-polling claim has found no job yet.
 */
function isFinal({ type }: JobCommand, result: JobResult | undefined): boolean {
  if (result === undefined || result.type === "refused" || result.type === "limit") return false;
  if (type !== "claim") return true;
  // A job with `deferredFailure` does not count: the node fails it instead of returning it, so the client sees an empty
  // claim.
  return result.type === "claimed" && result.jobs.some((job) => job.deferredFailure === undefined);
}

export interface JobBatch {
  readonly type: "jobs";
  readonly prefix: string;
  readonly commands: readonly JobCommand[];
  readonly request?: ValueOf<typeof jobRequest> | undefined;
}

/** Whether the commands may use reserved capacity (rule R9). */
export function isReservedBatch({ commands }: Pick<JobBatch, "commands">): boolean {
  return commands.every(usesReserve);
}

/** The size limit of each job queue, in bytes. 0 means no limit. */
export const jobBound = upTo(limits.maxKeptJobBytes);

/** Sets the size limit of the shard's job queues (rule J10). */
export const setJobBound = command({
  type: "setJobBound",
  code: 38,
  since: introduced.jobBounds,
  keyed: false,
  fields: { maxBytes: jobBound },
  result: done,
  execute(state, { maxBytes }) {
    state.transitions.note(changes.jobBound, maxBytes, 0);
    state.jobBoundBytes = maxBytes;
    return { type: "done" };
  },
});
