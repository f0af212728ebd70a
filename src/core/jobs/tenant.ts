import { hashText } from "../kernel/hash-table.ts";
import type { BlockReader } from "../kernel/snapshot-blocks.ts";
import type { Command } from "../machine/commands.ts";
import { string } from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import type { Tenant, TenantContext } from "../tenant/tenant.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import { answer } from "./answer.ts";
import { rebuild, shorten } from "./kept-replies.ts";
import {
  isReservedBatch,
  type JobBatch,
  jobBound,
  type JobHost,
  jobResults,
  type JobsResult,
  jobsUnchanged,
  runJobRequest,
  runJobs,
  setJobBound,
} from "./log-commands.ts";
import { runMaintenance } from "./maintenance.ts";
import { jobAnswer, jobQuery } from "./queries.ts";
import { JobTable, type JobTableDependencies } from "./table.ts";
import { introduced } from "../migrate/introduced.ts";

/** This many bytes of job results count as one result towards `maxRequestResults`. */
const BYTES_PER_RESULT = 256;

type OwnCommand = JobBatch | VariantValue<typeof setJobBound>;
const commands: readonly Command<TenantContext<JobHost>, OwnCommand>[] = [setJobBound, runJobs, runJobRequest];

const queries = [
  variant({ type: "jobBound", code: 37, fields: {} }),
  variant({ type: "jobs", code: 64, fields: { prefix: string, query: jobQuery } }),
] as const;
type Query = VariantValue<(typeof queries)[number]>;

const answers = [
  variant({ type: "jobBound", code: 41, fields: { maxBytes: jobBound } }),
  variant({ type: "jobs", code: 64, fields: { answer: jobAnswer } }),
] as const;

/** The job table as a part of its shard. */
export const jobTenant = {
  since: introduced.jobs,
  commands,
  results: [jobResults, jobsUnchanged] as const,
  keptResults: [] as const,
  queries,
  answers,
  open: (shard: JobTableDependencies): JobTable => new JobTable(shard),
  answer(shard: JobHost, query: Query, nowMs: number): VariantValue<(typeof answers)[number]> {
    if (query.type === "jobBound") return { type: "jobBound", maxBytes: shard.jobBoundBytes };
    return { type: "jobs", answer: answer(shard.tables.jobs, query.prefix, query.query, nowMs) };
  },
  levelOfQuery: (query: Query): number => (query.type === "jobs" ? jobQuery.variantOf(query.query).since : 0),

  usesReserve: (command: OwnCommand) => (command.type === "jobs" ? isReservedBatch(command) : undefined),
  shapeOf(command: OwnCommand): number | undefined {
    if (command.type !== "jobs") return undefined;
    if (command.request !== undefined) return command.request.fingerprint % 2 ** 31;
    return (hashText(command.prefix) + command.commands.length) & 0x7fff_ffff;
  },
  noteResult: (notes: Transitions, { bytes }: JobsResult): void => notes.note(changes.result, bytes.length),
  shorten,
  rebuild,
  weightOf: ({ bytes }: JobsResult): number => Math.ceil(bytes.length / BYTES_PER_RESULT),

  /** Reports the `PREFIX:QUEUE` of each job queue that the entry may have changed. */
  takeChanges({ tables }: JobHost, report: ((queue: string) => void) | undefined): void {
    const { touched } = tables.jobs;
    if (touched.size === 0) return;
    for (const queue of touched) report?.(queue);
    touched.clear();
  },

  nextDeadlineMs: ({ tables }: JobHost) => tables.jobs.nextTaskMs,
  expire: ({ tables }: JobHost): void => runMaintenance(tables.jobs),
  /** The ages, locks and deduplication ids of jobs schedule no deadline. */
  countsTime: ({ tables }: JobHost): boolean => tables.jobs.tables.queues.size > 0,

  rows: ({ tables }: JobHost) => tables.jobs.store,
  freeze: ({ tables }: JobHost) => tables.jobs.store.freeze(),
  read: ({ tables }: JobHost, input: BlockReader) => tables.jobs.store.read(input),
  skipNumbersTo: ({ tables }: JobHost, number: number): void => tables.jobs.skipNumbersTo(number),
} satisfies Tenant<JobHost>;
