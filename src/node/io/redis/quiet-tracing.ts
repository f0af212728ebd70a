import { tracingChannel } from "node:diagnostics_channel";

/**
 * Polyfills `TracingChannel.hasSubscribers`, which Bun lacks. Without it, ioredis traces every command and converts
 * each body to a string, even with no subscriber.
 */
export function answerHasSubscribers(): void {
  const channels = Object.getPrototypeOf(tracingChannel("ioredis:command")) as object;
  if ("hasSubscribers" in channels) return;
  Object.defineProperty(channels, "hasSubscribers", {
    get(this: ReturnType<typeof tracingChannel>) {
      const { start, end, asyncStart, asyncEnd, error } = this;
      return [start, end, asyncStart, asyncEnd, error].some((channel) => channel.hasSubscribers);
    },
  });
}
