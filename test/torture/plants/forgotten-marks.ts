/** Planted: an inbox forgets its mark, so a new leader's delivery enters the queue again (rule E4). */
import { findInbox, setMark } from "../../../src/core/topics/inboxes.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, { topics }) => {
  if (command.type !== "deliverEvents") return command;
  const inbox = findInbox(topics, command);
  if (inbox.state === "open") setMark(topics, command, { ...inbox, mark: 0 });
  return command;
});
