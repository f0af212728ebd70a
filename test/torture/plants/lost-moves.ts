/** Planted: the dedupe id of a moved dead letter does not name its message, so its target drops it (rule U6). */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "offerMove") return command;
  return {
    ...command,
    arrivals: command.arrivals.map((each) => ({ ...each, message: { ...each.message, dedupeId: "moved" } })),
  };
});
