/** Planted: a refusal names half of the time until its cost would be allowed. */
import { RateCounts } from "../../../src/core/cache/rate-counts.ts";
import { patch } from "../../planted/patch.ts";

patch(
  RateCounts.prototype,
  RateCounts.prototype.take,
  (original) =>
    function (...inputs) {
      const decision = original.call(this, ...inputs);
      return { ...decision, retryAfterMs: Math.ceil(decision.retryAfterMs / 2) };
    },
).apply();
