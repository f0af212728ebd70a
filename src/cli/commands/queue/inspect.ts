import { knownFields } from "../../../api/parse-reply.ts";
import { browseMessages, listQueues, queueStatistics } from "../../../api/queues/views.ts";
import type { Input, Output } from "../../../client/operations.ts";
import type { CliContext } from "../../context.ts";
import { fieldFlag, numberFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printExactly, shortDuration, tableText } from "../../support/streams/output.ts";
import { validName } from "../../support/definition/names.ts";
import { messageParameter, queueParameter } from "./queue-flags.ts";
import { messageLine } from "./receive.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { allPages } from "../../support/cluster/cluster-client.ts";

type Figures = Output<"queues.list">["queues"][number];

const PAGE = 500;
const SHOWN_CHARACTERS = 80;

export const peekCommand = clientCommand({
  brief: "List messages without receiving them",
  details: ["Lists the oldest first. With --json, prints one line per message."],
  args: [queueParameter],
  flags: {
    state: fieldFlag(browseMessages.input, "state", "ready, delayed, in_flight or dead (default ready)", "STATE"),
    after: fieldFlag(browseMessages.input, "after", "Start after this message id", "ID"),
    limit: numberFlag(browseMessages.input, "limit", "Maximum number of messages, up to 1000 (default 100)", "N"),
  },
  async run(context, queue) {
    const { state, after, limit } = context.flags;
    validName("queue", queue);
    const input = { queue, state: state as Input<"queues.browse">["state"], after, limit };
    const output = await context.call("queues.browse", input);
    if (context.json) return printExactly(context, output.messages.map(messageLine).join(""));
    if (output.messages.length === 0)
      return context.process.stdout.write(`no message is ${output.state.replace("_", " ")}\n`);
    const hasReasons = output.messages.some(({ reason }) => reason !== undefined);
    const rows = output.messages.map((message) => [
      message.id,
      String(message.attempt),
      String(message.failures),
      String(message.priority),
      message.due_in_ms === 0 ? "" : shortDuration(message.due_in_ms),
      message.dead_reason ?? "",
      ...(hasReasons ? [cut(onOneLine(message.reason ?? ""))] : []),
      cut(jsonLine(message.data)),
    ]);
    const head = [
      "id",
      "attempts",
      "failed",
      "priority",
      "due in",
      "dead reason",
      ...(hasReasons ? ["reason"] : []),
      "data",
    ];
    context.process.stdout.write(tableText(context, head, rows));
  },
});

export const showCommand = clientCommand({
  brief: "Show one message without receiving it",
  args: [queueParameter, messageParameter],
  async run(context, queue, id) {
    const output = await context.call("queues.message", { queue: validName("queue", queue), id });
    if (context.json) return printExactly(context, messageLine(output));
    const rows = {
      id: output.id,
      state: output.state.replace("_", " "),
      attempts: output.attempt,
      failed: output.failures,
      priority: output.priority,
      ...(output.group !== undefined && { group: output.group }),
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
  args: [queueParameter],
  async run(context, queue) {
    validName("queue", queue);
    const statistics = await context.call("queues.stats", { queue });
    context.print(statistics, () => statisticsText(statistics));
  },
});

export const queueLsCommand = clientCommand({
  brief: "List queues",
  flags: { prefix: fieldFlag(listQueues.input, "prefix", "List only names with this prefix", "PREFIX") },
  async run(context) {
    const { prefix } = context.flags;
    const pages = await allPages((after = "") => context.call("queues.list", { prefix, after, limit: PAGE }));
    const queues = pages.flatMap((page) => page.queues);
    context.print({ queues }, () => queuesText(context, queues));
  },
});

function queuesText(context: CliContext, queues: readonly Figures[]): string {
  if (queues.length === 0) return "no queue has messages\n";
  const head = ["queue", "ready", "delayed", "in flight", "dead", "oldest", "receivers", ""];
  const rows = queues.map(({ queue, ready, delayed, in_flight: out, dead, oldest_ready_ms: ms, receivers, paused }) => [
    ...[queue, String(ready), String(delayed), String(out), String(dead)],
    ...[ms === null ? "" : shortDuration(ms), String(receivers), paused ? "paused" : ""],
  ]);
  return tableText(context, head, rows);
}

function statisticsText(statistics: Output<"queues.stats">): string {
  const { oldest_ready_ms: ms, ...others } = knownFields(queueStatistics.output, statistics);
  return columns({ ...others, oldest_ready: ms === null ? "none" : shortDuration(ms) });
}

/** Formats one aligned line per field. */
function columns(rows: Readonly<Record<string, string | number | boolean>>): string {
  const width = widthOf(rows);
  const lines = Object.entries(rows).map(
    ([name, value]) => plain`${name.replaceAll("_", " ").padEnd(width)}  ${String(value)}\n`,
  );
  return lines.join("");
}

function widthOf(rows: object): number {
  return Math.max(...Object.keys(rows).map((name) => name.length));
}

/** Reasons are often stack traces. */
function onOneLine(text: string): string {
  return text.replaceAll(/\s+/g, " ").trim();
}

function cut(data: string): string {
  return data.length > SHOWN_CHARACTERS ? `${data.slice(0, SHOWN_CHARACTERS)}…` : data;
}
