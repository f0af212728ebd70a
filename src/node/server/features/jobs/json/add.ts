import { toJobGroup } from "../../../../../api/job-options/stored.ts";
import { addJob, addJobs, type NewJobInput } from "../../../../../api/job-queue/jobs.ts";
import type { OperationOutput } from "../../../../../api/operation.ts";
import { payloadBytes } from "../../../../../core/jobs/add.ts";
import type { NewJob } from "../../../../../core/jobs/fields.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { checkSize, type JobQueue, type JobRequest, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { encodeJson, toBullmqOptions } from "./options.ts";

/** @param admit throws if the nodes have no memory or disk space for further jobs */
export function addOperations(register: Register, open: OpenJobQueue, admit: () => void): void {
  register(addJob, async (input, context) => {
    const request = requestOf(addJob, input, context);
    const queue = open(input.queue);
    const job = toNewJob(queue.name, input, queue.clock.wallMs(), "data");
    admit();
    const { ids, after, duplicates } = await add(queue, [job], request);
    return { queue: queue.key, id: ids[0] ?? "", after, duplicate: duplicates && duplicates.length > 0 };
  });

  register(addJobs, async (input, context) => {
    const request = requestOf(addJobs, input, context);
    const queue = open(input.queue);
    const jobs = input.jobs.map((job, at) => toNewJob(queue.name, job, queue.clock.wallMs(), `jobs.${at}.data`));
    admit();
    return { queue: queue.key, ...(await add(queue, jobs, request)) };
  });
}

async function add(
  queue: JobQueue,
  jobs: NewJob[],
  request: JobRequest,
): Promise<Omit<OperationOutput<typeof addJobs>, "queue">> {
  const { result, lastEvent } = await queue.run({ type: "add", wallMs: queue.clock.wallMs(), jobs }, request);
  const after = String(lastEvent);
  if (result.type === "accepted") return { ids: result.ids, after, duplicates: result.duplicates };
  assert(result.type === "added", "only a limit refuses an add");
  const ids = result.jobs.map((job) => {
    assert(job.type === "job", "only a job with a parent can be refused");
    return job.id;
  });
  return { ids, after };
}

/**
 * @param queue the queue's name without its prefix
 * @param dataField the field name to report if the job's data is too large
 * @param further BullMQ's options beyond those of `input`
 */
export function toNewJob(
  queue: string,
  input: NewJobInput,
  timestamp: number,
  dataField: string,
  further?: object,
): NewJob {
  const { id, delay, deduplication } = input;
  const options = toBullmqOptions(input);
  const job: NewJob = {
    queue,
    id: id ?? "",
    name: input.name,
    data: input.data?.bytes ?? encodeJson({}),
    options: encodeJson({ ...options, jobId: id, delay: delay || undefined, deduplication, ...further }),
    timestamp,
    delayMs: delay,
    priority: input.priority,
    lifo: false,
    waitsForChildren: false,
    parent: undefined,
    group: toJobGroup(options),
    scheduler: undefined,
    deduplication: deduplication && {
      id: deduplication.id,
      ttlMs: deduplication.ttl ?? 0,
      extend: deduplication.extend ?? false,
      replace: deduplication.replace ?? false,
      reschedule: false,
      keepLastIfActive: false,
    },
  };
  checkSize(dataField, payloadBytes(job), "maxJobBytes");
  return job;
}
