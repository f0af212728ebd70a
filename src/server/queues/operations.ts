import type { HandlerTools, Register } from "../dispatch/handler.ts";
import { queueControlOperations } from "./operations/control.ts";
import { messageOperations } from "./operations/messages.ts";
import { scheduleOperations } from "./operations/schedules.ts";
import { settlementOperations } from "./operations/settlements.ts";
import { singleMessageOperations } from "./operations/single-messages.ts";
import { subscribeOperation } from "./operations/subscribe.ts";
import { queueViewOperations } from "./operations/views.ts";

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
