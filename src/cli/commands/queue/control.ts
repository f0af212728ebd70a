import { knownFields } from "../../../api/parse-reply.ts";
import {
  changeDefaults,
  changeSettings,
  readSettings,
  DEFAULT_REDRIVE,
  redriveQueue,
} from "../../../api/queues/control.ts";
import type { Input, OperationName, Output } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { numberFlag, switchFlag } from "../../support/definition/flags.ts";
import { plain } from "../../support/streams/output.ts";
import { type JobsCommand, checkQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { hasFilter } from "../search/filter-flags.ts";
import { messageParameter, queueParameter } from "./queue-flags.ts";
import { bulkFlags, changeMatches, dropStateFlag } from "./search.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { snakeCase } from "../../../api/queues/declared.ts";
import { QUEUE_SETTINGS } from "../../../core/queue/queue-settings.ts";

export const purgeCommand = clientCommand({
  brief: "Delete a queue's ready and delayed messages",
  details: ["Messages in flight are kept."],
  args: [queueParameter],
  flags: { dead: switchFlag("Delete the dead letters instead") },
  async run(context, queue) {
    const { dead } = context.flags;
    const result = await sendQueueChange(context, "queues.purge", { queue, part: dead ? "dead" : "live" });
    context.print(result, plain`dropped ${result.purged} messages from ${queue}\n`);
  },
});

export const deleteCommand = clientCommand({
  brief: "Delete a queue with all its messages, settings and schedules",
  details: ["Messages in flight and dead letters are deleted too. A later publish starts a new queue."],
  args: [queueParameter],
  async run(context, queue) {
    const result = await sendQueueChange(context, "queues.delete", { queue });
    context.print(result, plain`deleted ${queue} with ${result.purged} messages\n`);
  },
});

export const dropCommand = clientCommand({
  brief: "Delete one message, or all that match a filter",
  details: ["A message in flight cannot be deleted. The filter is that of `queue search`."],
  args: [queueParameter, { ...messageParameter, optional: true }],
  flags: { ...bulkFlags, state: dropStateFlag },
  async run(context, queue, id) {
    const { dryRun, state } = context.flags;
    const isFiltered = hasFilter(context.flags);
    if (id === undefined) {
      if (isFiltered) return changeMatches(context, "drop", queue);
      throw new CliError(
        "usage",
        'give a message id, or a filter such as --text. "mufakat queue purge" deletes all messages.',
      );
    }
    if (isFiltered || dryRun || state !== undefined) {
      throw new CliError("usage", "a filter, --state and --dry-run cannot be combined with a message id.");
    }
    const result = await sendQueueChange(context, "queues.drop", { queue, id });
    context.print(result, plain`dropped message ${result.id} from ${queue}\n`);
  },
});

export const redriveCommand = clientCommand({
  brief: "Requeue dead letters",
  details: [
    "Requeues the given message, or the oldest first, as if they had never been delivered.",
    "Without an id, it also moves the dead letters of SQS back: those of the given queue, or all in the given dead-letter queue.",
    "With a filter, as in `queue search`, it requeues all of the queue's own dead letters that match.",
  ],
  args: [queueParameter, { ...messageParameter, optional: true }],
  flags: {
    max: numberFlag(redriveQueue, "max", "Maximum number to requeue, up to 1000 (default 1000)", "N"),
    ...bulkFlags,
  },
  async run(context, queue, id) {
    const { max, dryRun } = context.flags;
    if (hasFilter(context.flags)) {
      if ((id ?? max) === undefined) return changeMatches(context, "redrive", queue);
      throw new CliError("usage", "a filter cannot be combined with a message id or --max.");
    }
    if (dryRun) throw new CliError("usage", '--dry-run needs a filter. "mufakat queue stats" counts all dead letters.');
    if (id !== undefined) {
      if (max !== undefined) throw new CliError("usage", "--max cannot be combined with a message id.");
      const result = await sendQueueChange(context, "queues.redriveMessage", { queue, id });
      return context.print(result, plain`message ${id} of ${queue} is ready again\n`);
    }
    const result = await sendQueueChange(context, "queues.redrive", { queue, max });
    const { redriven, dead_letter_queue: from } = result;
    if (from !== queue && max === undefined && redriven === DEFAULT_REDRIVE) {
      context.warn(`${queue} may have more dead letters than these ${redriven}: run the command again.`);
    }
    if (from === undefined) return context.print(result, plain`${redriven} dead letters of ${queue} are ready again\n`);
    const target = from === queue ? "their queues" : queue;
    const rest = from === queue ? await describeRest(context, queue) : "";
    context.print(result, plain`moved ${redriven} dead letters from ${from} back to ${target}\n` + rest);
  },
});

export const pauseCommand = clientCommand({
  brief: "Pause delivery",
  details: ["Publishing and acking continue."],
  args: [queueParameter],
  flags: { create: createFlag },
  async run(context, queue) {
    await checkQueueName(context, queue, { expects: "existing", create: context.flags.create, forJobs: "pause" });
    const result = await context.call("queues.pause", { queue }, once());
    context.print(result, plain`${queue} is paused\n`);
  },
});

export const resumeCommand = clientCommand({
  brief: "Resume delivery",
  args: [queueParameter],
  async run(context, queue) {
    await checkQueueName(context, queue, { expects: "existing", forJobs: "resume" });
    const result = await context.call("queues.resume", { queue }, once());
    context.print(result, plain`${queue} is resumed\n`);
  },
});

const settingFlags = Object.fromEntries(
  QUEUE_SETTINGS.map(({ name, unit, brief }) => [
    name,
    numberFlag(changeSettings, snakeCase(name), brief, unit === "ms" ? "SECONDS" : "N"),
  ]),
);

export const settingsCommand = clientCommand({
  brief: "Show or change a queue's settings",
  details: ["Only the settings given as flags are changed."],
  args: [queueParameter],
  flags: { ...settingFlags, create: createFlag },
  async run(context, queue) {
    const { create, ...given } = context.flags;
    const changes = Object.entries(given).filter(([, value]) => value !== undefined);
    const fields = Object.fromEntries(changes.map(([name, value]) => [snakeCase(name), value]));
    await checkQueueName(context, queue, { create });
    const settings =
      changes.length === 0
        ? await readAllSettings(context, queue)
        : await context.call("queues.configure", { queue, ...fields }, { repeatable: true });
    context.print(settings, () => settingsText(knownFields(readSettings.output, settings)));
  },
});

export const defaultsCommand = clientCommand({
  brief: "Show or change the default size limits of queues",
  details: [
    "The defaults apply to queues without limits of their own. A full queue refuses publishes (backpressure), and loses nothing. Job queues have a separate limit: see `mufakat jobs bound`.",
  ],
  flags: {
    maxMessages: numberFlag(
      changeDefaults,
      "max_messages",
      "Maximum messages per queue, in any state; 0: no limit",
      "N",
    ),
    maxBytes: numberFlag(changeDefaults, "max_bytes", "Maximum bytes of messages per queue; 0: no limit", "N"),
  },
  async run(context) {
    const { maxMessages: max_messages, maxBytes: max_bytes } = context.flags;
    const call =
      (max_messages ?? max_bytes) === undefined
        ? context.call("queues.defaults", {})
        : context.call("queues.setDefaults", { max_messages, max_bytes }, { repeatable: true });
    const found = await call;
    const bounds = settingsText({ max_messages: found.max_messages || "", max_bytes: found.max_bytes || "" });
    context.print(found, found.partial ? `${bounds}Some shards have other bounds: repeat the last change.\n` : bounds);
  },
});

/** Says what a redrive has left in a dead-letter queue, if anything. */
async function describeRest(context: ClientContext, queue: string): Promise<string> {
  // The redrive has succeeded, so a failed read must not fail the command.
  const figures = await context.call("queues.stats", { queue }, { retryMs: 0 }).catch(() => undefined);
  const count = figures === undefined ? 0 : figures.ready + figures.delayed + figures.in_flight;
  if (count === 0) return "";
  return plain`${count} stay in ${queue}: they exceed --max, are new or not visible, or came from no queue that still uses it\n`;
}

/** Reads a queue's settings and, for an SQS queue, the queues whose dead letters move to it. */
async function readAllSettings(context: ClientContext, queue: string): Promise<Output<"queues.settings">> {
  const settings = await context.call("queues.settings", { queue });
  if (settings.fifo === undefined) return settings;
  return context.call("queues.settings", { queue, include: "sources" }, { retryMs: 0 }).catch((error: unknown) => {
    // The outage of another shard must not hide this queue's settings.
    if (error instanceof CliError) return settings;
    throw error;
  });
}

/** For each operation on a message queue, the `jobs` command that does the same for a job queue. */
const FOR_JOBS = {
  "queues.purge": "purge",
  "queues.delete": "purge",
  "queues.drop": "rm",
  "queues.redrive": "retry",
  "queues.redriveMessage": "retry",
} as const satisfies Partial<Record<OperationName, JobsCommand>>;

/** Sends one change with an idempotency key, so that retries are safe. */
async function sendQueueChange<Name extends keyof typeof FOR_JOBS>(
  context: ClientContext,
  name: Name,
  input: Input<Name> & { readonly queue: string },
): Promise<Output<Name>> {
  await checkQueueName(context, input.queue, { forJobs: FOR_JOBS[name] });
  return context.call(name, input, once());
}

function settingsText(settings: Readonly<Record<string, unknown>>): string {
  const { queue: _queue, node: _node, durability: _durability, ...shown } = settings;
  const width = Math.max(...Object.keys(shown).map((name) => name.length));
  return Object.entries(shown)
    .map(([name, value]) => `${name.padEnd(width)}  ${String(value) || "none"}\n`)
    .join("");
}
