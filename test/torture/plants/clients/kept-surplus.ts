/** Planted: a Worker keeps the jobs for which it has no slot, until they stall. */
import { RemoteQueue } from "../../../../src/library/bullmq/remote-queue.ts";
import { type Patch, patch } from "../../../planted/patch.ts";

export const plant: Patch = patch(RemoteQueue.prototype, RemoteQueue.prototype.unclaim, () => () => {});
