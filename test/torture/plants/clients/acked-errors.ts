/** Planted: a worker acks a message whose handler has thrown. */
import { QueueWorker } from "../../../../src/library/client/queue/worker.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  QueueWorker.prototype as QueueWorker<unknown>,
  QueueWorker.prototype["finish"],
  (original) =>
    function (delivery, cluster) {
      original.call(this, delivery, cluster, undefined);
    },
);
