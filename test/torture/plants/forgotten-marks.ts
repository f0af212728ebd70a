/** Planted: an inbox forgets its mark, so a new leader's delivery enters the queue again (rule E4). */
import type { ShardState } from "../../../src/core/shard/state.ts";
import { findInbox, setMark } from "../../../src/core/topics/inboxes.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, { shard }) => {
  if (command.type !== "deliverKeyedEvents") return command;
  const { topics } = (shard as ShardState).tables;
  const inbox = findInbox(topics, command);
  if (inbox.state === "open") setMark(topics, command, { ...inbox, mark: 0 });
  return command;
});
