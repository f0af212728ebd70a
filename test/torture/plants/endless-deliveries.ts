/** Planted: a queue ignores `maxDeliveries`, so a poisonous message never ends. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) =>
  command.type === "configure" ? { ...command, changes: { ...command.changes, maxDeliveries: 0 } } : command,
);
