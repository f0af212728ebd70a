import type { VariantValue } from "../machine/variants.ts";
import { usualShape } from "../tenant/shape.ts";
import { configureCommands } from "./configure.ts";
import { deleteCommands } from "./delete.ts";
import { moveTaskCommands } from "./move-tasks.ts";
import { moveCommands } from "./moves.ts";
import { publish, send } from "./publish.ts";
import { purgeCommands } from "./purge.ts";
import { pushCommands, type SetPush } from "./push.ts";
import { setRecord } from "./queue-record.ts";
import { receive, receiveRuns, receiveSqs } from "./receive.ts";
import { scheduleCommands } from "./schedules.ts";
import { changeFound, changeFoundOnce } from "./search/change-found.ts";
import { settleCommands } from "./settle.ts";
import { singleMessageCommands } from "./single.ts";
import { endsDeliveries, type Subscribe, subscribe, subscribeWithReport } from "./subscribe.ts";

/** Most act on one queue. */
const basicCommands = [
  publish,
  send,
  receive,
  receiveRuns,
  receiveSqs,
  setRecord,
  ...deleteCommands,
  ...settleCommands,
  ...configureCommands,
  ...purgeCommands,
  ...scheduleCommands,
  ...singleMessageCommands,
  changeFound,
  changeFoundOnce,
  ...moveCommands,
  ...moveTaskCommands,
  ...pushCommands,
];

export type BasicCommand = VariantValue<(typeof basicCommands)[number]> | SetPush;
export type QueueCommand = BasicCommand | Subscribe;

export const queueCommands = [...basicCommands, subscribe, subscribeWithReport];

/**
 * A `subscribe` may use reserved capacity only if it takes no message. Otherwise, on a full disk, each ack would fetch
 * the next message, and the workers would use up the space that keepalives need.
 */
export function usesReserve(command: QueueCommand): boolean | undefined {
  return command.type === "subscribe" ? command.max === 0 && endsDeliveries(command) : undefined;
}

export function shapeOf(command: QueueCommand): number | undefined {
  if (command.type === "publish") return usualShape(command.type, command.queue, command.messages.length);
  if (command.type === "settle") return usualShape(command.settlement.type, command.queue, command.receipts.length);
  return undefined;
}
