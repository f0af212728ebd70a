/** Planted: a target forgets a lane's mark, so a new leader's delivery enters it again (rule S4). */
import type { ShardState } from "../../../src/core/shard/state.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, { shard }) => {
  if (command.type !== "deliverEffects") return command;
  (shard as ShardState).tables.stores.tables.marks.delete(0, `${command.source}:${command.slot}`);
  return command;
});
