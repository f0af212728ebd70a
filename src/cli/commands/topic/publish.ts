import { publishEvent } from "../../../api/topics.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { CliError } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";
import { jsonOf, readAll } from "../../support/streams/input.ts";
import { checkResume, LOAD_HELP, loadLines, resumeFlag } from "../../support/streams/load-lines.ts";
import { plain } from "../../support/streams/output.ts";
import { callTopics, topicParameter } from "./requests.ts";

const publishFlags = {
  key: fieldFlag(publishEvent, "key", "Key that the filters of listeners and subscriptions match", "KEY"),
  dedupeId: fieldFlag(publishEvent, "dedupe_id", "Publish at most once per id within the topic's dedupe window", "ID"),
  ndjson: switchFlag("Publish each line of standard input as an event"),
  resume: resumeFlag,
};

export const publishCommand = clientCommand({
  brief: "Publish events to a topic",
  details: [
    `Prints the event's position. Events are JSON and are stored byte for byte. ${LOAD_HELP}`,
    "Automatic retries add no second event, but rerunning the command does, unless it has --dedupe-id. With --ndjson, line N gets the id ID-N.",
  ],
  exitCodes: "0 published, 1 refused, 65 invalid JSON, 69 cluster unavailable",
  args: [
    topicParameter,
    { brief: "The event, as JSON (default: standard input)", placeholder: "JSON", optional: true },
  ],
  flags: publishFlags,
  async run(context, topic, event) {
    const { key, dedupeId, ndjson } = context.flags;
    if (ndjson && event !== undefined) {
      throw new CliError("usage", "with --ndjson the events come from standard input, not from the command line.");
    }
    checkResume(context.flags);
    validName("topic", topic);
    if (ndjson) return publishLines(context, topic);
    const given = event === undefined ? await readAll(context.input(), "the event") : new TextEncoder().encode(event);
    const input = { topic, key, dedupe_id: dedupeId, data: jsonOf(given, "the event") };
    const published = await callTopics(context, "topics.publish", input, once());
    context.print(published, `${published.position}${published.duplicate ? " was already published" : ""}\n`);
  },
});

async function publishLines(context: ClientContext<FlagValues<typeof publishFlags>>, topic: string): Promise<void> {
  const { key, dedupeId: dedupePrefix } = context.flags;
  let duplicates = 0;
  const published = await loadLines(context, {
    noun: "event",
    input: context.input(),
    totalBytes: context.inputBytes,
    maxItems: limits.maxPublishMessages,
    toItem(data, line) {
      // The node would name the event's place in its batch, and not its line.
      if (Buffer.byteLength(data.text) > limits.maxEventBytes) {
        throw new CliError("too_large", `line ${line} exceeds the event size limit of ${limits.maxEventBytes} bytes.`);
      }
      return { data, key, dedupe_id: dedupePrefix && `${dedupePrefix}-${line}` };
    },
    async send(events, options) {
      const reply = await callTopics(context, "topics.publishBatch", { topic, events }, options);
      if (dedupePrefix !== undefined) duplicates += reply.duplicates.length;
    },
  });
  const note = duplicates === 0 ? "" : `, of which ${duplicates} were duplicates`;
  context.print({ topic, published, duplicates }, plain`published ${published} events to ${topic}${note}\n`);
}
