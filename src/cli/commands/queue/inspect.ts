import { isFull } from "../../../core/kernel/full-queue.ts";
import { knownFields } from "../../../api/parse-reply.ts";
import { browseMessages, listQueues, queueStatistics } from "../../../api/queues/views.ts";
import type { Input, Output } from "../../../library/client/operations.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { CliContext } from "../../context.ts";
import { CliError } from "../../support/cli-error.ts";
import { fieldFlag, numberFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printExactly, shortDuration, tableText } from "../../support/streams/output.ts";
import { checkQueueName } from "../../support/cluster/unknown-queues.ts";
import { messageParameter, queueParameter } from "./queue-flags.ts";
import { messageLine } from "./receive.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { allPages } from "../../support/cluster/cluster-client.ts";

type Figures = Output<"queues.list">["queues"][number];

const PAGE = 500;
const SHOWN_CHARACTERS = 80;

export const peekCommand = clientCommand({
  brief: "List messages without receiving them",
  details: ["Lists the oldest first. With --json, prints one line per message."],
  args: [queueParameter],
  flags: {
    state: fieldFlag(browseMessages, "state", "ready, delayed, in_flight or dead (default ready)", "STATE"),
    after: fieldFlag(browseMessages, "after", "Start after this message id", "ID"),
    limit: numberFlag(browseMessages, "limit", "Maximum number of messages, up to 1000 (default 100)", "N"),
  },
  async run(context, queue) {
    const { state, after, limit } = context.flags;
    await checkQueueName(context, queue, { forJobs: "search" });
    const input = { queue, state: state as Input<"queues.browse">["state"], after, limit };
    const output = await context.call("queues.browse", input);
    if (context.json) return printExactly(context, output.messages.map(messageLine).join(""));
    if (output.messages.length === 0)
      return context.process.stdout.write(`no message is ${output.state.replace("_", " ")}\n`);
    const hasReasons = output.messages.some(({ reason }) => reason !== undefined);
    const hasEvents = output.messages.some(({ topic }) => topic !== undefined);
    const rows = output.messages.map((message) => [
      message.id,
      String(message.attempt),
      String(message.failures),
      String(message.priority),
      message.due_in_ms === 0 ? "" : shortDuration(message.due_in_ms),
      message.dead_reason ?? "",
      ...(hasEvents ? [message.topic ?? "", message.key ?? ""].map(truncateCell) : []),
      ...(hasReasons ? [truncateCell(onOneLine(message.reason ?? ""))] : []),
      truncateCell(jsonLine(message.data)),
    ]);
    const head = [
      "id",
      "attempts",
      "failed",
      "priority",
      "due in",
      "dead reason",
      ...(hasEvents ? ["topic", "key"] : []),
      ...(hasReasons ? ["reason"] : []),
      "data",
    ];
    context.process.stdout.write(tableText(context, head, rows));
    if (output.next !== undefined && rows.length !== limit)
      context.warn(`There are more messages: continue with --after ${output.next}.`);
  },
});

export const showCommand = clientCommand({
  brief: "Show one message without receiving it",
  args: [queueParameter, messageParameter],
  async run(context, queue, id) {
    await checkQueueName(context, queue, { forJobs: "search" });
    const output = await context.call("queues.message", { queue, id });
    if (context.json) return printExactly(context, messageLine(output));
    const rows = {
      id: output.id,
      state: output.state.replace("_", " "),
      attempts: output.attempt,
      failed: output.failures,
      priority: output.priority,
      ...(output.group !== undefined && { group: output.group }),
      ...(output.topic !== undefined && { topic: output.topic }),
      ...(output.key !== undefined && { key: output.key }),
      published: new Date(output.published_at_ms).toISOString(),
      ...(output.due_in_ms > 0 && { "due in": shortDuration(output.due_in_ms) }),
      ...(output.dead_reason !== undefined && { "dead reason": output.dead_reason }),
      ...(output.reason !== undefined && { reason: onOneLine(output.reason) }),
    };
    context.process.stdout.write(columns(rows));
    printExactly(context, `${"data".padEnd(widthOf(rows))}  ${jsonLine(output.data)}\n`);
  },
});

