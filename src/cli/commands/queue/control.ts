import { buildCommand } from "@stricli/core";
import { knownFields } from "../../../api/parse-reply.ts";
import { changeSettings, readSettings, redriveQueue } from "../../../api/queues/control.ts";
import type { Input, OperationName, Output } from "../../../client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { ask, clusterClient, once } from "../../support/cluster-client.ts";
import type { CliContext } from "../../context.ts";
import { type ClientFlags, clusterFlags, jsonFlag, numberFlag, ownFlags, switchFlag } from "../../support/flags.ts";
import { help } from "../../support/help.ts";
import { jsonText, plain } from "../../support/output.ts";
import { validName } from "../../support/names.ts";
import { clusterTarget } from "../../support/target.ts";
import { messageParameter, queueParameter } from "./queue-flags.ts";

const positional = { kind: "tuple", parameters: [queueParameter] } as const;
const common = { ...clusterFlags, json: jsonFlag };

export const purgeCommand = buildCommand<ClientFlags & { readonly dead: boolean }, [string], CliContext>({
  docs: help({ brief: "Delete a queue's ready and delayed messages", details: ["Messages in flight are kept."] }),
  parameters: { positional, flags: { dead: switchFlag("Delete the dead letters instead"), ...common } },
  async func({ dead, ...flags }, queue) {
    const { purged } = await change(this, flags, "queues.purge", { queue, part: dead ? "dead" : "live" });
    if (!flags.json) this.process.stdout.write(plain`dropped ${purged} messages from ${queue}\n`);
  },
});

export const dropCommand = buildCommand<ClientFlags, [string, string], CliContext>({
  docs: help({
    brief: "Delete one ready, delayed or dead message",
    details: ["A message in flight cannot be deleted."],
  }),
  parameters: { positional: { kind: "tuple", parameters: [queueParameter, messageParameter] }, flags: common },
  async func(flags, queue, id) {
    const dropped = await change(this, flags, "queues.drop", { queue, id });
    if (!flags.json) this.process.stdout.write(plain`dropped message ${dropped.id} from ${queue}\n`);
  },
});

export const redriveCommand = buildCommand<ClientFlags & { readonly max?: number }, [string, string?], CliContext>({
  docs: help({
    brief: "Requeue dead letters",
    details: ["Requeues the given message, or the oldest first, as if they had never been delivered."],
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [queueParameter, { ...messageParameter, optional: true }] },
    flags: {
      max: numberFlag(redriveQueue.input, "max", "Maximum number to requeue, up to 1000 (default 1000)", "N"),
      ...common,
    },
  },
  async func({ max, ...flags }, queue, id) {
    if (id !== undefined) {
      if (max !== undefined) throw new CliError("usage", "--max cannot be combined with a message id.");
      await change(this, flags, "queues.redriveMessage", { queue, id });
      if (!flags.json) this.process.stdout.write(plain`message ${id} of ${queue} is ready again\n`);
      return;
    }
    const { redriven } = await change(this, flags, "queues.redrive", { queue, max });
    if (!flags.json) this.process.stdout.write(plain`${redriven} dead letters of ${queue} are ready again\n`);
  },
});

export const pauseCommand = buildCommand<ClientFlags, [string], CliContext>({
  docs: help({ brief: "Pause delivery", details: ["Publishing and acking continue."] }),
  parameters: { positional, flags: common },
  async func(flags, queue) {
    await change(this, flags, "queues.pause", { queue });
    if (!flags.json) this.process.stdout.write(plain`${queue} is paused\n`);
  },
});

export const resumeCommand = buildCommand<ClientFlags, [string], CliContext>({
  docs: help({ brief: "Resume delivery" }),
  parameters: { positional, flags: common },
  async func(flags, queue) {
    await change(this, flags, "queues.resume", { queue });
    if (!flags.json) this.process.stdout.write(plain`${queue} is resumed\n`);
  },
});

type SettingsFlags = ClientFlags & {
  readonly visibility?: number;
  readonly maxDeliveries?: number;
  readonly backoff?: number;
  readonly maxBackoff?: number;
  readonly dedupeWindow?: number;
  readonly maxInFlight?: number;
  readonly rateLimit?: number;
  readonly rateInterval?: number;
  readonly expires?: number;
};

export const settingsCommand = buildCommand<SettingsFlags, [string], CliContext>({
  docs: help({
    brief: "Show or change a queue's settings",
    details: ["Only the settings given as flags are changed."],
  }),
  parameters: {
    positional,
    flags: {
      visibility: numberFlag(
        changeSettings.input,
        "visibility",
        "Seconds until an unacked message is redelivered",
        "SECONDS",
      ),
      maxDeliveries: numberFlag(
        changeSettings.input,
        "max_deliveries",
        "Failed deliveries before a message is dead-lettered; 0: no limit",
        "N",
      ),
      backoff: numberFlag(
        changeSettings.input,
        "backoff",
        "Retry delay in seconds after the first nack; doubles each time",
        "SECONDS",
      ),
      maxBackoff: numberFlag(changeSettings.input, "max_backoff", "Maximum retry delay in seconds", "SECONDS"),
      dedupeWindow: numberFlag(changeSettings.input, "dedupe_window", "Seconds to remember dedupe ids", "SECONDS"),
      maxInFlight: numberFlag(
        changeSettings.input,
        "max_in_flight",
        "Maximum messages in flight; 0: no per-queue limit",
        "N",
      ),
      rateLimit: numberFlag(
        changeSettings.input,
        "rate_limit",
        "Maximum deliveries per --rate-interval; 0: no limit",
        "N",
      ),
      rateInterval: numberFlag(changeSettings.input, "rate_interval", "Interval of --rate-limit in seconds", "SECONDS"),
      expires: numberFlag(
        changeSettings.input,
        "expires",
        "Seconds until an unreceived message is dead-lettered; 0: never",
        "SECONDS",
      ),
      ...common,
    },
  },
  async func({ json, ...flags }, queue) {
    const given = ownFlags(flags);
    const changes = Object.entries(given).filter(([, value]) => value !== undefined);
    const fields = Object.fromEntries(changes.map(([name, value]) => [snakeCase(name), value]));
    validName("queue", queue);
    const client = clusterClient(clusterTarget(flags, this.environment));
    const settings =
      changes.length === 0
        ? await ask(client, "queues.settings", { queue })
        : await ask(client, "queues.configure", { queue, ...fields }, { repeatable: true });
    this.process.stdout.write(json ? jsonText(settings) : settingsText(knownFields(readSettings.output, settings)));
  },
});

/** Sends one change with an idempotency key, so that retries are safe. With --json, prints the reply. */
async function change<Name extends OperationName>(
  context: CliContext,
  { json, ...flags }: ClientFlags,
  name: Name,
  input: Input<Name> & { readonly queue: string },
): Promise<Output<Name>> {
  validName("queue", input.queue);
  const done = await ask(clusterClient(clusterTarget(flags, context.environment)), name, input, once());
  if (json) context.process.stdout.write(jsonText(done));
  return done;
}

function settingsText(settings: Readonly<Record<string, unknown>>): string {
  const { queue: _queue, node: _node, durability: _durability, ...shown } = settings;
  const width = Math.max(...Object.keys(shown).map((name) => name.length));
  return Object.entries(shown)
    .map(([name, value]) => `${name.padEnd(width)}  ${String(value)}\n`)
    .join("");
}

/** `maxDeliveries` → `max_deliveries`: a field of the API. */
function snakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
