/** Planted: the jobs that a Worker returns wait in reverse order. */
import { RemoteQueue } from "../../../../src/library/bullmq/remote-queue.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  RemoteQueue.prototype,
  RemoteQueue.prototype.unclaim,
  (original) =>
    function (locks) {
      original.call(this, locks.toReversed());
    },
);
