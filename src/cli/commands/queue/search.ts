import { dropMatches, groupErrors, searchMessages } from "../../../api/queues/search.ts";
import type { Input, Output } from "../../../library/client/operations.ts";
import type { CliContext } from "../../context.ts";
import { CliError, withProgress } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { checkQueueName } from "../../support/cluster/unknown-queues.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { fieldFlag, numberFlag, switchFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printExactly, tableText } from "../../support/streams/output.ts";
import { interruption } from "../../support/streams/pauses.ts";
import { type FilterFlags, filterFields, filterFlags, warnOfDataPrefix } from "../search/filter-flags.ts";
import { errorGroupsText, follow, followErrors, stopOnSignal } from "../search/follow.ts";
import { onOneLine, truncateCell } from "./inspect.ts";
import { queueParameter } from "./queue-flags.ts";
import { messageLine } from "./receive.ts";

type Match = Output<"queues.search">["messages"][number];
type State = Match["state"];

const DEFAULT_MATCHES = 100;

export const searchCommand = clientCommand({
  brief: "Find messages by their data, their error or their time",
  details: [
    "A message must meet all conditions. Its time is when it became a dead letter, or else when it was published. The data of an SQS message is its body.",
    "With --json, prints one line per message.",
  ],
  args: [queueParameter],
  flags: {
    ...filterFlags,
    id: fieldFlag(searchMessages, "id", "The message has this id", "ID"),
    state: fieldFlag(searchMessages, "state", "ready, delayed, in_flight or dead (default all)", "STATE"),
    limit: numberFlag(searchMessages, "limit", "Maximum number of messages, up to 1000 (default 100)", "N"),
    after: fieldFlag(searchMessages, "after", "Continue a search that has reached its limit", "CURSOR"),
  },
  async run(context, queue) {
    const { id, after: start, limit = DEFAULT_MATCHES } = context.flags;
    const state = context.flags.state as State | undefined;
    const input = { queue, id, state, ...filterFields(context.flags) };
    await checkQueueName(context, queue, { forJobs: "search" });
    // Keyed by id, because a message that changes state during the search can be found twice.
    const found = new Map<string, Match>();
    const { scanned, next } = await follow(context, {
      step: "searching",
      total: await sizeOf(context, queue, state),
      request: (after = start) => context.call("queues.search", { ...input, after, limit: limit - found.size }),
      take({ messages }) {
        for (const message of messages) found.set(message.id, message);
        return found.size < limit;
      },
    });
    const matches = [...found.values()];
    if (context.json) printExactly(context, matches.map(messageLine).join(""));
    else context.process.stdout.write(matchesText(context, matches, scanned));
    if (matches.length === 0) warnOfDataPrefix(context, context.flags);
    if (next !== undefined) context.warn(`More messages may match: continue with --after ${next}.`);
  },
});

export const errorsCommand = clientCommand({
  brief: "Count dead letters by their error",
  details: [
    "Groups by the first line of the last failure's reason, without e-mail addresses, ids, times and long numbers.",
  ],
  args: [queueParameter],
  flags: {
    ...filterFlags,
    state: fieldFlag(groupErrors, "state", "ready, delayed, in_flight or dead (default dead)", "STATE"),
  },
  async run(context, queue) {
    const state = (context.flags.state ?? "dead") as State;
    const input = { queue, state, ...filterFields(context.flags) };
    await checkQueueName(context, queue, { forJobs: "errors" });
    const request = (after: string | undefined) => context.call("queues.errors", { ...input, after });
    const result = await followErrors(context, request, await sizeOf(context, queue, state));
    context.print({ queue, ...result }, () => errorGroupsText(context, result.groups));
  },
});

/** The flags of a command that acts on all matches. */
export const bulkFlags = { ...filterFlags, dryRun: switchFlag("Count the matches, and change nothing") };
export const dropStateFlag = fieldFlag(
  dropMatches.input.in,
  "state",
  "With a filter: ready, delayed or dead (default dead with an error, else all three)",
  "STATE",
);

const ACTIONS = {
  redrive: {
    name: "queues.redriveMatches",
    step: "redriving",
    done: "redrove",
    noun: "dead letters",
    forJobs: "retry",
  },
  drop: { name: "queues.dropMatches", step: "dropping", done: "dropped", noun: "messages", forJobs: "rm" },
} as const;

/** Redrives or drops all messages that match the flags. */
export async function changeMatches(
  context: ClientContext<FilterFlags & { readonly dryRun: boolean; readonly state?: string | undefined }>,
  action: keyof typeof ACTIONS,
  queue: string,
): Promise<void> {
  const { name, step, done, noun, forJobs } = ACTIONS[action];
  const { dryRun } = context.flags;
  const state = context.flags.state as Input<"queues.dropMatches">["state"];
  const input = { queue, ...(state && { state }), ...filterFields(context.flags), dry_run: dryRun };
  await checkQueueName(context, queue, { forJobs });
  const tally = { count: 0, skipped: 0 };
  /** Set once a request may have changed messages that no reply has counted. */
  let atLeast: true | undefined;
  const request = async (after: string | undefined): Promise<Output<typeof name>> => {
    let sends = 0;
    const options = dryRun ? { repeatable: true } : { ...once(), onSend: () => void sends++ };
    const reply = await context.call(name, { ...input, after }, options);
    if (sends > 1 && reply.remembered === undefined) atLeast = true;
    return reply;
  };
  const counted = (): string => `${atLeast ? "at least " : ""}${tally.count}`;
  using stop = stopOnSignal(context);
  try {
    const { scanned, next } = await follow(context, {
      step: dryRun ? "counting" : step,
      total: await sizeOf(context, queue, action === "redrive" ? "dead" : state),
      request,
      take(reply) {
        tally.count += reply.count;
        tally.skipped += reply.skipped;
        return !stop.signal.aborted;
      },
    });
    if (next !== undefined) throw interruption();
    const rest =
      tally.skipped === 0 ? "" : `; ${tally.skipped} other matches were in flight, or had changed their state`;
    const text = plain`${dryRun ? `would ${action}` : done} ${counted()} of ${scanned} ${noun} in ${queue}${rest}\n`;
    context.print({ queue, dry_run: dryRun, ...tally, at_least: atLeast, scanned }, text);
  } catch (error) {
    if (dryRun || (tally.count === 0 && !stop.signal.aborted)) throw error;
    if (error instanceof CliError && error.code === "outcome_unknown") atLeast = true;
    throw withProgress(error, `Before that, the command ${done} ${counted()} ${noun}.`, tally);
  }
}

/** The number of messages to examine, for the progress bar. Undefined without a terminal, where there is no bar. */
async function sizeOf(context: ClientContext, queue: string, state: State | undefined): Promise<number | undefined> {
  if (context.process.stderr.isTTY !== true) return undefined;
  const counts = await context.call("queues.stats", { queue });
  return state === undefined ? counts.ready + counts.delayed + counts.in_flight + counts.dead : counts[state];
}

function matchesText(context: CliContext, matches: readonly Match[], scanned: number): string {
  if (matches.length === 0) return `none of ${scanned} messages matches\n`;
  const rows = matches.map((message) => [
    message.id,
    message.state.replace("_", " "),
    new Date(message.published_at_ms).toISOString(),
    truncateCell(onOneLine(message.reason ?? "")),
    truncateCell(jsonLine(message.data)),
  ]);
  return tableText(context, ["id", "state", "published", "reason", "data"], rows);
}
