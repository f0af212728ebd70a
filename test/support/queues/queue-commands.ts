/* Samples of the queue commands. */
import { limits } from "../../../src/core/kernel/limits.ts";
import type { ShardCommand } from "../../../src/core/shard/commands.ts";
import { message } from "../../unit/core/queue/harness.ts";

const { dedupeId: _, ...scheduled } = message("tick", { priority: 3 });
export const plain = scheduled;
const receipts = [
  { message: 1, attempt: 2, nonce: 2 ** 48 - 1 },
  { message: 2 ** 52, attempt: 1, nonce: 0 },
];
export const COMMANDS: readonly ShardCommand[] = [
  { type: "registerIngress", node: "elsewhere" },
  {
    type: "publish",
    queue: "q/ä",
    wallMs: 1_790_000_000_000,
    messages: [message("x", { delayMs: 5, dedupeId: "d", groupKey: "g", expiresMs: 9 }), message("")],
  },
  { type: "receive", queue: "q", max: limits.maxReceiveMessages, waitMs: 60_000, visibilityMs: undefined, nonce: 3 },
  { type: "receive", queue: "q", max: 1, waitMs: 0, visibilityMs: limits.minVisibilityMs, nonce: 0 },
  { type: "giveBack", queue: "q", receipts },
  { type: "settle", queue: "q", receipts, settlement: { type: "ack" } },
  { type: "settle", queue: "q", receipts, settlement: { type: "nack", delayMs: undefined } },
  { type: "settle", queue: "q", receipts, settlement: { type: "nack", delayMs: 0 } },
  { type: "settle", queue: "q", receipts, settlement: { type: "extend", visibilityMs: 1_000 } },
  { type: "cancel", ingress: 2 ** 53 - 1, sequence: 7 },
  { type: "configure", queue: "q", changes: { maxDeliveries: 0, rateLimit: 5 } },
  { type: "configure", queue: "q", changes: {} },
  { type: "pause", queue: "q", paused: true },
  { type: "purge", queue: "q", part: "dead" },
  { type: "redrive", queue: "q", max: 10 },
  { type: "settle", queue: "q", receipts, settlement: { type: "nack", delayMs: 5, reason: "no such address" } },
  { type: "dropMessage", queue: "q", message: 2 ** 52 },
  { type: "redriveMessage", queue: "q", message: 1 },
  { type: "correctSchedule", queue: "q", id: "nightly", firedAtMs: 1_790_000_000_000, lastMs: 0, wallMs: 1 },
  {
    type: "setSchedule",
    queue: "q",
    wallMs: 1,
    schedule: { id: "s", cron: "* * * * *", zone: "UTC", missed: "skip", message: plain },
  },
  { type: "removeSchedule", queue: "q", id: "s" },
  { type: "fireSchedule", queue: "q", id: "s", instantMs: 5 },
];

/** Those of `capability.messageRepairs`. */
export const REPAIR_COMMANDS: readonly ShardCommand[] = [
  { type: "promoteMessage", queue: "q", message: 1 },
  { type: "deadLetterMessage", queue: "q", message: 1 },
];

/** Those of `SQS_LEVEL`. */
export const SQS_COMMANDS: readonly ShardCommand[] = [
  {
    type: "setRecord",
    queue: "q",
    version: 0,
    record: { content: '{"tägs":{}}', retentionMs: 400, deadLetterQueue: "b" },
    changes: { maxDeliveries: 1 },
  },
  { type: "receiveRuns", queue: "q", max: 10, waitMs: 500, visibilityMs: 200, nonce: 3 },
  { type: "ackLate", queue: "q", receipts },
  { type: "dropMoved", queue: "q", messages: [{ message: 1, attempt: 1 }] },
  { type: "purgeAll", queue: "q" },
  { type: "deleteQueue", queue: "q" },
];

const sent = { ...plain, dedupeId: undefined };
const terms = { destination: undefined, sources: ["a", "b"], isSelective: false, perSecond: 2, max: undefined };

/** Those of `LEVEL_0_4`. */
export const MOVE_COMMANDS: readonly ShardCommand[] = [
  { type: "send", queue: "q", wallMs: 5, messages: [sent] },
  { type: "startMoveTask", queue: "q", wallMs: 5, terms },
  { type: "beginMove", queue: "q", wallMs: 5, target: "b", task: 1, after: 0, messages: [1, 2, 3] },
  { type: "offerMove", queue: "q", wallMs: 5, shard: 1, slot: 0, id: 2, arrivals: [{ message: sent, reason: "é" }] },
  { type: "finishMove", queue: "q", id: 2, verdict: { id: 2, isAccepted: false } },
  { type: "endMoveTask", queue: "q", task: 1, end: "cancelled" },
];

/** Those that need `LEVEL_0_5`. */
export const BOUNDS_COMMANDS: readonly ShardCommand[] = [
  { type: "configure", queue: "q", changes: { maxMessages: 12 } },
  { type: "configure", queue: "q", changes: { maxDeliveries: 2, maxBytes: 0 } },
  { type: "setDefaultBounds", maxMessages: 20, maxBytes: undefined },
  { type: "setDefaultBounds", maxMessages: 0, maxBytes: limits.maxQueuedBytes },
];

/** It needs `LEVEL_0_7`. */
export const CHANGE_FOUND: ShardCommand = {
  type: "changeFound",
  queue: "q",
  action: "drop",
  messages: [
    { message: 1, state: "dead" },
    { message: 2, state: "ready" },
    { message: 3, state: "delayed" },
  ],
  dead: { fromPlace: 0, toIndex: 9 },
};

/** It needs `LEVEL_0_6`. */
export const SET_JOB_BOUND: ShardCommand = { type: "setJobBound", maxBytes: 300 };

/** It needs `LEVEL_0_5`. */
export const RECEIVE_SQS = {
  type: "receiveSqs",
  queue: "q",
  max: 10,
  waitMs: 500,
  visibilityMs: 200,
  nonce: 3,
  takesRuns: true,
} as const satisfies ShardCommand;
