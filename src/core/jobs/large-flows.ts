import { assert } from "../kernel/assert.ts";
import { list } from "../machine/fields.ts";
import { decode, encode } from "../machine/variants.ts";
import { addOne, countChildren, countRecords, payloadBytes } from "./add.ts";
import type { CommandOf } from "./commands.ts";
import { type JobKey, type NewJob, newJob } from "./fields.ts";
import { isReleasable, keyOfLink, linkId, locate, release } from "./flows.ts";
import { beginGrace, scheduleGraceEnd } from "./lock-grace.ts";
import { type Queue, Queues } from "./queue.ts";
import type { TaskOf } from "./records.ts";
import { beyond, BOUND_LIMIT, counted, type JobResult, jobResult, refuse } from "./results.ts";
import type { JobTable } from "./table.ts";

// Adds a flow that is too large for one command, atomically (rule J9). The client stages it in parts, which are stored
// outside the job queues, and the last part commits it. The shard then adds one part in each log entry. Other job
// commands wait until all parts are added, so no command sees half a flow.

type Flow = TaskOf<"flow">;

const partBody = list(newJob);

export function stage(queue: Queue, command: CommandOf<"stage">): JobResult {
  const { table, tables } = queue;
  const { index, jobs, isLast } = command;
  const id = flowTaskId(queue, command.flow);
  const before = table.task("flow", id) ?? (index === 0 ? newFlow(queue, command.wallMs) : undefined);
  if (before?.parts !== index || before.isCommitted) return refuse("missingPart");
  const flow: Flow = {
    ...before,
    parts: index + 1,
    isCommitted: isLast,
    jobs: before.jobs + jobs.length,
    records: jobs.reduce((sum, job) => sum + countRecords(job), before.records),
    bytes: jobs.reduce((sum, job) => sum + payloadBytes(job), before.bytes),
  };
  const body = encode(partBody, jobs);
  table.work += jobs.length;
  const refusal = checkSizes(queue, flow, jobs, body.length) ?? noteQueuesAndParents(queue, flow, jobs);
  if (refusal !== undefined) {
    dropFlow(table, id, flow);
    return refusal;
  }
  tables.flowParts.put({ scope: flow.scope, id: String(index), list: "jobs", head: {}, body });
  if (isLast) {
    assert(tables.tasks.count({ scope: 0, list: "urgent" }) === 0, "the shard must add one flow at a time");
    tables.tasks.put({ scope: 0, id, list: "urgent", head: flow });
    beginGrace(table);
  } else awaitSender(table, id, flow);
  return counted(0);
}

/** The task id contains the queue's key, so that only a sender with a grant for that queue can access the flow. */
function flowTaskId({ key }: Queue, flow: string): string {
  return `flow:${key.length}:${key}:${flow}`;
}

function newFlow({ table, siblings: { prefix } }: Queue, wallMs: number): Flow {
  const scope = table.store.nextSerial();
  return { type: "flow", prefix, scope, wallMs, isCommitted: false, parts: 0, jobs: 0, records: 0, bytes: 0 };
}

function awaitSender(table: JobTable, id: string, flow: Flow): void {
  table.scheduleTask(id, flow, table.deps.limits.maxJobStepGapMs);
}

/** @param bytes the size of the new part. The store's size already includes the earlier parts. */
function checkSizes(
  { table, limits, siblings }: Queue,
  flow: Flow,
  jobs: readonly NewJob[],
  bytes: number,
): JobResult | undefined {
  if (jobs.some((job) => payloadBytes(job) > limits.maxJobBytes)) return beyond("maxJobBytes");
  if (flow.jobs > limits.maxLargeFlowJobs) return beyond("maxLargeFlowJobs");
  if (flow.bytes > limits.maxLargeFlowBytes) return beyond("maxLargeFlowBytes");
  if (jobs.some((job) => siblings.open(job.queue).isFull)) return beyond(BOUND_LIMIT);
  return table.lacksRoom({ jobs: flow.jobs, records: flow.records + 1, bytes });
}

/**
 * Counts the flow's new queues and each parent's children, across all parts of the flow.
 *
 * @returns an error if a count exceeds its limit
 */
