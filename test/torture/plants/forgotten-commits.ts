/** Planted: a delivery soon forgets that a transaction has acked it (rule S3). */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, { inFlight }) => {
  for (const message of inFlight.values()) message.isHandled = false;
  return command;
});
