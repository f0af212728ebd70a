/** Planted: a drain aborts no handler, and waits for all of them. */
import { QueueWorker } from "../../../../src/library/client/queue/worker.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

type Worker = QueueWorker<unknown>;

const advance = patch(
  QueueWorker.prototype as Worker,
  QueueWorker.prototype["advance"],
  (original) =>
    function () {
      Object.assign(this["drain"] ?? {}, { endMs: Infinity });
      Object.assign(this["options"], { handlerTimeoutMs: undefined });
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
