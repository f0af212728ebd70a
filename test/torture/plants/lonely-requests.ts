/** Planted: a push sends nothing while one of its requests is open. */
import { QueueReader } from "../../../src/core/queue/reader.ts";
import { patch } from "../../planted/patch.ts";

patch(
  QueueReader.prototype,
  QueueReader.prototype.pushView,
  (original) =>
    function (queue) {
      const view = original.call(this, queue);
      const isBusy = (this["state"].queues.find(queue)?.pushed?.size ?? 0) > 0;
      return view !== undefined && isBusy ? { ...view, available: 0, waiting: 0 } : view;
    },
).apply();
