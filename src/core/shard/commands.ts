import { commandTable } from "../machine/commands.ts";
import { type CommonCommand, type Envelope, isReserved } from "../machine/types.ts";
import type { VariantValue } from "../machine/variants.ts";
import type { QueueContext } from "../queue/command.ts";
import { configureCommands } from "../queue/configure.ts";
import { deleteCommands } from "../queue/delete.ts";
import { nodeId } from "../queue/fields.ts";
import { moveTaskCommands } from "../queue/move-tasks.ts";
import { moveCommands } from "../queue/moves.ts";
import { publish, send } from "../queue/publish.ts";
import { purgeCommands } from "../queue/purge.ts";
import { pushCommands, type SetPush } from "../queue/push.ts";
import { setRecord } from "../queue/queue-record.ts";
import { receive, receiveRuns, receiveSqs } from "../queue/receive.ts";
import { numbered, type NumberedCommand } from "./request-ids.ts";
import type { ShardResult } from "../queue/results.ts";
import { scheduleCommands } from "../queue/schedules.ts";
import { changeFound } from "../queue/search/change-found.ts";
import { settleCommands } from "../queue/settle.ts";
import { singleMessageCommands } from "../queue/single.ts";
import { setJobBound } from "./space.ts";
import { endsDeliveries, type Subscribe, subscribe, subscribeWithReport } from "../queue/subscribe.ts";
import { isReservedBatch, type JobBatch, runJobRequest, runJobs } from "../jobs/log-commands.ts";
import { topicCommands } from "../topics/commands.ts";
import { setClock } from "../queue/wall-clock.ts";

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
export type OwnShardCommand = BasicCommand | Subscribe | JobBatch | NumberedCommand;
export type ShardCommand = CommonCommand | OwnShardCommand;
export type ShardEnvelope = Envelope<ShardCommand>;

export const shardCommands = commandTable<QueueContext, OwnShardCommand, ShardResult>(
  [...basicCommands, subscribe, subscribeWithReport, ...jobBatches, numbered([...basicCommands, ...jobBatches])],
  { registerIngress: 0, cancel: 5, node: nodeId },
);

export const { encode: encodeCommand, decode: decodeCommand, fingerprint } = shardCommands;

/**
 * Whether the command may use reserved capacity (rule R9). A `subscribe` may use it only if it takes no message.
 * Otherwise, on a full disk, each ack would fetch the next message, and the workers would use up the space that
 * keepalives need.
 *
 * The machine calls this while it applies entries, so changing the result for a released command needs a new feature
 * level.
 */
export function usesReserve(command: ShardCommand): boolean {
  if (command.type === "subscribe") return command.max === 0 && endsDeliveries(command);
  const inner = command.type === "numbered" ? command.command : command;
  return inner.type === "jobs" ? isReservedBatch(inner) : isReserved(shardCommands.traits, inner);
}
