/** The commands that search a job queue. */
import { JOB_STATE_NAMES, type JobStateName } from "../../../api/job-queue/fields.ts";
import { searchJobs } from "../../../api/job-queue/search.ts";
import { shellWord } from "../../../api/text/shell-word.ts";
import type { Output } from "../../../library/client/operations.ts";
import type { CliContext } from "../../context.ts";
import { checkJobQueueName } from "../../support/cluster/unknown-queues.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, numberFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printable, tableText } from "../../support/streams/output.ts";
import { onOneLine, truncateCell } from "../queue/inspect.ts";
import { type FilterFields, filterFields, filterFlags, hasFilter, warnOfDataPrefix } from "../search/filter-flags.ts";
import { errorGroupsText, follow, followErrors } from "../search/follow.ts";
import { isoTime } from "./inspect.ts";
import { callJobs, queueArgument } from "./requests.ts";

type Job = Output<"jobs.search">["jobs"][number];

const DEFAULT_MATCHES = 100;

export const STATES_TEXT = JOB_STATE_NAMES.join(", ");

/** The flags for all search conditions except the job's state, whose default differs between the commands. */
export const conditionFlags = {
  id: fieldFlag(searchJobs, "id", "The job has this id", "ID"),
  name: fieldFlag(searchJobs, "name", "The job has exactly this name", "NAME"),
  ...filterFlags,
};
export type ConditionFlags = FlagValues<typeof conditionFlags>;

export function conditionFields(flags: ConditionFlags): FilterFields & Pick<ConditionFlags, "id" | "name"> {
  return { id: flags.id, name: flags.name, ...filterFields(flags) };
}

export function hasCondition(flags: ConditionFlags): boolean {
  return (flags.id ?? flags.name) !== undefined || hasFilter(flags);
}

export const searchCommand = clientCommand({
  brief: "List jobs, or find them by their name, data, error or time",
  details: ["A job must meet all conditions. Its time is when it finished, or else when it was added."],
  args: [queueArgument],
  flags: {
    state: fieldFlag(searchJobs, "state", `${STATES_TEXT} (default all)`, "STATE"),
    ...conditionFlags,
    limit: numberFlag(searchJobs, "limit", "Maximum number of jobs, up to 1000 (default 100)", "N"),
    after: fieldFlag(searchJobs, "after", "Continue a search that has reached its limit", "CURSOR"),
  },
  async run(context, queue) {
    const { after: start, limit = DEFAULT_MATCHES } = context.flags;
    const state = context.flags.state as JobStateName | undefined;
    const input = { queue, state, ...conditionFields(context.flags) };
    await checkJobQueueName(context, queue);
    // A job that moves during the search can appear in more than one reply.
    const found = new Map<string, Job>();
    const { scanned, next } = await follow(context, {
      step: "searching",
      total: await progressTotal(context, queue, state),
      request: (after = start) => callJobs(context, "jobs.search", { ...input, after, limit: limit - found.size }),
      take({ jobs }) {
        for (const job of jobs) found.set(job.id, job);
        return found.size < limit;
      },
    });
    const jobs = [...found.values()];
    context.print({ queue, jobs, scanned, next }, () => jobsText(context, jobs));
    if (jobs.length === 0) warnOfDataPrefix(context, context.flags);
    if (next !== undefined) context.warn(`More jobs may match: repeat the command with --after=${next}`);
  },
});

export const errorsCommand = clientCommand({
  brief: "Count failed jobs by their error",
  details: [
    "Groups by the first line of the last failure's reason, without e-mail addresses, ids, times and long numbers.",
    "Pass a group to --error-group of `jobs search`, `jobs retry` or `jobs rm` to select exactly its jobs.",
  ],
  args: [queueArgument],
  flags: {
    state: fieldFlag(searchJobs, "state", "Such as delayed, for jobs that await a retry (default failed)", "STATE"),
    ...conditionFlags,
  },
  async run(context, queue) {
    const state = (context.flags.state ?? "failed") as JobStateName;
    const input = { queue, state, ...conditionFields(context.flags) };
    await checkJobQueueName(context, queue);
    const { groups, scanned } = await followErrors(
      context,
      (after) => callJobs(context, "jobs.errors", { ...input, after }),
      await progressTotal(context, queue, state),
    );
    const errors = state === "failed" ? groups.map(({ error }) => error) : [];
    context.print(
      { queue, groups, scanned },
      () => errorGroupsText(context, groups) + retryHint(queue, errors, hasCondition(context.flags)),
    );
  },
});

/** The number of jobs to examine, for the progress bar. Without a terminal there is no bar, so no request is sent. */
export async function progressTotal(
  context: ClientContext,
  queue: string,
  state: JobStateName | undefined,
): Promise<number | undefined> {
  if (context.process.stderr.isTTY !== true) return undefined;
  const [counts] = (await callJobs(context, "jobs.list", { prefix: queue, limit: 1 })).queues;
  if (counts?.queue !== queue) return undefined;
  return state === undefined ? JOB_STATE_NAMES.reduce((sum, each) => sum + counts[each], 0) : counts[state];
}

function jobsText(context: CliContext, jobs: readonly Job[]): string {
  if (jobs.length === 0) return "found no job\n";
  const hasReasons = jobs.some(({ reason }) => reason !== undefined);
  const rows = jobs.map((job) => [
    job.id,
    truncateCell(job.name),
    job.state.replace("_", " "),
    isoTime(job.finished_at_ms ?? job.added_at_ms) ?? "",
    ...(hasReasons ? [truncateCell(onOneLine(job.reason ?? ""))] : []),
    truncateCell(jsonLine(job.data)),
  ]);
  return tableText(context, ["id", "name", "state", "time", ...(hasReasons ? ["reason"] : []), "data"], rows);
}

/**
 * Suggests a retry command for the first error group, and for each group whose text has control characters and so
 * cannot be copied from the table.
 */
function retryHint(queue: string, errors: readonly string[], isFiltered: boolean): string {
  const commands = errors
    .filter((error, at) => at === 0 || printable(error) !== error)
    // The parser would take a separate value that begins with a dash for a flag.
    .map((error) => `--error-group${error.startsWith("-") ? "=" : " "}${quoted(error)}`)
    .map((flag) => plain`  mufakat jobs retry ${quoted(queue)} ${flag}\n`);
  if (commands.length === 0) return "";
  return `\nTo retry one group${isFiltered ? ", add the same conditions to" : ""}:\n${commands.join("")}`;
}

/**
 * Quotes for a shell. Control characters, such as an error's colour codes, become `$'\xNN'` escapes of bash and zsh.
 */
function quoted(text: string): string {
  if (printable(text) === text) return shellWord(text);
  const escaped = text.replaceAll(/[^]/gu, (char) => {
    if (printable(char) === char) return char.replace(/['\\]/, "\\$&");
    return Buffer.from(char).toString("hex").replaceAll(/../g, "\\x$&");
  });
  return `$'${escaped}'`;
}
