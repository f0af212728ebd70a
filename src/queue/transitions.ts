import { unreachable } from "../kernel/assert.ts";
import { hashText } from "../kernel/hash-table.ts";
import type { TransitionHash } from "../machine/transition-hash.ts";
import type { QueueRefusal, QueueResult } from "./commands.ts";
import { SETTING_NAMES } from "./settings.ts";
import type { DropResult, RedriveResult, SettlementResult } from "./types.ts";

/** The version of the state hash. Increase it when the notes, their order or a code below changes. */
export const QUEUE_FORMULA = 1;

/** The kinds of state change. The codes enter the state hash. */
export const changes = {
  entry: 1,
  undecodable: 2,
  operation: 3,
  result: 4,
  cancelled: 5,
  featureLevel: 6,
  ingress: 7,
  queueAdded: 8,
  queueForgotten: 9,
  published: 10,
  ready: 11,
  delayed: 12,
  waitsInGroup: 13,
  taken: 14,
  left: 15,
  died: 16,
  receiverAdded: 17,
  receiverLeft: 18,
  dedupeAdded: 19,
  dedupeRemoved: 20,
  configured: 21,
  paused: 22,
  purged: 23,
  redriven: 24,
  scheduled: 25,
  unscheduled: 26,
  fired: 27,
  keyAdded: 28,
  keyRemoved: 29,
  paged: 30,
  unpaged: 31,
  due: 32,
  timer: 33,
  extended: 34,
  scheduleCorrected: 35,
  dropped: 36,
  request: 37,
  requestKept: 38,
  subscribed: 39,
  resumed: 40,
} as const;
export type Change = (typeof changes)[keyof typeof changes];
export type Transitions = TransitionHash<Change>;

const ENDS: Readonly<Record<SettlementResult, number>> = { done: 1, dead: 2, stale_attempt: 3, unknown_receipt: 4 };
const SINGLE_ENDS: Readonly<Record<DropResult | RedriveResult, number>> = {
  done: 1,
  in_flight: 2,
  not_dead: 3,
  not_found: 4,
};
const ERRORS: Readonly<Record<QueueRefusal["code"], number>> = {
  cancelled: 32,
  stale_operation: 33,
  idempotency_key_reused: 34,
  limit: 35,
  stale_request: 36,
  request_id_reused: 37,
};

/** Adds an outcome to the state hash, because replicas must also agree on their replies (rule R8). */
export function noteResult(
  notes: Transitions,
  ingress: number,
  sequence: number,
  result: QueueResult | undefined,
): void {
  notes.note(changes.result, ingress, sequence, result === undefined ? 0 : codeOf(result));
  if (result !== undefined) noteFields(notes, result);
}

function noteFields(notes: Transitions, result: QueueResult): void {
  switch (result.type) {
    case "published":
      for (const { message, duplicate } of result.messages) notes.note(changes.result, message, duplicate ? 1 : 0);
      return;
    case "received":
    case "partlyAcked":
      for (const { message, attempt, nonce } of result.messages) notes.note(changes.result, message, attempt, nonce);
      if (result.type === "partlyAcked") noteFields(notes, { type: "settled", ends: result.ends });
      return;
    case "settled":
      for (const end of result.ends) notes.note(changes.result, ENDS[end]);
      return;
    case "configured":
      for (const name of SETTING_NAMES) notes.note(changes.result, result.settings[name]);
      return;
    case "counted":
      notes.note(changes.result, result.count);
      return;
    case "single":
      notes.note(changes.result, SINGLE_ENDS[result.end]);
      return;
    case "error":
      if (result.code === "limit") notes.note(changes.result, hashText(result.limit));
      return;
    case "registered":
    case "cancelled":
    case "done":
      return;
    default:
      unreachable(result);
  }
}

/** The codes enter the state hash. */
function codeOf(result: QueueResult): number {
  switch (result.type) {
    case "registered":
      return 1;
    case "published":
      return 2;
    case "received":
      return 3;
    case "settled":
      return 4;
    case "cancelled":
      return 5;
    case "configured":
      return 6;
    case "done":
      return 7;
    case "counted":
      return 8;
    case "single":
      return 9;
    case "partlyAcked":
      return 10;
    case "error":
      return ERRORS[result.code];
    default:
      return unreachable(result);
  }
}
