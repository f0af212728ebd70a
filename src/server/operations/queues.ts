import type { HandlerTools, Register } from "./handler.ts";
import { queueControlOperations } from "./queues/control.ts";
import { messageOperations } from "./queues/messages.ts";
import { scheduleOperations } from "./queues/schedules.ts";
import { settlementOperations } from "./queues/settlements.ts";
import { singleMessageOperations } from "./queues/single-messages.ts";
import { subscribeOperation } from "./queues/subscribe.ts";
import { queueViewOperations } from "./queues/views.ts";

/** Registers the queue handlers, which work with any backend. */
export function queueOperations(register: Register, tools: HandlerTools): void {
  messageOperations(register, tools);
  subscribeOperation(register, tools);
  settlementOperations(register, tools);
  queueViewOperations(register, tools);
  singleMessageOperations(register, tools);
  queueControlOperations(register, tools);
  scheduleOperations(register, tools);
}
