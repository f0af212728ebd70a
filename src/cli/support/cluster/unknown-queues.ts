/**
 * Checks the name of a queue or job queue. A queue exists from its first use, so the cluster treats a mistyped name, or
 * the name of the other kind of queue, as an empty queue and reports no error.
 */
import { withPrefix } from "../../../api/job-queue/fields.ts";
import { shownName } from "../../../api/names.ts";
import { shellWord } from "../../../api/text/shell-word.ts";
import { mistypedName } from "../../../api/text/spelling.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import { CliError } from "../cli-error.ts";
import type { ClientContext } from "../definition/client-command.ts";
import { switchFlag } from "../definition/flags.ts";
import { validName } from "../definition/names.ts";

/**
 * The longest that a check of a name may delay its command. A listing of queues waits for every shard to answer, even a
 * shard without a leader.
 */
const CHECK_MS = 2_000;
/** How many names are searched for a suggestion. */
export const SEARCHED_NAMES = 1_000;

export type JobsCommand = "pause" | "resume" | "retry" | "rm" | "search" | "errors" | "purge" | "ls";

/** The flag of a command that may set up a queue on purpose, before its first message or job. */
export const createFlag = switchFlag(
  "Act even if the queue does not exist yet, or a queue of the other kind has its name",
);

interface Expectation {
  /**
   * - `new`: the command is a queue's usual first use. It warns only of a name that resembles another, and refuses a
   *   name that only the other kind of queue has.
   * - `awaited`: the command waits for the queue's first use. It only warns.
   * - `any`: it warns of a missing queue, and refuses a name that only the other kind of queue has.
   * - `existing`: it refuses a missing queue too, because it would seem to work while the intended queue goes on.
   */
  readonly expects?: "new" | "awaited" | "any" | "existing";
  /** The command's `--create`, if it has that flag. */
  readonly create?: boolean | undefined;
}

/**
 * Call it before the command's own request, which may create the queue.
 *
 * @param options `forJobs` is the equivalent `jobs` command, to suggest if the name is that of a job queue
 * @throws {CliError} if the name is invalid or refused
 */
export async function checkQueueName(
  context: ClientContext,
  queue: string,
  { expects = "any", create, forJobs = "ls" }: Expectation & { readonly forJobs?: JobsCommand } = {},
): Promise<void> {
  validName("queue", queue);
  const onlyWarns = expects === "awaited";
  if (create === true || (context.json && onlyWarns)) return;
  const unused = await lookUp(expects, (options) => findUnused(context, queue, options));
  if (unused === undefined) return;
  const { isListed, meant, jobQueue } = unused;
  const mayRefuse = !isListed && !onlyWarns;
  if (jobQueue !== undefined) {
    const line = forJobs === "ls" ? "ls" : `${forJobs} ${shellWord(jobQueue)}`;
    const remedy = `${shownName(jobQueue)} is a job queue: use "mufakat jobs ${line}".`;
    // An earlier mistake may have left an unused queue behind. Commands without --create can still clear it away.
    if (mayRefuse || create === false)
      throw refusal(`found no message queue ${shownName(queue)}${isListed ? " in use" : ""}. ${remedy}`, create);
    if (!context.json)
      context.warn(`this command concerns only the unused message queue ${shownName(queue)}. ${remedy}`);
    return;
  }
  const finding = isListed ? "no message has been published to" : "found no queue";
  const text = `${finding} ${nameText(queue, meant)}; "mufakat queue ls" lists the queues.`;
  if (mayRefuse && expects === "existing") throw refusal(text, create);
  if (!context.json && (meant !== undefined || (!isListed && (expects === "any" || expects === "awaited"))))
    context.warn(text);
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
    check((quick) => context.call("jobs.list", { prefix: key, limit: 1 }, quick)),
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

/** Like {@link checkQueueName}. @param queue `PREFIX:NAME` */
export async function checkJobQueueName(
  context: ClientContext,
  queue: string,
  { expects = "any", create }: Expectation = {},
): Promise<void> {
  if (create === true) return;
  const missing = await lookUp(expects, (options) => findMissingJobQueue(context, queue, options));
  if (missing === undefined) return;
  const { meant, messageQueue } = missing;
  const text =
    messageQueue === undefined
      ? `found no job queue ${nameText(queue, meant)}; "mufakat jobs ls" lists the job queues.`
      : `found no job queue ${shownName(queue)}. ${shownName(messageQueue)} is a message queue: use "mufakat queue".`;
  if (expects === "existing" || messageQueue !== undefined) throw refusal(text, create);
  if (!context.json && (expects === "any" || meant !== undefined)) context.warn(text);
}

async function findMissingJobQueue(
  context: ClientContext,
  queue: string,
  options: CallOptions,
): Promise<{ readonly meant: string | undefined; readonly messageQueue: string | undefined } | undefined> {
  // Usually the queue exists. Its statistics show that and need one shard, whereas a listing needs all shards.
  if ((await context.call("jobs.stats", { queue }, options)).exists) return undefined;
  const typed = queue.replace(/^bull:/, "");
  const [{ queues }, messages] = await Promise.all([
    context.call("jobs.list", { limit: SEARCHED_NAMES }, options),
    // The token may have no grant for messages.
    check((quick) => context.call("queues.stats", { queue: typed }, quick)),
  ]);
  // Compare names without their prefixes. A common prefix would make unrelated names look alike, and a missing prefix
  // is a likely mistake.
  const nameOf = (key: string): string => key.slice(key.lastIndexOf(":") + 1);
  const keysByName = new Map(queues.map((each) => [nameOf(each.queue), each.queue]));
  const meant = keysByName.get(mistypedName(nameOf(queue), [...keysByName.keys()]) ?? "");
  return { meant, messageQueue: messages?.published ? typed : undefined };
}

function refusal(text: string, create: boolean | undefined): CliError {
  return new CliError("not_found", create === false ? `${text} If you mean a new queue, add --create.` : text);
}

/** A command that needs an existing queue fails if it cannot tell. Any other goes on. */
function lookUp<Result>(
  expects: Expectation["expects"],
  run: (options: CallOptions) => Promise<Result>,
): Promise<Result | undefined> {
  return expects === "existing" ? run({}) : check(run);
}

/** A failed check is silent: the command's own request decides the outcome. */
export async function check<Result>(run: (options: CallOptions) => Promise<Result>): Promise<Result | undefined> {
  try {
    return await run({ retryMs: 0, signal: AbortSignal.timeout(CHECK_MS) });
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    return undefined;
  }
}

export function nameText(name: string, meant: string | undefined): string {
  return meant === undefined ? shownName(name) : `${shownName(name)} (did you mean ${meant}?)`;
}
