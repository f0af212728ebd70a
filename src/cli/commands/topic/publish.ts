import { publishEvent } from "../../../api/topics.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { CliError } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";
import { jsonOf, readAll } from "../../support/streams/input.ts";
import { BATCHES_HELP, batchesOf } from "../../support/streams/json-lines.ts";
import { plain } from "../../support/streams/output.ts";
import { callTopics, topicParameter } from "./requests.ts";

export const publishCommand = clientCommand({
  brief: "Publish events to a topic",
  details: [
    `Prints the event's position. Events are JSON and are stored byte for byte. ${BATCHES_HELP}`,
    "Automatic retries add no second event, but rerunning the command does.",
  ],
  exitCodes: "0 published, 1 refused, 65 invalid JSON, 69 cluster unavailable",
  args: [
    topicParameter,
    { brief: "The event, as JSON (default: standard input)", placeholder: "JSON", optional: true },
  ],
  flags: {
    key: fieldFlag(publishEvent.input, "key", "Key that the filters of listeners and subscriptions match", "KEY"),
    ndjson: switchFlag("Publish each line of standard input as an event"),
  },
  async run(context, topic, event) {
    const { key, ndjson } = context.flags;
    if (ndjson && event !== undefined) {
      throw new CliError("usage", "with --ndjson the events come from standard input, not from the command line.");
    }
    validName("topic", topic);
    if (ndjson) return publishLines(context, topic, key);
    const given = event === undefined ? await readAll(context.input(), "the event") : new TextEncoder().encode(event);
    const input = { topic, key, data: jsonOf(given, "the event") };
    const published = await callTopics(context, "topics.publish", input, once());
    context.print(published, `${published.position}\n`);
  },
});

async function publishLines(context: ClientContext, topic: string, key: string | undefined): Promise<void> {
  const batches = batchesOf(context.input(), {
    noun: "event",
    signals: context.signals,
    maxItems: limits.maxPublishMessages,
    toItem: (data) => ({ data, key }),
  });
  let published = 0;
  try {
    for await (const { items: events } of batches) {
      await callTopics(context, "topics.publishBatch", { topic, events }, once());
      published += events.length;
    }
  } catch (error) {
    if (!(error instanceof CliError) || published === 0) throw error;
    throw new CliError(error.code, `${published} events were published, then ${error.message}`, {
      details: { published, cause: error.details },
      exitCode: error.exitCode,
    });
  }
  context.print({ topic, published }, plain`published ${published} events to ${topic}\n`);
}
