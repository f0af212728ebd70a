import { z } from "zod";
import { Deduplication } from "../../../api/job-queue/fields.ts";
import { addJob } from "../../../api/job-queue/jobs.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { Input } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { checkJobQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, numberFlag, switchFlag } from "../../support/definition/flags.ts";
import { checkResume, LOAD_HELP, loadLines, resumeFlag } from "../../support/streams/load-lines.ts";
import { plain } from "../../support/streams/output.ts";
import { dataArgument, dataFileFlag, jobFields, jobFlags, openData, readData, requireFlag } from "./job-flags.ts";
import { callJobs, countOfJobs, queueArgument } from "./requests.ts";

const dedupe = z.object({ dedupe_id: Deduplication.shape.id, dedupe_ttl: Deduplication.shape.ttl });

const addFlags = {
  file: dataFileFlag,
  ndjson: switchFlag("Add a job for each line of the input"),
  resume: resumeFlag,
  id: fieldFlag(addJob, "id", "The job's id; while a job has it, another one is not added", "ID"),
  delay: numberFlag(addJob, "delay", "Seconds until the job is due", "SECONDS"),
  ...jobFlags,
  dedupeId: fieldFlag(dedupe, "dedupe_id", "Add no job while one with this dedupe id is unfinished", "ID"),
  dedupeTtl: numberFlag(dedupe, "dedupe_ttl", "Add no duplicate for this many seconds instead", "SECONDS"),
  dedupeExtend: switchFlag("A duplicate restarts --dedupe-ttl"),
  dedupeReplace: switchFlag("A duplicate replaces the job while that is delayed"),
  create: createFlag,
};

type AddContext = ClientContext<FlagValues<typeof addFlags>>;
type NewJob = Input<"jobs.addBatch">["jobs"][number];

export const addCommand = clientCommand({
  brief: "Add jobs to a job queue",
  details: [
    "Prints the job's id. The data is stored byte for byte. The defaultJobOptions of a BullMQ program do not apply.",
    LOAD_HELP,
    "Automatic retries are safe. Set --id to make rerunning the command safe too: with --ndjson, line N gets ID-N.",
  ],
  exitCodes: "0 added, 1 refused, 65 invalid JSON, 69 cluster unavailable",
  args: [queueArgument, dataArgument],
  flags: addFlags,
  async run(context, queue, argument) {
    const { ndjson, dedupeId } = context.flags;
    if (ndjson && argument !== undefined) {
      throw new CliError("usage", "with --ndjson the jobs come from --file or standard input, not from an argument.");
    }
    if (ndjson && dedupeId !== undefined) {
      throw new CliError("usage", "--dedupe-id would make all lines of --ndjson duplicates of the first: use --id.");
    }
    checkResume(context.flags);
    const job = newJob(context.flags);
    if (ndjson) return addLines(context, queue, job);
    const data = await readData(context, argument);
    await checkJobQueueName(context, queue, { expects: "new", create: context.flags.create });
    const added = await callJobs(context, "jobs.add", { queue, ...job, data });
    context.print(added, plain`${added.id}\n`);
  },
});

function newJob(flags: AddContext["flags"]): NewJob {
  const { id, delay, dedupeId, dedupeTtl: ttl, dedupeExtend: extend, dedupeReplace: replace } = flags;
  requireFlag(flags, "dedupeId", ["dedupeTtl", "dedupeReplace"]);
  requireFlag(flags, "dedupeTtl", ["dedupeExtend"]);
  const deduplication = dedupeId === undefined ? undefined : { id: dedupeId, ttl, extend, replace };
  return { ...jobFields(flags), id, delay, deduplication };
}

async function addLines(context: AddContext, queue: string, job: NewJob): Promise<void> {
  const added = await loadLines(context, {
    noun: "job",
    input: openData(context),
    totalBytes: context.flags.file === undefined ? context.inputBytes : undefined,
    maxItems: limits.maxFlowJobs,
    toItem: (data, line) => ({ ...job, data, id: job.id && `${job.id}-${line}` }),
    checkName: () => checkJobQueueName(context, queue, { expects: "new", create: context.flags.create }),
    send: async (jobs, options) => void (await context.call("jobs.addBatch", { queue, jobs }, options)),
  });
  const note = job.id === undefined ? "" : ", including any that it already had";
  context.print({ queue, added }, plain`added ${countOfJobs(added)} to ${queue}${note}\n`);
}
