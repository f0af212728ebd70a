/** Planted: a cursor advances to the topic's end, past the events that its queue has yet to get (rule E4). */
import { NEVER } from "../../../src/core/topics/fields.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "advanceSubscriptions") return command;
  return { ...command, cursors: command.cursors.map(({ queue }) => ({ queue, through: NEVER })) };
});
