/**
 * Warns about a queue name that is probably mistyped. A queue exists from its first use, so the cluster treats an
 * unknown name as an empty queue and reports no error. The same holds for job queues.
 */
import { withPrefix } from "../../../api/job-queue/fields.ts";
import { shownName } from "../../../api/names.ts";
import { shellWord } from "../../../api/text/shell-word.ts";
import { mistypedName } from "../../../api/text/spelling.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import { CliError } from "../cli-error.ts";
import type { ClientContext } from "../definition/client-command.ts";
import { validName } from "../definition/names.ts";

/**
 * The longest that a check of a name may delay its command. A listing of queues waits for every shard to answer, even a
 * shard without a leader.
 */
const CHECK_MS = 2_000;
/** How many names are searched for a suggestion. */
const SEARCHED_NAMES = 1_000;

export type JobsCommand = "pause" | "resume" | "retry" | "rm" | "search" | "errors" | "purge" | "ls";

/**
 * Warns if the queue's name is probably mistyped. Use it in a command that may be the first to use the queue, and call
 * it before the command's own request, which may create the queue.
 *
 * @param options with `mayBeNew`, it warns only if the name resembles that of another queue or of a job queue
 * @throws {CliError} if the name is invalid
 */
export async function warnOfUnknownQueue(
  context: ClientContext,
  queue: string,
  { mayBeNew = false }: { readonly mayBeNew?: boolean } = {},
): Promise<void> {
  validName("queue", queue);
  if (context.json) return;
  const unused = await check((options) => findUnused(context, queue, options));
  if (unused !== undefined) warnOfUnused(context, queue, unused, mayBeNew);
}

/**
 * Like {@link warnOfUnknownQueue}, for a command that makes no sense on a new queue.
 *
 * @param command the equivalent `jobs` command, to suggest if the name is that of a job queue
 * @throws {CliError} if the name is invalid, or if it is the `PREFIX:NAME` of a job queue and of no message queue
 */
export async function refuseJobQueue(context: ClientContext, queue: string, command: JobsCommand): Promise<void> {
  validName("queue", queue);
  const unused = await check((options) => findUnused(context, queue, options));
  if (unused === undefined) return;
  const { jobQueue, isListed } = unused;
  // Refuse only an exact `PREFIX:NAME`. A script may really mean to pause or purge a new message queue `mail`, even
  // though a job queue `bull:mail` exists.
  if (jobQueue !== queue || isListed) return warnOfUnused(context, queue, unused, false, command);
  throw new CliError("not_found", `found no message queue ${shownName(queue)}. ${jobQueueText(jobQueue, command)}`);
}

/** A queue to which nothing has been published. */
interface UnusedQueue {
  /**
   * Whether listings show the queue although it is unused, perhaps because an earlier command with the same typo
   * created it.
   */
  readonly isListed: boolean;
  /** A queue with a similar name. */
  readonly meant: string | undefined;
  /** The job queue that the `jobs` commands know by this name. */
  readonly jobQueue: string | undefined;
}

async function findUnused(
  context: ClientContext,
  queue: string,
  options: CallOptions,
): Promise<UnusedQueue | undefined> {
  // Usually the queue is in use. Its statistics show that and need one shard, whereas a listing needs all shards.
  if ((await context.call("queues.stats", { queue }, options)).published !== 0) return undefined;
  const key = withPrefix(queue);
  const [exact, all, jobs] = await Promise.all([
    context.call("queues.list", { prefix: queue, limit: 1 }, options),
    context.json ? undefined : context.call("queues.list", { limit: SEARCHED_NAMES }, options),
    // The token may have no grant for jobs.
    check(() => context.call("jobs.list", { prefix: key, limit: 1 }, options)),
  ]);
  const used = (all?.queues ?? []).filter((each) => each.published > 0 && each.queue !== queue);
  return {
    isListed: exact.queues[0]?.queue === queue,
    meant: mistypedName(
      queue,
      used.map((each) => each.queue),
    ),
    jobQueue: jobs?.queues[0]?.queue === key ? key : undefined,
  };
}

function warnOfUnused(
  context: ClientContext,
  queue: string,
  { isListed, meant, jobQueue }: UnusedQueue,
  mayBeNew: boolean,
  command: JobsCommand = "ls",
): void {
  if (jobQueue !== undefined) {
    context.warn(
      `this command concerns only the unused message queue ${shownName(queue)}. ${jobQueueText(jobQueue, command)}`,
    );
  } else if (meant !== undefined || !(isListed || mayBeNew)) {
    const finding = isListed ? "no message has been published to" : "found no queue";
    context.warn(`${finding} ${nameText(queue, meant)}; "mufakat queue ls" lists the queues.`);
  }
}

function jobQueueText(key: string, command: JobsCommand): string {
  const line = command === "ls" ? "ls" : `${command} ${shellWord(key)}`;
  return `${shownName(key)} is a job queue: use "mufakat jobs ${line}".`;
}

/** Like {@link warnOfUnknownQueue}. @param queue `PREFIX:NAME` */
export async function warnOfUnknownJobQueue(
  context: ClientContext,
  queue: string,
  { mayBeNew = false }: { readonly mayBeNew?: boolean } = {},
): Promise<void> {
  if (context.json) return;
  await check(async (options) => {
    const exact = await context.call("jobs.list", { prefix: queue, limit: 1 }, options);
    if (exact.queues[0]?.queue === queue) return;
    const { queues } = await context.call("jobs.list", { limit: SEARCHED_NAMES }, options);
    // Compare names without their prefixes. A common prefix would make unrelated names look alike, and a missing prefix
    // is a likely mistake.
    const nameOf = (key: string): string => key.slice(key.lastIndexOf(":") + 1);
    const keysByName = new Map(queues.map((each) => [nameOf(each.queue), each.queue]));
    const meant = keysByName.get(mistypedName(nameOf(queue), [...keysByName.keys()]) ?? "");
    if (meant === undefined && mayBeNew) return;
    context.warn(`found no job queue ${nameText(queue, meant)}; "mufakat jobs ls" lists the job queues.`);
  });
}

/** A failed check is silent: the command's own request decides the outcome. */
async function check<Result>(run: (options: CallOptions) => Promise<Result>): Promise<Result | undefined> {
  try {
    return await run({ retryMs: 0, signal: AbortSignal.timeout(CHECK_MS) });
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    return undefined;
  }
}

function nameText(name: string, meant: string | undefined): string {
  return meant === undefined ? shownName(name) : `${shownName(name)} (did you mean ${meant}?)`;
}
