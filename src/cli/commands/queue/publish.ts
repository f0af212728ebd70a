import { publishMessage } from "../../../api/queues/messages.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { CliError } from "../../support/cli-error.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { jsonOf, readAll } from "../../support/streams/input.ts";
import { checkResume, LOAD_HELP, loadLines, resumeFlag } from "../../support/streams/load-lines.ts";
import { plain } from "../../support/streams/output.ts";
import { validName } from "../../support/definition/names.ts";
import { checkQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { checkExpiry, messageFields, messageFlags, queueParameter } from "./queue-flags.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";

const publishFlags = {
  ...messageFlags,
  dedupeId: fieldFlag(
    publishMessage,
    "dedupe_id",
    "Publish at most once per id within the queue's dedupe window",
    "ID",
  ),
  ndjson: switchFlag("Publish each line of standard input as a message"),
  resume: resumeFlag,
  create: createFlag,
};

type PublishContext = ClientContext<FlagValues<typeof publishFlags>>;

export const publishCommand = clientCommand({
  brief: "Publish messages to a queue",
  details: [
    `Messages are JSON and are stored byte for byte. ${LOAD_HELP}`,
    "Automatic retries are safe. Set --dedupe-id to make rerunning the command safe too: with --ndjson, line N gets ID-N.",
  ],
  exitCodes: "0 published, 1 refused, 65 invalid JSON, 69 cluster unavailable",
  args: [
    queueParameter,
    { brief: "The message, as JSON (default: standard input)", placeholder: "JSON", optional: true },
  ],
  flags: publishFlags,
  async run(context, queue, message) {
    if (context.flags.ndjson && message !== undefined) {
      throw new CliError("usage", "with --ndjson the messages come from standard input, not from the command line.");
    }
    checkResume(context.flags);
    checkExpiry(context.flags);
    await (context.flags.ndjson ? publishLines(context, queue) : publishOne(context, queue, message));
  },
});

async function publishOne(context: PublishContext, queue: string, message: string | undefined) {
  const { dedupeId = crypto.randomUUID() } = context.flags;
  validName("queue", queue);
  const given =
    message === undefined ? await readAll(context.input(), "the message") : new TextEncoder().encode(message);
  const data = jsonOf(given, "the message");
  await checkQueueName(context, queue, { expects: "new", create: context.flags.create });
  const input = { queue, data, dedupe_id: dedupeId, ...messageFields(context.flags), echo: false };
  const published = await context.call("queues.publish", input, { repeatable: true }).catch((error: unknown) => {
    throw context.flags.dedupeId === undefined ? withRetryAdvice(error, dedupeId) : error;
  });
  const note = published.duplicate ? " was already published" : "";
  context.print(published, plain`${published.id}${note}\n`);
}

async function publishLines(context: PublishContext, queue: string) {
  const { dedupeId } = context.flags;
  const fields = messageFields(context.flags);
  let duplicates = 0;
  const published = await loadLines(context, {
    noun: "message",
    input: context.input(),
    totalBytes: context.inputBytes,
    maxItems: limits.maxPublishMessages,
    toItem: (data, line) => ({ data, dedupe_id: dedupeId && `${dedupeId}-${line}`, ...fields }),
    checkName: () => checkQueueName(context, queue, { expects: "new", create: context.flags.create }),
    async send(messages, options) {
      duplicates += (await context.call("queues.publishBatch", { queue, messages }, options)).duplicates.length;
    },
  });
  const note = duplicates === 0 ? "" : `, of which ${duplicates} were duplicates`;
  context.print({ queue, published, duplicates }, plain`published ${published} messages to ${queue}${note}\n`);
}

/** After an unknown outcome, tells the user how to retry without creating a duplicate. */
function withRetryAdvice(error: unknown, dedupeId: string): unknown {
  if (!(error instanceof CliError) || error.code !== "outcome_unknown") return error;
  const { code, message, exitCode } = error;
  const advice = `Retry with --dedupe-id ${dedupeId} to avoid duplicates.`;
  return new CliError(code, `${message} ${advice}`, { details: { dedupe_id: dedupeId }, exitCode });
}
