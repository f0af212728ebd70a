import { expect, test } from "bun:test";
import { tracingChannel } from "node:diagnostics_channel";
import { answerHasSubscribers } from "../../../../src/node/io/redis/quiet-tracing.ts";

test("a tracing channel reports hasSubscribers, as in Node", () => {
  answerHasSubscribers();
  const channel = tracingChannel("test") as ReturnType<typeof tracingChannel> & { hasSubscribers: boolean };
  const listener = { start() {}, end() {}, asyncStart() {}, asyncEnd() {}, error() {} };
  expect(channel.hasSubscribers).toBe(false);
  channel.subscribe(listener);
  expect(channel.hasSubscribers).toBe(true);
  channel.unsubscribe(listener);
  expect(channel.hasSubscribers).toBe(false);
});
