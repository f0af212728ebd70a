/** Planted: the ack of a message's first delivery returns it to its queue. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "settle" || command.settlement.type !== "ack" || command.receipts[0]?.attempt !== 1)
    return command;
  return { ...command, settlement: { type: "nack", delayMs: 0, reason: "The ack was forgotten." } };
});
