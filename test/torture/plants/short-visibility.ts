/** Planted: deliveries time out half a second early (rule T2). */
import { ShardDeadlines } from "../../../src/core/shard/deadlines.ts";
import { patch } from "../../planted/patch.ts";

const EARLY_MS = 500;

patch(ShardDeadlines.prototype, ShardDeadlines.prototype.popDue, (original) => {
  return function popDue(nowMs) {
    return original.call(this, nowMs + EARLY_MS);
  };
}).apply();
