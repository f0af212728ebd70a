import { commandTable } from "../machine/commands.ts";
import { type CommonCommand, type Envelope, isReserved } from "../machine/types.ts";
import type { VariantValue } from "../machine/variants.ts";
import type { QueueContext } from "./command.ts";
import { configureCommands } from "./configure.ts";
import { deleteCommands } from "./delete.ts";
import { nodeId } from "./fields.ts";
import { moveTaskCommands } from "./move-tasks.ts";
import { moveCommands } from "./moves.ts";
import { publish, send } from "./publish.ts";
import { purgeCommands } from "./purge.ts";
import { pushCommands, type SetPush } from "./push.ts";
import { setRecord } from "./queue-record.ts";
import { receive, receiveRuns, receiveSqs } from "./receive.ts";
import { numbered, type NumberedCommand } from "./request-ids.ts";
import type { QueueResult } from "./results.ts";
import { scheduleCommands } from "./schedules.ts";
import { changeFound } from "./search/change-found.ts";
import { settleCommands } from "./settle.ts";
import { singleMessageCommands } from "./single.ts";
import { setJobBound } from "./space.ts";
import { endsDeliveries, type Subscribe, subscribe, subscribeWithReport } from "./subscribe.ts";
import { isReservedBatch, type JobBatch, runJobRequest, runJobs } from "./jobs.ts";
import { topicCommands } from "./topics.ts";
import { setClock } from "./wall-clock.ts";

/** The plain commands, most of which act on one queue. Codes up to 52 are taken; a duplicate code throws at startup. */
const basicCommands = [
  publish,
  send,
  receive,
  receiveRuns,
  receiveSqs,
  setRecord,
  ...deleteCommands,
  ...settleCommands,
  ...configureCommands,
  setJobBound,
  setClock,
  ...purgeCommands,
  ...scheduleCommands,
  ...singleMessageCommands,
  changeFound,
  ...moveCommands,
  ...moveTaskCommands,
  ...pushCommands,
  ...topicCommands,
];

const jobBatches = [runJobs, runJobRequest];

export type BasicCommand = VariantValue<(typeof basicCommands)[number]> | SetPush;
/** The commands that this subsystem executes. */
export type OwnQueueCommand = BasicCommand | Subscribe | JobBatch | NumberedCommand;
export type QueueCommand = CommonCommand | OwnQueueCommand;
export type QueueEnvelope = Envelope<QueueCommand>;

export const queueCommands = commandTable<QueueContext, OwnQueueCommand, QueueResult>(
  [...basicCommands, subscribe, subscribeWithReport, ...jobBatches, numbered([...basicCommands, ...jobBatches])],
  { registerIngress: 0, cancel: 5, node: nodeId },
);

export const { encode: encodeCommand, decode: decodeCommand, fingerprint } = queueCommands;

/**
 * Whether the command may use reserved capacity (rule R9). A `subscribe` may use it only if it takes no message.
 * Otherwise, on a full disk, each ack would fetch the next message, and the workers would use up the space that
 * keepalives need.
 *
 * The machine calls this while it applies entries, so changing the result for a released command needs a new feature
 * level.
 */
export function usesReserve(command: QueueCommand): boolean {
  if (command.type === "subscribe") return command.max === 0 && endsDeliveries(command);
  const inner = command.type === "numbered" ? command.command : command;
  return inner.type === "jobs" ? isReservedBatch(inner) : isReserved(queueCommands.traits, inner);
}
