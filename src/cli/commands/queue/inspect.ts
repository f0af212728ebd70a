import { buildCommand } from "@stricli/core";
import { knownFields } from "../../../api/parse-reply.ts";
import { browseMessages, listQueues, queueStatistics } from "../../../api/queues/views.ts";
import type { Caller } from "../../../client/caller.ts";
import type { Input, Output } from "../../../client/operations.ts";
import { ask, clusterClient } from "../../support/cluster-client.ts";
import type { CliContext } from "../../context.ts";
import { type ClientFlags, clusterFlags, fieldFlag, jsonFlag, numberFlag } from "../../support/flags.ts";
import { help } from "../../support/help.ts";
import { jsonLine, jsonText, plain, printExactly, shortDuration, tableText } from "../../support/output.ts";
import { validName } from "../../support/names.ts";
import { clusterTarget } from "../../support/target.ts";
import { messageParameter, queueParameter } from "./queue-flags.ts";
import { messageLine } from "./receive.ts";

type Figures = Output<"queues.list">["queues"][number];

const PAGE = 500;
const SHOWN_CHARACTERS = 80;

export const peekCommand = buildCommand<
  ClientFlags & { readonly state?: string; readonly after?: string; readonly limit?: number },
  [string],
  CliContext
>({
  docs: help({
    brief: "List messages without receiving them",
    details: ["Lists the oldest first. With --json, prints one line per message."],
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [queueParameter] },
    flags: {
      state: fieldFlag(browseMessages.input, "state", "ready, delayed, in_flight or dead (default ready)", "STATE"),
      after: fieldFlag(browseMessages.input, "after", "Start after this message id", "ID"),
      limit: numberFlag(browseMessages.input, "limit", "Maximum number of messages, up to 1000 (default 100)", "N"),
      ...clusterFlags,
      json: jsonFlag,
    },
  },
  async func({ state, after, limit, ...flags }, queue) {
    validName("queue", queue);
    const client = clusterClient(clusterTarget(flags, this.environment));
    const input = { queue, state: state as Input<"queues.browse">["state"], after, limit };
    const output = await ask(client, "queues.browse", input);
    if (flags.json) return printExactly(this, output.messages.map(messageLine).join(""));
    if (output.messages.length === 0)
      return this.process.stdout.write(`no message is ${output.state.replace("_", " ")}\n`);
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
    this.process.stdout.write(tableText(this, head, rows));
  },
});

export const showCommand = buildCommand<ClientFlags, [string, string], CliContext>({
  docs: help({ brief: "Show one message without receiving it" }),
  parameters: {
    positional: { kind: "tuple", parameters: [queueParameter, messageParameter] },
    flags: { ...clusterFlags, json: jsonFlag },
  },
  async func(flags, queue, id) {
    const client = clusterClient(clusterTarget(flags, this.environment));
    const output = await ask(client, "queues.message", { queue: validName("queue", queue), id });
    if (flags.json) return printExactly(this, messageLine(output));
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
    this.process.stdout.write(columns(rows));
    printExactly(this, `${"data".padEnd(widthOf(rows))}  ${jsonLine(output.data)}\n`);
  },
});

export const statsCommand = buildCommand<ClientFlags, [string], CliContext>({
  docs: help({ brief: "Show a queue's statistics" }),
  parameters: {
    positional: { kind: "tuple", parameters: [queueParameter] },
    flags: { ...clusterFlags, json: jsonFlag },
  },
  async func(flags, queue) {
    validName("queue", queue);
    const client = clusterClient(clusterTarget(flags, this.environment));
    const statistics = await ask(client, "queues.stats", { queue });
    this.process.stdout.write(flags.json ? jsonText(statistics) : statisticsText(statistics));
  },
});

export const queueLsCommand = buildCommand<ClientFlags & { readonly prefix?: string }, [], CliContext>({
  docs: help({ brief: "List queues" }),
  parameters: {
    flags: {
      prefix: fieldFlag(listQueues.input, "prefix", "List only names with this prefix", "PREFIX"),
      ...clusterFlags,
      json: jsonFlag,
    },
  },
  async func(flags) {
    const client = clusterClient(clusterTarget(flags, this.environment));
    const queues = await allQueues(client, flags.prefix);
    this.process.stdout.write(flags.json ? jsonText({ queues }) : queuesText(this, queues));
  },
});

async function allQueues(client: Caller, prefix: string | undefined): Promise<Figures[]> {
  const queues: Figures[] = [];
  for (let after: string | undefined = ""; after !== undefined;) {
    const page: Output<"queues.list"> = await ask(client, "queues.list", { prefix, after, limit: PAGE });
    queues.push(...page.queues);
    after = page.next;
  }
  return queues;
}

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
