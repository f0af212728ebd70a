/** The actions for message move tasks. */
import { actions, returnToSources, taskHandleOf } from "../../../../api/sqs/actions.ts";
import { invalidValue, sqsError } from "../../../../api/sqs/errors.ts";
import { isFifo } from "../../../../api/sqs/fields.ts";
import type { MoveTask, TaskEnd } from "../../../../core/queue/move-fields.ts";
import type { AccessGate } from "../../plumbing/access/gate.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { sourcesOf } from "../queues/move-back.ts";
import { arnOf } from "./addresses.ts";
import type { SqsQueues } from "./records.ts";

const ENDS: Readonly<Record<TaskEnd, object>> = {
  completed: { Status: "COMPLETED" },
  cancelled: { Status: "CANCELLED" },
  unknown_source: { Status: "FAILED", FailureReason: "CouldNotDetermineMessageSource" },
  missing_target: { Status: "FAILED", FailureReason: "AWS.SimpleQueueService.NonExistentQueue" },
};

export function moveTaskActions(register: Register, queues: SqsQueues, gate: AccessGate | undefined): void {
  register(actions.StartMessageMoveTask, async ({ queue, destination, perSecond }, { requester, sender }) => {
    const { records } = queues;
    await requireQueue(queues, "SourceArn", queue);
    if ((await records.names({ prefix: "", after: "", limit: 1, deadLetterQueue: queue })).length === 0) {
      throw invalidValue("SourceArn: must be the dead-letter queue in another queue's RedrivePolicy");
    }
    if (destination !== undefined) await checkDestination(queues, queue, destination);
    const sources = destination === undefined ? await sourcesOf(records, queue) : [];
    if (requester !== undefined) gate?.authorize(returnToSources, requester, { sources });
    const terms = { destination, sources, isSelective: false, perSecond, max: undefined };
    const id = await records.startMoveTask(queue, terms, { sender });
    if (id !== undefined) return { TaskHandle: taskHandleOf(queue, id) };
    await requireQueue(queues, "SourceArn", queue);
    throw invalidValue("SourceArn: the queue already has a running task; wait for it, or cancel it");
  });

  register(actions.ListMessageMoveTasks, async ({ queue, max }, context) => {
    await requireQueue(queues, "SourceArn", queue);
    const tasks = await queues.records.moveTasks(queue);
    return { Results: tasks.slice(0, max).map((task) => shownTask(queue, task, context)) };
  });

  register(actions.CancelMessageMoveTask, async ({ queue, task: id }) => {
    if (!(await queues.records.cancelMoveTask(queue, id))) {
      throw sqsError("ResourceNotFoundException", "TaskHandle: names no running task");
    }
    const task = (await queues.records.moveTasks(queue)).find((each) => each.id === id);
    return { ApproximateNumberOfMessagesMoved: task?.moved ?? 0 };
  });
}

async function requireQueue(queues: SqsQueues, field: string, name: string): Promise<void> {
  if ((await queues.read(name)).version > 0) return;
  throw sqsError("ResourceNotFoundException", `${field}: the queue ${name} does not exist`);
}

async function checkDestination(queues: SqsQueues, source: string, destination: string): Promise<void> {
  if (destination === source) throw invalidValue("DestinationArn: must differ from SourceArn");
  await requireQueue(queues, "DestinationArn", destination);
  if (isFifo(destination) === isFifo(source)) return;
  throw invalidValue(`DestinationArn: must be a ${isFifo(source) ? "FIFO" : "standard"} queue too`);
}

function shownTask(queue: string, task: MoveTask, context: RunContext): object {
  const running = task.isCancelling
    ? { Status: "CANCELLING" }
    : { Status: "RUNNING", TaskHandle: taskHandleOf(queue, task.id) };
  return {
    ...(task.end === undefined ? running : ENDS[task.end]),
    SourceArn: arnOf(queue, context),
    DestinationArn: task.destination && arnOf(task.destination, context),
    MaxNumberOfMessagesPerSecond: task.perSecond,
    ApproximateNumberOfMessagesMoved: task.moved,
    ApproximateNumberOfMessagesToMove: task.toMove,
    StartedTimestamp: task.startedAtMs,
  };
}
