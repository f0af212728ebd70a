/** Planted: a Worker overstates the backlog, so its share is a whole burst. */
import { RemoteQueue } from "../../../../src/library/bullmq/remote-queue.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(
  RemoteQueue.prototype,
  RemoteQueue.prototype.execute,
  (original) =>
    function (command) {
      return original.call(this, command.type === "claimBatch" ? { ...command, seen: 1_000 } : command);
    },
);
