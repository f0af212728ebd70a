/** Planted: a drain reports an empty queue as soon as it holds no message, even if the cluster has not said so. */
import { Subscription } from "../../../../src/library/client/queue/subscription.ts";
import { type Patch, patchGetter } from "../../../planted/patch.ts";

export const plant: Patch = patchGetter<Subscription, boolean>(
  Subscription.prototype,
  "isExhausted",
  (original) =>
    function () {
      return original.call(this) || (!this["options"].waits && this["held"].all.size === 0 && this["changes"] > 0);
    },
);
