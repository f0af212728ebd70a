/** Planted: a message that is cut off by the end of a drain counts a failure. */
import { QueueWorker } from "../../../../src/library/client/queue/worker.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  QueueWorker.prototype as QueueWorker<unknown>,
  QueueWorker.prototype["nack"],
  (original) =>
    function (delivery, input, ...rest) {
      return original.call(this, delivery, { ...input, unstarted: undefined }, ...rest);
    },
);
