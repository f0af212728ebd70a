/** Planted: dedupe ids are ignored. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "publish" && command.type !== "send") return command;
  return { ...command, messages: command.messages.map((message) => ({ ...message, dedupeId: undefined })) };
});
