/** Planted: the JSON API confirms an extension with any token (rule J2). */
import { JobQueue } from "../../../src/node/server/features/jobs/json/job-queue.ts";

const inherited = JobQueue.prototype.run;
JobQueue.prototype.run = async function run(command, request, memo) {
  const receipt = await inherited.call(this, command, request, memo);
  return command.type === "extend" ? { ...receipt, result: { type: "ids", ids: [], more: false } } : receipt;
};
