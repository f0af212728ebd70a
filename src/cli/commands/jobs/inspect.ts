/** The commands that read one job. */
import { z } from "zod";
import { JobDelay } from "../../../api/job-queue/fields.ts";
import { getJob, listJobChildren } from "../../../api/job-queue/jobs.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import { waitForJob } from "../../../library/client/job-queue/wait.ts";
import type { Input, Output } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { allPages, ATTEMPT_MS, commandError } from "../../support/cluster/cluster-client.ts";
import { checkJobQueueName } from "../../support/cluster/unknown-queues.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { fieldFlag, numberFlag, textFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printable, printExactly, tableText } from "../../support/streams/output.ts";
import { columns, onOneLine, truncateCell } from "../queue/inspect.ts";
import { callJobQueue, callJobs, idArgument, queueArgument } from "./requests.ts";

type Job = Output<"jobs.search">["jobs"][number];

const PAGE = 1_000;
/** How long `jobs wait` tolerates an outage. It is long enough for the election of a new leader. */
const WAIT_OUTAGE_MS = 30_000;

const own = z.object({ children: listJobChildren.input.shape.kind, timeout: JobDelay });

export const showCommand = clientCommand({
  brief: "Show one job, with its data and its stack traces",
  args: [queueArgument, idArgument],
  flags: {
    children: fieldFlag(
      own,
      "children",
      "List its children instead: processed, unprocessed, failed or ignored",
      "STATE",
    ),
  },
  async run(context, queue, id) {
    const kind = context.flags.children as Input<"jobs.children">["kind"];
    await checkJobQueueName(context, queue);
    if (kind !== undefined) return showChildren(context, { queue, id, kind });
    // The cast is safe: only a request with `after` can get the short reply for a removed job.
    const job = (await callJobs(context, "jobs.get", { queue, id })) as Job;
    context.print(job, () => jobText(job));
  },
});

export const waitCommand = clientCommand({
  brief: "Wait for a job to finish, and print its result",
  details: ["A job that is removed when it finishes may be gone before the wait begins. Pass --after for such a job."],
  exitCodes: "0 completed, 1 failed, not found or timed out, 69 cluster unavailable",
  args: [queueArgument, idArgument],
  flags: {
    timeout: numberFlag(own, "timeout", "Seconds to wait at most (default: no limit)", "SECONDS"),
    after: fieldFlag(getJob, "after", "The `after` that `jobs add --json` has printed", "CURSOR"),
  },
  async run(context, queue, id) {
    const { timeout = Infinity, after } = context.flags;
    await checkJobQueueName(context, queue);
    const options = { attemptMs: ATTEMPT_MS, timeoutMs: WAIT_OUTAGE_MS };
    const job = await waitForJob(context.client(), { queue, id, after }, timeout * 1000, options).catch(explainWait);
    const { state, reason } = job;
    const details = { id, state, reason };
    if (state === "failed")
      throw new CliError("job_failed", `job ${id} has failed: ${onOneLine(reason ?? "")}`, { details });
    if (state !== "completed") {
      throw new CliError("job_pending", `job ${id} is still ${state} after ${timeout} s.`, { details });
    }
    if (context.json) context.print(job, "");
    else printExactly(context, `${job.result?.text ?? "null"}\n`);
  },
});

export const logsCommand = clientCommand({
  brief: "Print a job's log, or append to it",
  args: [queueArgument, idArgument],
  flags: { append: textFlag("Append this row instead", "TEXT") },
  async run(context, queue, id) {
    const { append: row } = context.flags;
    if (row !== undefined) {
      const result = await callJobQueue(context, "jobs.log", { queue, id, row });
      return context.print(result, plain`appended row ${result.total} to the log of job ${id}\n`);
    }
    await checkJobQueueName(context, queue);
    const pages = await allPages((after) => callJobs(context, "jobs.logs", { queue, id, after, limit: PAGE }));
    const rows = pages.flatMap((page) => page.rows);
    if (rows.length === 0) context.warn(`the log of job ${id} is empty.`);
    // Indent the continuation lines of a log row, so that they cannot be mistaken for separate rows.
    context.print({ queue, id, rows }, () => rows.map((each) => `${indented(each).slice(INDENT.length)}\n`).join(""));
  },
});

function explainWait(error: unknown): never {
  throw error instanceof MufakatError ? commandError(error) : error;
}

async function showChildren(context: ClientContext, input: Input<"jobs.children">): Promise<void> {
  const pages = await allPages((after) => callJobs(context, "jobs.children", { ...input, after, limit: PAGE }));
  const children = pages.flatMap((page) => page.children);
  context.print({ ...input, children }, () => {
    if (children.length === 0) return plain`job ${input.id} has no ${input.kind ?? ""} children\n`;
    const rows = children.map(({ queue, id, result, reason = "" }) => [
      queue,
      id,
      truncateCell(result === undefined ? onOneLine(reason) : jsonLine(result)),
    ]);
    return tableText(context, ["queue", "id", "outcome"], rows);
  });
}

function jobText(job: Job): string {
  const rows = {
    id: job.id,
    name: job.name,
    state: job.state.replace("_", " "),
    attempts: `${job.attempts_made} of ${job.attempts}`,
    stalls: job.stalls || undefined,
    priority: job.priority || undefined,
    group: job.group,
    dedupe_id: job.deduplication_id,
    scheduler: job.scheduler,
    parent: job.parent && `${job.parent.id} in ${job.parent.queue}`,
    worker: job.worker,
    added: isoTime(job.added_at_ms),
    due: isoTime(job.due_at_ms),
    started: isoTime(job.started_at_ms),
    finished: isoTime(job.finished_at_ms),
    reason: job.reason && onOneLine(job.reason),
    progress: job.progress && jsonLine(job.progress),
    version: job.version,
    options: jsonLine(job.options),
    data: jsonLine(job.data),
    result: job.result && jsonLine(job.result),
  };
  const known = Object.entries(rows).filter(([, value]) => value !== undefined);
  const traces = (job.stack ?? []).map((trace) => `\nstack trace\n${indented(trace)}\n`);
  return columns(Object.fromEntries(known)) + traces.join("");
}

const INDENT = "  ";

function indented(text: string): string {
  const lines = text.split(/\r?\n/).map((line) => INDENT + printable(line.replaceAll("\t", INDENT)));
  return lines.join("\n");
}

/** Falls back to the plain number, because a BullMQ program can store a time outside the range of `Date`. */
export function isoTime(wallMs: number | undefined): string | undefined {
  return wallMs === undefined ? undefined : (new Date(wallMs).toJSON() ?? String(wallMs));
}
