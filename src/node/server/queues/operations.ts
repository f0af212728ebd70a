import type { Register } from "../dispatch/handler.ts";
import { queueControlOperations } from "./operations/control.ts";
import { messageOperations } from "./operations/messages.ts";
import { redriveOperation } from "./operations/redrive.ts";
import { scheduleOperations } from "./operations/schedules.ts";
import { settlementOperations } from "./operations/settlements.ts";
import { singleMessageOperations } from "./operations/single-messages.ts";
import { subscribeOperation } from "./operations/subscribe.ts";
import { queueViewOperations } from "./operations/views.ts";
import { type QueueParts, queueStore } from "./operations/store.ts";

/** Registers the queue handlers, which work with any backend. */
export function queueOperations(register: Register, parts: QueueParts): void {
  const store = queueStore(parts);
  messageOperations(register, store);
  subscribeOperation(register, store);
  settlementOperations(register, store);
  queueViewOperations(register, store);
  singleMessageOperations(register, store);
  queueControlOperations(register, store);
  redriveOperation(register, store);
  scheduleOperations(register, store);
}
