import { ApiError } from "../../../../../api/errors.ts";
import { addFlow, type FailureEffect, type FlowJob } from "../../../../../api/job-queue/flows.ts";
import { shownName } from "../../../../../api/names.ts";
import { type NewJob, splitQueueKey } from "../../../../../core/jobs/fields.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import { capability } from "../../../../../core/kernel/feature-level.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { toNewJob } from "./add.ts";
import { type OpenJobQueue, requestOf } from "./job-queue.ts";

const BULLMQ_OPTIONS: Readonly<Record<FailureEffect, object>> = {
  wait: {},
  fail: { failParentOnFailure: true },
  ignore: { ignoreDependencyOnFailure: true },
  remove: { removeDependencyOnFailure: true },
  continue: { continueParentOnFailure: true },
};

/** @param admit throws if the nodes have no memory or disk space for further jobs */
export function flowOperation(register: Register, open: OpenJobQueue, admit: () => void): void {
  register(addFlow, async (input, context) => {
    const request = requestOf(addFlow, input, context);
    const queue = open(input.queue);
    await queue.shards.awaitLevel(queue.prefix, capability.reportedJobAdds);
    const wallMs = queue.clock.wallMs();
    // A child names its parent, so the ids must be known beforehand. They derive from one seed, which is the memo, so
    // that a retry reports the ids of the first attempt.
    const seed = crypto.randomUUID();
    const jobs = toNewJobs(input.jobs, idsOf(input.jobs, seed), wallMs);
    admit();
    const { result, memo, lastEvent } = await queue.run({ type: "add", wallMs, jobs }, request, seed);
    assert(result.type === "accepted", "only a limit refuses a flow");
    const ids = idsOf(input.jobs, memo);
    const [taken] = result.duplicates;
    if (taken !== undefined && taken > 0) throw idTaken(input.jobs[taken] as FlowJob);
    const duplicate = taken === 0;
    return { queue: queue.key, id: ids[0] ?? "", after: String(lastEvent), duplicate, ids: duplicate ? [] : ids };
  });
}

function idsOf(jobs: readonly FlowJob[], seed: string): string[] {
  return jobs.map(({ input }, at) => input.id ?? `${seed}-${at}`);
}

function toNewJobs(jobs: readonly FlowJob[], ids: readonly string[], wallMs: number): NewJob[] {
  const keys = jobs.map((job, at) => ({ queue: splitQueueKey(job.queue).queue, id: ids[at] ?? "" }));
  return jobs.map(({ input, path, hasChildren, parent }, at) => {
    const key = keys[at] as (typeof keys)[number];
    const options = parent && BULLMQ_OPTIONS[parent.onFailure];
    return {
      ...toNewJob(key.queue, input, wallMs, [...path, "data"].join("."), options),
      id: key.id,
      waitsForChildren: hasChildren,
      parent: parent && { ...(keys[parent.index] as typeof key), onFailure: parent.onFailure },
    };
  });
}

function idTaken({ queue, input: { id = "" } }: FlowJob): ApiError {
  const message = `The flow was not added, because ${shownName(queue)} already has a job ${shownName(id)}. Remove that job, or give the child another id.`;
  return new ApiError("wrong_job_state", { message, details: { queue, id } });
}
