/** Planted: a lane drops the effect that its target has refused (rule S4). */
import type { ShardState } from "../../../src/core/shard/state.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, { shard }) => {
  if (command.type !== "settleEffects") return command;
  const { effects } = (shard as ShardState).tables.stores.tables;
  const lanes = command.lanes.map((lane) =>
    lane.blockedBy === undefined ? lane : { ...lane, through: effects.firstScore({ scope: lane.serial }) ?? 0 },
  );
  return { ...command, lanes };
});
