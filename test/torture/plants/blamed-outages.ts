/** Planted: a pushed message that should return without a failure counts one. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "giveBack") return command;
  const settlement = { type: "nack", delayMs: 0, reason: "The endpoint is down." } as const;
  return { type: "settle", queue: command.queue, receipts: command.receipts, settlement };
});
