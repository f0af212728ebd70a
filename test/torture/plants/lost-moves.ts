/** Planted: the dedupe id of a moved dead letter does not name its message, so its target drops it (rule U6). */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "publish" || command.messages[0]?.dedupeId?.startsWith("moved:") !== true) return command;
  return { ...command, messages: command.messages.map((message) => ({ ...message, dedupeId: "moved" })) };
});
