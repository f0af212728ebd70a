/** Planted: deliveries time out half a second early (rule T2). */
import { QueueDeadlines } from "../../../src/core/queue/state.ts";
import { patch } from "../../planted/patch.ts";

const EARLY_MS = 500;

patch(QueueDeadlines.prototype, QueueDeadlines.prototype.popDue, (original) => {
  return function popDue(nowMs) {
    return original.call(this, nowMs + EARLY_MS);
  };
}).apply();
