import { setSchedule } from "../../../api/queues/schedules.ts";
import type { Input, Output } from "../../../client/operations.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { fieldFlag, fieldParser, requiredFlag } from "../../support/definition/flags.ts";
import { jsonOf } from "../../support/streams/input.ts";
import { plain, tableText } from "../../support/streams/output.ts";
import { validName } from "../../support/definition/names.ts";
import { checkExpiry, messageFlags, queueParameter } from "./queue-flags.ts";
import { clientCommand } from "../../support/definition/client-command.ts";

const scheduleParameter = { brief: "Name of the schedule", placeholder: "SCHEDULE" } as const;

export const scheduleSetCommand = clientCommand({
  brief: "Create or replace a schedule that publishes a message",
  details: ["Runs missed while there was no leader are made up once, unless --missed is skip."],
  args: [queueParameter, scheduleParameter, { brief: "The message", placeholder: "JSON" }],
  flags: {
    cron: requiredFlag(
      "Cron expression: five fields, or six with seconds first",
      "EXPRESSION",
      fieldParser("--cron", setSchedule.input.shape.cron),
    ),
    zone: fieldFlag(setSchedule.input, "zone", "Time zone, such as Asia/Jakarta (default UTC)", "ZONE"),
    missed: fieldFlag(setSchedule.input, "missed", "Policy for missed runs: once or skip (default once)", "HOW"),
    ...messageFlags,
  },
  async run(context, queue, schedule, message) {
    const fields = context.flags;
    checkExpiry(fields);
    const data = jsonOf(new TextEncoder().encode(message), "the message");
    const missed = fields.missed as Input<"schedules.set">["missed"];
    const input = { queue: validName("queue", queue), schedule, data, ...fields, missed };
    const set = await context.call("schedules.set", input, { repeatable: true });
    const next = new Date(set.next_at_ms).toISOString();
    context.print(set, plain`${schedule} publishes to ${queue}, next at ${next}\n`);
  },
});

export const scheduleLsCommand = clientCommand({
  brief: "List a queue's schedules",
  args: [queueParameter],
  async run(context, queue) {
    const listed = await context.call("schedules.list", { queue: validName("queue", queue) });
    context.print(listed, () =>
      listed.schedules.length === 0
        ? plain`${queue} has no schedule\n`
        : tableText(context, ["schedule", "cron", "zone", "fired", "next"], listed.schedules.map(rowOf)),
    );
  },
});

function rowOf({
  schedule,
  cron,
  zone,
  fired_at_ms: fired,
  next_at_ms: next,
}: Output<"schedules.list">["schedules"][number]): string[] {
  return [schedule, cron, zone, instant(fired), instant(next)];
}

export const scheduleRmCommand = clientCommand({
  brief: "Remove a schedule",
  details: ["Messages that it already published are kept."],
  args: [queueParameter, scheduleParameter],
  async run(context, queue, schedule) {
    const removed = await context.call("schedules.remove", { queue: validName("queue", queue), schedule }, once());
    context.print(removed, plain`${schedule} was removed\n`);
  },
});

function instant(ms: number | null): string {
  return ms === null ? "" : new Date(ms).toISOString();
}
