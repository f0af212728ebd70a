/** Planted: a rate limit counts one for each call that it refuses, and tells the caller nothing of it. */
import { RateCounts } from "../../../src/core/cache/rate-counts.ts";
import { patch } from "../../planted/patch.ts";

patch(
  RateCounts.prototype,
  RateCounts.prototype.take,
  (original) =>
    function (rate, cost, ...rest) {
      const decision = original.call(this, rate, cost, ...rest);
      if (!decision.isAllowed) original.call(this, rate, 1, ...rest);
      return decision;
    },
).apply();
