import { setSchedule } from "../../../api/queues/schedules.ts";
import type { Input, Output } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { fieldFlag, numberFlag } from "../../support/definition/flags.ts";
import { jsonOf } from "../../support/streams/input.ts";
import { plain, tableText } from "../../support/streams/output.ts";
import { checkQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { checkExpiry, messageFlags, queueParameter } from "./queue-flags.ts";
import { clientCommand } from "../../support/definition/client-command.ts";

const scheduleParameter = { brief: "Name of the schedule", placeholder: "SCHEDULE" } as const;

export const scheduleSetCommand = clientCommand({
  brief: "Create or replace a schedule that publishes a message",
  details: [
    "Runs missed while there was no leader are made up once, unless --missed is skip.",
    "With --overlap skip, a run is skipped while the last message waits or is in flight.",
  ],
  args: [queueParameter, scheduleParameter, { brief: "The message", placeholder: "JSON" }],
  flags: {
    cron: fieldFlag(setSchedule, "cron", "Cron expression: five fields, or six with seconds first", "EXPRESSION"),
    every: numberFlag(setSchedule, "every", "Seconds between runs, instead of --cron", "SECONDS"),
    zone: fieldFlag(setSchedule, "zone", "Time zone, such as Asia/Jakarta (default UTC)", "ZONE"),
    missed: fieldFlag(setSchedule, "missed", "Policy for missed runs: once or skip (default once)", "HOW"),
    overlap: fieldFlag(setSchedule, "overlap", "Policy for overlaps: allow or skip (default allow)", "HOW"),
    ...messageFlags,
    create: createFlag,
  },
  async run(context, queue, schedule, message) {
    const { create, ...fields } = context.flags;
    if ((fields.cron === undefined) === (fields.every === undefined)) {
      throw new CliError("usage", "Give either --cron or --every.");
    }
    checkExpiry(fields);
    const data = jsonOf(new TextEncoder().encode(message), "the message");
    const missed = fields.missed as Input<"schedules.set">["missed"];
    const overlap = fields.overlap as Input<"schedules.set">["overlap"];
    await checkQueueName(context, queue, { create });
    const input = { queue, schedule, data, ...fields, missed, overlap } as const;
    const set = await context.call("schedules.set", input, { repeatable: true });
    const next = new Date(set.next_at_ms).toISOString();
    context.print(set, plain`${schedule} publishes to ${queue}, next at ${next}\n`);
  },
});

export const scheduleLsCommand = clientCommand({
  brief: "List a queue's schedules",
  args: [queueParameter],
  async run(context, queue) {
    await checkQueueName(context, queue);
    const listed = await context.call("schedules.list", { queue });
    const skips = listed.schedules.some(({ skipped }) => skipped !== undefined);
    const head = ["schedule", "cron", "zone", "fired", "next", ...(skips ? ["skipped"] : [])];
    context.print(listed, () =>
      listed.schedules.length === 0
        ? plain`${queue} has no schedule\n`
        : tableText(context, head, listed.schedules.map(scheduleRow)),
    );
  },
});

function scheduleRow({
  schedule,
  cron,
  zone,
  fired_at_ms: fired,
  next_at_ms: next,
  skipped,
}: Output<"schedules.list">["schedules"][number]): string[] {
  return [
    schedule,
    cron,
    zone,
    formatInstant(fired),
    formatInstant(next),
    ...(skipped === undefined ? [] : [String(skipped)]),
  ];
}

export const scheduleRmCommand = clientCommand({
  brief: "Remove a schedule",
  details: ["Messages that it already published are kept."],
  args: [queueParameter, scheduleParameter],
  async run(context, queue, schedule) {
    await checkQueueName(context, queue);
    const removed = await context.call("schedules.remove", { queue, schedule }, once());
    context.print(removed, plain`${schedule} was removed\n`);
  },
});

function formatInstant(ms: number | null): string {
  return ms === null ? "" : new Date(ms).toISOString();
}
