/** Planted: the end of a drain's time neither keeps handlers from starting nor aborts them. */
import { QueueWorker } from "../../../../src/client/queue/worker.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

type Worker = QueueWorker<unknown>;

const advance = patch(
  QueueWorker.prototype as Worker,
  QueueWorker.prototype["advance"],
  (original) =>
    function () {
      Object.assign(this["drain"] ?? {}, { lastStartMs: Infinity, endMs: Infinity });
      original.call(this);
    },
);
const cutOff = patch(QueueWorker.prototype as Worker, QueueWorker.prototype["cutOff"], () => () => {});

export const plant: Patch = {
  apply() {
    const undo = [advance.apply(), cutOff.apply()];
    return () => undo.forEach((each) => each());
  },
};
