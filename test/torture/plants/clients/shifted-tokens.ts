/** Planted: every third share locks its jobs with other tokens than their fetches bring. */
import { RemoteQueue } from "../../../../src/library/bullmq/remote-queue.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(RemoteQueue.prototype, RemoteQueue.prototype.execute, (original) => {
  let shares = 0;
  return function (command) {
    const isShifted = command.type === "claimBatch" && ++shares % 3 === 0;
    return original.call(this, isShifted ? { ...command, firstToken: command.firstToken + 1 } : command);
  };
});
