/** Planted: the JSON API ignores the key of an add, so a retry adds a second job. */
import { JobQueue, UNKEYED } from "../../../src/node/server/features/jobs/json/job-queue.ts";

const inherited = JobQueue.prototype.run;
JobQueue.prototype.run = function run(command, request, memo) {
  return inherited.call(this, command, command.type === "add" ? UNKEYED : request, memo);
};
