/** Planted: a message that fails returns without a failure, so a poisonous one never ends. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "settle" || command.settlement.type !== "nack") return command;
  const [receipt] = command.receipts;
  return receipt === undefined ? command : { type: "deferPush", queue: command.queue, receipt, delayMs: 2_000 };
});
