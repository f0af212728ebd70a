/** `jobs retry` and `jobs rm`, which act on given ids or on all matches of a search. */
import type { JobStateName } from "../../../api/job-queue/fields.ts";
import { removeMatchingJobs, retryMatchingJobs } from "../../../api/job-queue/search.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { Output } from "../../../library/client/operations.ts";
import { CliError, withProgress } from "../../support/cli-error.ts";
import { checkJobQueueName } from "../../support/cluster/unknown-queues.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { exitCode } from "../../support/exit-code.ts";
import { interruption } from "../../support/streams/pauses.ts";
import { plain } from "../../support/streams/output.ts";
import { follow, stopOnSignal } from "../search/follow.ts";
import { callJobs, countOfJobs, idArgument, queueArgument } from "./requests.ts";
import { conditionFields, conditionFlags, hasCondition, progressTotal, STATES_TEXT } from "./search.ts";

const bulkFlags = {
  ...conditionFlags,
  all: switchFlag("Act on every job of the state, without a condition"),
  dryRun: switchFlag("Count the matches, and change nothing"),
};

type BulkContext = ClientContext<FlagValues<typeof bulkFlags> & { readonly state?: string | undefined }>;

interface Action {
  readonly verb: string;
  readonly step: string;
  readonly done: string;
  readonly state: JobStateName | undefined;
  /** Describes the matches that the node skips, for the summary line. */
  readonly skipped: string;
  onJob(queue: string, id: string): Promise<unknown>;
  onMatches(queue: string, after: string | undefined): Promise<Output<"jobs.retryMatches">>;
}

/** What the command has done so far. */
interface Tally {
  count: number;
  skipped: number;
}

/**
 * The queue and the ids are declared as one argument, because the parser allows an argument to repeat only if the
 * command has no other.
 */
const queueAndIds = {
  brief: "The job queue, followed by the ids of any jobs",
  placeholder: "QUEUE [ID]",
  atLeast: 0,
} as const;

const EXIT_CODES = "0 done, 1 refused for an id or interrupted, 64 nothing selected, 69 cluster unavailable";

export const retryCommand = clientCommand({
  brief: "Run failed or completed jobs again",
  details: [
    "Select the jobs by their ids, by the conditions of `jobs search`, or with --all.",
    "A job that fails after the command has begun is left alone. A job that has used up its attempts gets one more.",
  ],
  exitCodes: EXIT_CODES,
  args: [queueAndIds],
  flags: {
    state: fieldFlag(retryMatchingJobs.input.in, "state", "failed or completed (default failed)", "STATE"),
    ...bulkFlags,
    resetAttempts: switchFlag("Give each job all its attempts again"),
  },
  run(context, ...words) {
    const { resetAttempts: reset_attempts, dryRun: dry_run } = context.flags;
    const state = (context.flags.state ?? "failed") as "failed" | "completed";
    const fields = { state, ...conditionFields(context.flags), reset_attempts, dry_run };
    return act(context, words, {
      verb: "retry",
      step: "retrying",
      done: "retried",
      state,
      skipped: "had just changed",
      onJob: (queue, id) => callJobs(context, "jobs.retry", { queue, id, reset_attempts }),
      onMatches: (queue, after) => callJobs(context, "jobs.retryMatches", { queue, ...fields, after }),
    });
  },
});

export const KEPT_JOBS =
  "It keeps running jobs and their parents, the next job of each scheduler, jobs that are added or change their " +
  "state meanwhile, and a flow's child for which its parent waits.";

export const letParentRunFlag = switchFlag(
  "Also remove a child for which its parent waits; the parent then runs without it",
);

export const rmCommand = clientCommand({
  brief: "Remove jobs with their children, by id or all matches",
  details: ["Select the jobs by their ids, by the conditions of `jobs search`, or with --state and --all.", KEPT_JOBS],
  exitCodes: EXIT_CODES,
  args: [queueAndIds],
  flags: {
    state: fieldFlag(
      removeMatchingJobs.input.in,
      "state",
      `${STATES_TEXT} (default failed with an error, else all)`,
      "STATE",
    ),
    ...bulkFlags,
    letParentRun: letParentRunFlag,
  },
  run(context, ...words) {
    const { all, dryRun: dry_run, letParentRun } = context.flags;
    const state = context.flags.state as JobStateName | undefined;
    // Nodes of 0.7.0 refuse this field, even if it is false.
    const let_parent_run = letParentRun || undefined;
    const fields = { state, ...conditionFields(context.flags), all, dry_run, let_parent_run };
    return act(context, words, {
      verb: "remove",
      step: "removing",
      done: "removed",
      state,
      skipped: "ran, belonged to a scheduler or had just changed",
      onJob: (queue, id) => callJobs(context, "jobs.remove", { queue, id, let_parent_run }).catch(nameFlag),
      onMatches: (queue, after) => callJobs(context, "jobs.removeMatches", { queue, ...fields, after }).catch(nameFlag),
    });
  },
});

