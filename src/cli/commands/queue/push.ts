import { setPush } from "../../../api/queues/push.ts";
import type { Output } from "../../../library/client/operations.ts";
import { decodeText, TextError } from "../../../api/text/decode.ts";
import { readFileWithin } from "../../../api/text/read-file.ts";
import { nodeLimits } from "../../../node/limits.ts";
import { CliError } from "../../support/cli-error.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { numberFlag, requiredFlag, textFlag } from "../../support/definition/flags.ts";
import { checkQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { plain } from "../../support/streams/output.ts";
import { queueParameter } from "./queue-flags.ts";

export const pushSetCommand = clientCommand({
  brief: "Set the webhook to which a queue's messages are pushed",
  details: [
    "Secrets and headers come from files, so that the process list does not show them. Each call replaces all of them.",
    "The nodes must be allowed to reach the URL: see --push-to of serve.",
  ],
  json: "{status, queue, node, durability, target, concurrency, timeout_ms, free_misses}",
  args: [queueParameter, { brief: "URL of the webhook", placeholder: "URL" }],
  flags: {
    secretFile: requiredFlag(
      "File with the signing secret. During a rotation, the previous one is on a second line",
      "FILE",
      String,
    ),
    headersFile: textFlag('File with a fixed header on each line, as "Name: value"', "FILE"),
    concurrency: numberFlag(setPush, "concurrency", "Maximum concurrent requests (default 10)", "N"),
    requestTimeout: numberFlag(
      setPush,
      "request_timeout",
      "Seconds to wait for the webhook's response (default 30)",
      "SECONDS",
    ),
    freeMisses: numberFlag(
      setPush,
      "free_misses",
      "Count of a message's unanswered requests beyond which they are failures; one that took 10 s counts twice (default 7 for timeouts and 504, else 20)",
      "N",
    ),
    create: createFlag,
  },
  async run(context, queue, url) {
    const { secretFile, headersFile, concurrency, requestTimeout, freeMisses } = context.flags;
    const [secret = "", previous_secret, third] = readLines("--secret-file", secretFile);
    if (third !== undefined)
      throw new CliError("usage", "--secret-file must have one secret, or two during a rotation.");
    const headers =
      headersFile === undefined
        ? undefined
        : Object.fromEntries(readLines("--headers-file", headersFile).map(headerOf));
    const settings = { concurrency, request_timeout: requestTimeout, free_misses: freeMisses };
    const fields = { url, secret, previous_secret, headers, ...settings };
    await checkQueueName(context, queue, { create: context.flags.create });
    const set = await context.call("queues.setPush", { queue, ...fields });
    context.print(set, plain`${queue} ${set.status === "changed" ? "now" : "already"} pushes to ${set.target}\n`);
  },
});

/** Reads a file's non-empty lines. Error messages must not quote a line, because it may be a secret. */
function readLines(flag: string, path: string): string[] {
  if (path.startsWith("whsec_"))
    throw new CliError("usage", `${flag} must be the path of a file, not the secret itself.`);
  try {
    const text = decodeText(readFileWithin(path, nodeLimits.maxSettingsFileBytes));
    return text
      .split("\n")
      .map((line) => line.trim())
      .filter((line) => line !== "");
  } catch (error) {
    throw error instanceof TextError ? new CliError("usage", `${flag} ${path} ${error.message}.`) : error;
  }
}

function headerOf(line: string): [name: string, value: string] {
  const at = line.indexOf(":");
  if (at < 1) throw new CliError("usage", 'Each line of --headers-file must have the form "Name: value".');
  return [line.slice(0, at).trim(), line.slice(at + 1)];
}

export const pushShowCommand = clientCommand({
  brief: "Show a queue's webhook and its delivery status",
  json: "{queue, node, durability, push: {target, concurrency, timeout_ms, free_misses, state, since_ms, in_flight, last_failure: {at_ms, reason}}}",
  args: [queueParameter],
  async run(context, queue) {
    await checkQueueName(context, queue);
    const shown = await context.call("queues.push", { queue });
    context.print(shown, pushText(shown));
  },
});

function pushText({ queue, push }: Output<"queues.push">): string {
  if (push === null) return plain`${queue} has no push\n`;
  const { last_failure: failure } = push;
  const time = (ms: number): string => new Date(ms).toISOString();
  return [
    plain`target        ${push.target}\n`,
    plain`state         ${push.state} since ${time(push.since_ms)}\n`,
    plain`requests      ${push.in_flight} of ${push.concurrency}, each for up to ${push.timeout_ms / 1000} s\n`,
    push.free_misses === undefined ? "" : plain`free misses   ${push.free_misses}\n`,
    plain`last failure  ${failure === null ? "none" : `${time(failure.at_ms)} ${failure.reason}`}\n`,
  ].join("");
}

export const pushStopCommand = clientCommand({
  brief: "Stop pushing a queue's messages to its webhook",
  details: ["The messages stay in the queue."],
  json: "{status, queue, node, durability}",
  args: [queueParameter],
  async run(context, queue) {
    await checkQueueName(context, queue);
    const stopped = await context.call("queues.stopPush", { queue });
    context.print(
      stopped,
      stopped.status === "stopped" ? plain`${queue} no longer pushes\n` : plain`${queue} has no push\n`,
    );
  },
});
