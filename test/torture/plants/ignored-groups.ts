/** Planted: a published message loses its group. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "publish") return command;
  return { ...command, messages: command.messages.map((each) => ({ ...each, groupKey: undefined })) };
});
