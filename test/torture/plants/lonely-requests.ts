/** Planted: a push sends nothing while one of its requests is open. */
import { QueueMachine } from "../../../src/core/queue/queue-machine.ts";
import { patch } from "../../planted/patch.ts";

patch(
  QueueMachine.prototype,
  QueueMachine.prototype.pushView,
  (original) =>
    function (queue) {
      const view = original.call(this, queue);
      const isBusy = (this["state"].queues.find(queue)?.pushed?.size ?? 0) > 0;
      return view !== undefined && isBusy ? { ...view, available: 0, waiting: 0 } : view;
    },
).apply();
