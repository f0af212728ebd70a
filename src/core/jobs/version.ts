import { crc32c } from "../kernel/crc32c.ts";
import { Hash } from "../kernel/hash.ts";
import type { CommandOf } from "./commands.ts";
import type { JobView } from "./fields.ts";
import type { Queue } from "./queue.ts";
import { counted, type JobResult, refuse } from "./results.ts";
import { toJobView } from "./views.ts";

/**
 * A hash that changes with the job's state, its attempt or its data, but not with its progress or its lock. It is
 * derived and not stored, so that jobs which nobody edits pay nothing for it.
 */
export function versionOf(view: JobView): number {
  const { timestamp, state, attemptsStarted, attemptsMade, processedOn = 0, finishedOn = 0, data } = view;
  const numbers = [timestamp, attemptsStarted, attemptsMade, processedOn, finishedOn, data.length, crc32c(data) >>> 0];
  return numbers.reduce((hash, each) => hash.integer(each), new Hash().text(state)).finish();
}

export function expectVersion(queue: Queue, { id, version }: CommandOf<"expectVersion">): JobResult {
  const job = queue.job(id);
  const view = job && toJobView(queue, job);
  queue.countWork(view?.data.length ?? 0);
  return view !== undefined && versionOf(view) === version ? counted(0) : refuse("changed");
}
