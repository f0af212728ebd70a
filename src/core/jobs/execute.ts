import { assert } from "../kernel/assert.ts";
import {
  awaitChildren,
  cancel,
  extend,
  finish,
  giveBack,
  postpone,
  recoverStalled,
  requeue,
  unclaim,
} from "./active.ts";
import { add } from "./add.ts";
import { logInSteps, promote, retry, setData, setDelay, setPriority, setProgress } from "./change.ts";
import { claimJobs } from "./claim.ts";
import type { CommandOf, JobCommand } from "./commands.ts";
import { removeJob, removeMatches } from "./guarded-removal.ts";
import { addFlowStep, collect, stage } from "./large-flows.ts";
import { type Queue, Queues } from "./queue.ts";
import type { Job } from "./records.ts";
import { detach } from "./remove.ts";
import { beyond, counted, type JobResult, refuse } from "./results.ts";
import { advanceScheduler, removeScheduler, restartScheduler, setScheduler } from "./schedulers.ts";
import { announce, forgetDeduplication, pause, publishEvent, setMeta, throttle, trimEvents } from "./settings.ts";
import { claimBatch } from "./claim-batch.ts";
import { actOnMatches, obliterate, sweep } from "./sweep.ts";
import type { JobTable } from "./table.ts";
import { transfer } from "./transfer.ts";
import { removeTree } from "./tree-removal.ts";
import { expectVersion } from "./version.ts";

type Handler<Command> = (queue: Queue, command: Command) => JobResult | undefined;

/** Wraps a handler so that the command is refused if its job does not exist. */
function onJob<Command extends { readonly id: string }>(
  handle: (queue: Queue, job: Job, command: Command) => JobResult | undefined,
): Handler<Command> {
  return (queue, command) => {
    const job = queue.job(command.id);
    return job === undefined ? refuse("missingJob") : handle(queue, job, command);
  };
}

/** Wraps the handler of a command that may create its queue, to enforce `maxJobQueues`. */
function creating<Command>(handle: Handler<Command>): Handler<Command> {
  return (queue, command) => (queue.siblings.fit ? handle(queue, command) : beyond("maxJobQueues"));
}

const handlers: { readonly [Type in Exclude<JobCommand["type"], "add">]: Handler<CommandOf<Type>> } = {
  stage,
  collect,
  claim: (queue, { claim, wallMs }) => claimJobs(queue, claim, wallMs),
  claimBatch,
  extend,
  finish: onJob(finish),
  postpone: onJob(postpone),
  requeue: onJob(requeue),
  giveBack: onJob(giveBack),
  unclaim,
  awaitChildren: onJob(awaitChildren),
  recoverStalled,
  setData: onJob(setData),
  setProgress: onJob(setProgress),
  setDelay: onJob(setDelay),
  setPriority: onJob(setPriority),
  promote: (queue, { id }) => promote(queue, queue.job(id)),
  log: onJob(logInSteps),
  retry: onJob(retry),
  cancel: onJob(cancel),
  remove: removeTree,
  removeJob: onJob<CommandOf<"removeJob">>(removeJob),
  removeMatches,
  expectVersion,
  detach: onJob(detach),
  sweep,
  actOnMatches,
  obliterate,
  pause: creating(pause),
  setMeta: creating(setMeta),
  throttle: creating(throttle),
  forgetDeduplication,
  publishEvent: creating(publishEvent),
  trimEvents,
  announce: creating(announce),
  setScheduler: creating(setScheduler),
  advanceScheduler,
  restartScheduler,
  removeScheduler,
  transfer,
  beginMove: () => counted(0),
};

/**
 * Applies a command at the current entry's lease time. It never throws for a command that `jobCommand` can decode
 * (rule J4).
 *
 * @param addJobs the handler of `add`
 * @returns undefined if the entry's work budget went to something that must finish first, such as adding a large flow.
 * The sender then repeats the command (rule J5).
 */
export function execute(table: JobTable, prefix: string, command: JobCommand, addJobs = add): JobResult | undefined {
  if (addFlowStep(table)) return undefined;
  const queues = new Queues(table, prefix, table.deps.nowMs);
  table.work += 1;
  const sizeBefore = table.tables.jobs.size;
  const result =
    command.type === "add"
      ? addJobs(queues, command)
      : (handlers[command.type] as Handler<JobCommand>)(queues.open(command.queue), command);
  const isRefused = result?.type === "refused" || result?.type === "limit";
  assert(!isRefused || table.tables.jobs.size === sizeBefore, "a refused command must not add or remove jobs");
  queues.save();
  return result;
}
