/** Planted: a nack returns a message that a transaction has acked (rule S3). */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, { inFlight }) => {
  if (command.type !== "settle") return command;
  for (const receipt of command.receipts) {
    const message = inFlight.get(receipt.message);
    if (message !== undefined) message.isHandled = false;
  }
  return command;
});
