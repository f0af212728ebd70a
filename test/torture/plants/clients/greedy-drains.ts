/** Planted: a drain runs one handler more than its concurrency. */
import { QueueWorker } from "../../../../src/library/client/queue/worker.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  QueueWorker.prototype as QueueWorker<unknown>,
  QueueWorker.prototype["advance"],
  (original) => {
    const widened = new WeakSet<object>();
    return function () {
      if (!widened.has(this)) {
        const concurrency = this["concurrency"] + 1;
        widened.add(Object.assign(this, { concurrency }));
        Object.assign(this["subscription"]["options"], { capacity: concurrency });
      }
      original.call(this);
    };
  },
);
