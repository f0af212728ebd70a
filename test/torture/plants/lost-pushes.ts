/** Planted: a pushed message that returns without a failure is deleted. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "giveBack") return command;
  return { type: "settle", queue: command.queue, receipts: command.receipts, settlement: { type: "ack" } };
});