function noteQueuesAndParents(queue: Queue, { scope }: Flow, jobs: readonly NewJob[]): JobResult | undefined {
  const { flowNotes, queues } = queue.tables;
  for (const id of new Set(jobs.map((job) => job.queue))) {
    if (!queue.siblings.open(id).exists) flowNotes.put({ scope, id, list: "queue", head: 0 });
  }
  const missing = flowNotes.count({ scope, list: "queue" });
  if (missing > 0 && queues.size + missing > queue.limits.maxJobQueues) return beyond("maxJobQueues");
  const parents = jobs.flatMap(({ parent }): JobKey[] => (parent === undefined ? [] : [parent]));
  for (const [id, { length }] of Map.groupBy(parents, linkId)) {
    const known = flowNotes.get(scope, id);
    const count = (known?.head ?? 0) + length;
    if (count + countChildren(queue, keyOfLink(id)) > queue.limits.maxJobChildren) return beyond("maxJobChildren");
    if (known === undefined) flowNotes.put({ scope, id, list: "parent", head: count });
    else flowNotes.update(known, count);
  }
  return undefined;
}

/** Runs one step of adding the committed flow. @returns false if no flow is being added */
export function addFlowStep(table: JobTable): boolean {
  const { tasks, flowParts, flowNotes } = table.tables;
  const row = tasks.size === 0 ? undefined : tasks.first({ scope: 0, list: "urgent" });
  if (row === undefined) return false;
  const flow = row.head;
  assert(flow.type === "flow" && flow.isCommitted, "only a committed flow is urgent");
  const { scope } = flow;
  const queues = new Queues(table, flow.prefix, table.deps.nowMs);
  const part = flowParts.first({ scope, list: "jobs" });
  if (part !== undefined) {
    const newJobs = decode(partBody, flowParts.body(part));
    for (const name of new Set(newJobs.map((job) => job.queue))) queues.open(name).deleteExpired();
    const jobs = newJobs.map((job) => {
      const result = addOne(queues.open(job.queue), job);
      // As in a small flow, a parent keeps waiting if one of its children could not be attached.
      if (result.type === "refused" && job.parent !== undefined) flowNotes.delete(scope, linkId(job.parent));
      return result;
    });
    flowParts.put({ scope, id: part.id, list: "result", head: {}, body: encode(jobResult, { type: "added", jobs }) });
  } else if (releaseParents(queues, flow)) {
    awaitSender(table, row.id, flow);
    scheduleGraceEnd(table);
  }
  queues.save();
  return true;
}

/**
 * Releases the parents whose children had all completed before the flow was added, up to one entry's work budget.
 *
 * @returns whether all parents have been checked
 */
function releaseParents(queues: Queues, { scope, wallMs }: Flow): boolean {
  const { table } = queues;
  for (const isSpent = table.budget(); !isSpent(); table.work++) {
    const note = table.tables.flowNotes.first({ scope, list: "parent" });
    if (note === undefined) return true;
    table.tables.flowNotes.delete(scope, note.id);
    const key = keyOfLink(note.id);
    const parent = locate(queues.open(key.queue), key);
    if (parent !== undefined && isReleasable(parent)) release(parent, wallMs);
  }
  return false;
}

export function collect(queue: Queue, command: CommandOf<"collect">): JobResult {
  const { table, tables } = queue;
  const id = flowTaskId(queue, command.flow);
  const flow = table.task("flow", id);
  if (flow === undefined) return refuse("missingPart");
  const part = flow.isCommitted ? tables.flowParts.get(flow.scope, String(command.index)) : undefined;
  assert(part?.list !== "jobs", "a committed flow must be whole before any command runs");
  const result = part === undefined ? refuse("missingPart") : decode(jobResult, tables.flowParts.body(part));
  if (part === undefined || command.index === flow.parts - 1) dropFlow(table, id, flow);
  else awaitSender(table, id, flow);
  return result;
}

/** Forgets the parts of a flow that was never committed, or the results of one that was added. */
export function dropFlow(table: JobTable, id: string, { scope }: Flow): void {
  table.tables.tasks.delete(0, id);
  table.clearLater(scope);
}