export const statsCommand = clientCommand({
  brief: "Show a queue's statistics",
  details: ["Without --json, also counts the queue's workers."],
  args: [queueParameter],
  async run(context, queue) {
    await checkQueueName(context, queue);
    const statistics = await context.call("queues.stats", { queue });
    const workers = context.json ? undefined : await countWorkers(context, queue);
    context.print(statistics, () => statisticsText(statistics, workers));
  },
});

export const workersCommand = clientCommand({
  brief: "List a queue's workers",
  details: [
    "Shows each worker's client name and the messages that it holds. A worker that has died stays in the list for " +
      `${limits.workerKeepMs / 1000} s. Plain receivers are not listed.`,
  ],
  args: [queueParameter],
  async run(context, queue) {
    await checkQueueName(context, queue);
    const output = await context.call("queues.workers", { queue });
    context.print(output, () => workersText(context, output));
  },
});

export const queueLsCommand = clientCommand({
  brief: "List queues",
  flags: { prefix: fieldFlag(listQueues, "prefix", "List only names with this prefix", "PREFIX") },
  async run(context) {
    const { prefix } = context.flags;
    const pages = await allPages((after = "") => context.call("queues.list", { prefix, after, limit: PAGE }));
    const queues = pages.flatMap((page) => page.queues);
    context.print({ queues }, () => formatQueueTable(context, queues));
  },
});

function formatQueueTable(context: CliContext, queues: readonly Figures[]): string {
  if (queues.length === 0) return "no queue has messages\n";
  const head = ["queue", "ready", "delayed", "in flight", "dead", "oldest", "receivers", ""];
  const rows = queues.map((each) => [
    each.queue,
    ...[each.ready, each.delayed, each.in_flight, each.dead].map(String),
    each.oldest_ready_ms === null ? "" : shortDuration(each.oldest_ready_ms),
    String(each.receivers),
    remarksOn(each),
  ]);
  return tableText(context, head, rows);
}

function remarksOn(figures: Figures): string {
  const { paused, push, fifo, dead_letter_queue: target } = figures;
  const kind = fifo !== undefined && (fifo ? "SQS FIFO" : "SQS");
  const pushed = push !== undefined && (push === "working" ? "push" : `push ${push}`);
  return [paused && "paused", isFull(figures) && "full", pushed, kind, target && `dead letters go to ${target}`]
    .filter(Boolean)
    .join(", ");
}

function workersText(context: CliContext, { queue, workers, truncated }: Output<"queues.workers">): string {
  if (workers.length === 0) return plain`${queue} has no workers\n`;
  const rows = workers.map(({ name, in_flight: held, capacity, last_seen_ms: ms, stopping }) => [
    name,
    `${held} of ${capacity}`,
    `${shortDuration(ms)} ago`,
    stopping ? "stopping" : "",
  ]);
  const table = tableText(context, ["worker", "in flight", "last seen", ""], rows);
  return truncated ? `${table}more workers are not shown\n` : table;
}

/** @returns undefined if the cluster cannot tell */
async function countWorkers(context: ClientContext, queue: string): Promise<string | undefined> {
  try {
    const { workers, truncated } = await context.call("queues.workers", { queue }, { retryMs: 0 });
    return truncated ? `more than ${workers.length}` : String(workers.length);
  } catch (error) {
    if (error instanceof CliError) return undefined;
    throw error;
  }
}

function statisticsText(statistics: Output<"queues.stats">, workers: string | undefined): string {
  const { oldest_ready_ms: ms, ...others } = knownFields(queueStatistics.output, statistics);
  const rows = { ...others, oldest_ready: ms === null ? "none" : shortDuration(ms) };
  return columns(workers === undefined ? rows : { ...rows, workers });
}

/** Formats one aligned line per field. */
export function columns(rows: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const width = widthOf(rows);
  const lines = Object.entries(rows).map(
    ([name, value]) => plain`${name.replaceAll("_", " ").padEnd(width)}  ${String(value)}\n`,
  );
  return lines.join("");
}

function widthOf(rows: object): number {
  return Math.max(...Object.keys(rows).map((name) => name.length));
}

/** Collapses white space, because a failure's reason is often a stack trace of many lines. */
export function onOneLine(text: string): string {
  return text.replaceAll(/\s+/g, " ").trim();
}

export function truncateCell(data: string): string {
  return data.length > SHOWN_CHARACTERS ? `${data.slice(0, SHOWN_CHARACTERS)}…` : data;
}
