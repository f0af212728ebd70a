import { buildCommand } from "@stricli/core";
import { setSchedule } from "../../../api/queues/schedules.ts";
import type { Input } from "../../../client/operations.ts";
import { ask, clusterClient, once } from "../../support/cluster-client.ts";
import type { CliContext } from "../../context.ts";
import { type ClientFlags, clusterFlags, fieldFlag, fieldParser, jsonFlag, ownFlags } from "../../support/flags.ts";
import { help } from "../../support/help.ts";
import { jsonOf } from "../../support/input.ts";
import { jsonText, plain, tableText } from "../../support/output.ts";
import { validName } from "../../support/names.ts";
import { clusterTarget } from "../../support/target.ts";
import { checkExpiry, messageFlags, type MessageFlags, queueParameter } from "./queue-flags.ts";

const scheduleParameter = { parse: String, brief: "Name of the schedule", placeholder: "SCHEDULE" } as const;
const common = { ...clusterFlags, json: jsonFlag };

type SetFlags = ClientFlags &
  MessageFlags & { readonly cron: string; readonly zone?: string; readonly missed?: string };

export const scheduleSetCommand = buildCommand<SetFlags, [string, string, string], CliContext>({
  docs: help({
    brief: "Create or replace a schedule that publishes a message",
    details: ["Runs missed while there was no leader are made up once, unless --missed is skip."],
  }),
  parameters: {
    positional: {
      kind: "tuple",
      parameters: [queueParameter, scheduleParameter, { parse: String, brief: "The message", placeholder: "JSON" }],
    },
    flags: {
      cron: {
        kind: "parsed",
        parse: fieldParser("--cron", setSchedule.input.shape.cron),
        brief: "Cron expression: five fields, or six with seconds first",
        placeholder: "EXPRESSION",
      },
      zone: fieldFlag(setSchedule.input, "zone", "Time zone, such as Asia/Jakarta (default UTC)", "ZONE"),
      missed: fieldFlag(setSchedule.input, "missed", "Policy for missed runs: once or skip (default once)", "HOW"),
      ...messageFlags,
      ...common,
    },
  },
  async func({ json, ...flags }, queue, schedule, message) {
    const fields = ownFlags(flags);
    checkExpiry(fields);
    const data = jsonOf(new TextEncoder().encode(message), "the message");
    const client = clusterClient(clusterTarget(flags, this.environment));
    const missed = fields.missed as Input<"schedules.set">["missed"];
    const input = { queue: validName("queue", queue), schedule, data, ...fields, missed };
    const set = await ask(client, "schedules.set", input, { repeatable: true });
    const next = new Date(set.next_at_ms).toISOString();
    this.process.stdout.write(json ? jsonText(set) : plain`${schedule} publishes to ${queue}, next at ${next}\n`);
  },
});

export const scheduleLsCommand = buildCommand<ClientFlags, [string], CliContext>({
  docs: help({ brief: "List a queue's schedules" }),
  parameters: { positional: { kind: "tuple", parameters: [queueParameter] }, flags: common },
  async func(flags, queue) {
    const client = clusterClient(clusterTarget(flags, this.environment));
    const listed = await ask(client, "schedules.list", { queue: validName("queue", queue) });
    if (flags.json) return this.process.stdout.write(jsonText(listed));
    if (listed.schedules.length === 0) return this.process.stdout.write(plain`${queue} has no schedule\n`);
    const rows = listed.schedules.map(({ schedule, cron, zone, fired_at_ms: fired, next_at_ms: next }) => [
      ...[schedule, cron, zone, instant(fired), instant(next)],
    ]);
    this.process.stdout.write(tableText(this, ["schedule", "cron", "zone", "fired", "next"], rows));
  },
});

export const scheduleRmCommand = buildCommand<ClientFlags, [string, string], CliContext>({
  docs: help({ brief: "Remove a schedule", details: ["Messages that it already published are kept."] }),
  parameters: { positional: { kind: "tuple", parameters: [queueParameter, scheduleParameter] }, flags: common },
  async func(flags, queue, schedule) {
    const client = clusterClient(clusterTarget(flags, this.environment));
    const removed = await ask(client, "schedules.remove", { queue: validName("queue", queue), schedule }, once());
    this.process.stdout.write(flags.json ? jsonText(removed) : plain`${schedule} was removed\n`);
  },
});

function instant(ms: number | null): string {
  return ms === null ? "" : new Date(ms).toISOString();
}