export function nameFlag(error: unknown): never {
  const details = error instanceof CliError ? (error.details as { readonly needs?: string } | undefined) : undefined;
  if (!(error instanceof CliError) || details?.needs !== "let_parent_run") throw error;
  throw new CliError(error.code, error.message.replace("let_parent_run", "--let-parent-run"), { details });
}

/** Completes a summary line. */
export function awaitedText(count: number): string {
  if (count === 0) return "";
  return `; left ${countOfJobs(count)} for which a parent waits, and without which it would run (--let-parent-run removes those too)`;
}

async function act(context: BulkContext, words: readonly string[], action: Action): Promise<void> {
  const { queue, ids } = readArguments(words);
  checkSelection(context.flags, ids, action);
  await checkJobQueueName(context, queue);
  const tally: Tally = { count: 0, skipped: 0 };
  using stop = stopOnSignal(context);
  try {
    if (ids.length === 0) await actOnMatches(context, queue, action, tally, stop.signal);
    else await actOnIds(context, { queue, ids }, action, tally, stop.signal);
  } catch (error) {
    const isInterrupted = error instanceof CliError && error.code === "interrupted";
    if (context.flags.dryRun || (tally.count === 0 && !isInterrupted)) throw error;
    throw withProgress(error, `The command had ${action.done} ${countOfJobs(tally.count)} before that.`, tally);
  }
}

function readArguments([name, ...ids]: readonly string[]): { queue: string; ids: string[] } {
  if (name === undefined) throw new CliError("usage", "QUEUE is missing; see --help.");
  // With an unset shell variable, `--text=$UNSET` becomes `--text=`, which the parser passes on as an argument.
  const empty = [name, ...ids].find((word) => /^--[a-z-]+=$/.test(word));
  if (empty !== undefined) throw new CliError("usage", `${empty.slice(0, -1)} needs a value; see --help.`);
  try {
    return { queue: queueArgument.parse(name), ids: [...new Set(ids)].map(idArgument.parse) };
  } catch (error) {
    throw error instanceof StartError ? new CliError("usage", error.message) : error;
  }
}

/** Requires an explicit selection. Otherwise an unset variable in a script could make the command act on all jobs. */
function checkSelection(flags: BulkContext["flags"], ids: readonly string[], { verb, state }: Action): void {
  const refuse = (message: string): never => {
    throw new CliError("usage", message);
  };
  if (ids.length > 0) {
    if (hasCondition(flags) || flags.state !== undefined || flags.all) refuse("Give either ids or conditions.");
    if (flags.dryRun) refuse("--dry-run counts the matches of conditions: use --id for one job.");
  } else if (hasCondition(flags)) {
    if (flags.all) refuse("Give either conditions or --all.");
  } else if (state === undefined) {
    refuse(`Give ids or conditions, or --state with --all to ${verb} every job of a state.`);
  } else if (!flags.all) {
    refuse(`Give ids or conditions, or --all to ${verb} every ${state} job.`);
  }
}

async function actOnMatches(
  context: BulkContext,
  queue: string,
  action: Action,
  tally: Tally,
  signal: AbortSignal,
): Promise<void> {
  const { dryRun } = context.flags;
  let awaited = 0;
  const { scanned, next } = await follow(context, {
    step: dryRun ? "counting" : action.step,
    total: await progressTotal(context, queue, action.state),
    request: (after) => action.onMatches(queue, after),
    take(reply) {
      tally.count += reply.count;
      tally.skipped += reply.skipped;
      awaited += reply.awaited ?? 0;
      return !signal.aborted;
    },
  });
  if (next !== undefined) throw interruption();
  const { count, skipped } = tally;
  const outcome = plain`${dryRun ? `would ${action.verb}` : action.done} ${countOfJobs(count)} in ${queue}`;
  const rest = skipped === awaited ? "" : `; skipped ${skipped - awaited} that ${action.skipped}`;
  const printed = { queue, dry_run: dryRun, count, skipped, awaited: awaited || undefined, scanned };
  context.print(printed, `${outcome}${rest}${awaitedText(awaited)}\n`);
}

/** Acts on each id in turn. A job that is missing or in the wrong state does not stop the others. */
async function actOnIds(
  context: BulkContext,
  { queue, ids }: { readonly queue: string; readonly ids: readonly string[] },
  action: Action,
  tally: Tally,
  signal: AbortSignal,
): Promise<void> {
  const refused: { readonly id: string; readonly code: string; readonly message: string }[] = [];
  for (const id of ids) {
    if (signal.aborted) throw interruption();
    try {
      await action.onJob(queue, id);
      tally.count += 1;
    } catch (error) {
      const isOfJob = error instanceof CliError && (error.code === "not_found" || error.code === "wrong_job_state");
      if (!isOfJob || ids.length === 1) throw error;
      tally.skipped += 1;
      refused.push({ id, code: error.code, message: error.message });
      context.warn(`skipped job ${id}: ${error.message}`);
    }
  }
  const rest = refused.length === 0 ? "" : `; skipped ${refused.length}`;
  context.print({ queue, ...tally, refused }, plain`${action.done} ${countOfJobs(tally.count)} in ${queue}${rest}\n`);
  if (refused.length > 0) context.process.exitCode = exitCode.failure;
}
