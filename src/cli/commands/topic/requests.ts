/** What the `topic` commands share. */
import { readTopic } from "../../../api/topics.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import type { Input, OperationName, Output } from "../../../library/client/operations.ts";
import type { ClientContext } from "../../support/definition/client-command.ts";
import { fieldParser, optionalFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";

export const topicParameter = { brief: "Name of the topic", placeholder: "TOPIC" } as const;

export const keysFlag = optionalFlag(
  "Only events with these keys, or with prefixes that end in * (default: all)",
  "KEY,KEY…",
  (keys) => fieldParser("--keys", () => readTopic.input.shape.key)(keys.replaceAll(/, +/g, ",")),
);

/** Like `context.call`, but checks the names first. */
export async function callTopics<Name extends Extract<OperationName, `topics.${string}`>>(
  context: ClientContext,
  name: Name,
  input: Input<Name>,
  options?: CallOptions,
): Promise<Output<Name>> {
  const { topic, queue } = input as { readonly topic?: string; readonly queue?: string };
  if (topic !== undefined) validName("topic", topic);
  if (queue !== undefined) validName("queue", queue);
  return await context.call(name, input, options);
}
