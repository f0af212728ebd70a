import { type CommandTraits, type CommonCommand, type Envelope, isReserved, type Refusal } from "../machine/types.ts";
import type {
  DropResult,
  MessageState,
  NewMessage,
  QueueSettings,
  RedriveResult,
  RequestId,
  Schedule,
  Settlement,
  SettlementResult,
} from "./types.ts";

/** A receipt within its shard and queue: see {@link import("./types.ts").Receipt}. */
export interface DeliveryId {
  readonly message: number;
  readonly attempt: number;
  readonly nonce: number;
}

/** A decoded command of a shard. Durations are integer ms of lease time. */
export type QueueCommand = CommonCommand | OwnQueueCommand;

/** The commands that this subsystem executes. */
export type OwnQueueCommand = BasicCommand | Subscribe | NumberedCommand;

/** Acks, resumes and receives for a worker, in that order (rule U4). From `CLIENT_LEVEL` on. */
export interface Subscribe {
  readonly type: "subscribe";
  readonly queue: string;
  readonly subscription: number;
  readonly epoch: number;
  /** 0…`maxReceiveMessages`. This and the next three fields are those of a receive. */
  readonly max: number;
  readonly waitMs: number;
  readonly visibilityMs: number | undefined;
  readonly nonce: number;
  readonly acks: readonly DeliveryId[];
  /** Set for a resume: the deliveries of lower epochs that the worker keeps. */
  readonly held: readonly DeliveryId[] | undefined;
}

/** A command that executes once per request id (rule Q1). From `CLIENT_LEVEL` on. */
export interface NumberedCommand {
  readonly type: "numbered";
  readonly id: RequestId;
  /** Its traits must be `keyed`. */
  readonly command: BasicCommand;
}

/** The commands that do one thing to one queue. */
export type BasicCommand =
  /** Publishes all messages or none. `wallMs` is the ingress's wall time. Message numbers follow it. */
  | {
      readonly type: "publish";
      readonly queue: string;
      readonly wallMs: number;
      /** 1…`maxPublishMessages`. */
      readonly messages: readonly NewMessage[];
    }
  | {
      readonly type: "receive";
      readonly queue: string;
      /** 1…`maxReceiveMessages`. */
      readonly max: number;
      /** 0: does not wait. */
      readonly waitMs: number;
      /** Undefined selects the queue's setting. */
      readonly visibilityMs: number | undefined;
      /** Random, 0…2⁴⁸−1. The nonces of the deliveries are derived from it. */
      readonly nonce: number;
    }
  /** Requeues deliveries that never reached a consumer. They do not count as failures. */
  | { readonly type: "giveBack"; readonly queue: string; readonly receipts: readonly DeliveryId[] }
  | {
      readonly type: "settle";
      readonly queue: string;
      /** 1…`maxReceiveMessages`. */
      readonly receipts: readonly DeliveryId[];
      readonly settlement: Settlement;
    }
  | { readonly type: "configure"; readonly queue: string; readonly changes: Partial<QueueSettings> }
  | { readonly type: "pause"; readonly queue: string; readonly paused: boolean }
  | { readonly type: "purge"; readonly queue: string; readonly part: "live" | "dead" }
  /** `max`: 1…`maxReceiveMessages`. */
  | { readonly type: "redrive"; readonly queue: string; readonly max: number }
  /** `wallMs` is the ingress's wall time. Earlier instants do not fire. */
  | { readonly type: "setSchedule"; readonly queue: string; readonly wallMs: number; readonly schedule: Schedule }
  | { readonly type: "removeSchedule"; readonly queue: string; readonly id: string }
  /** Fires one instant. Each fires at most once, in increasing order (rule T3). */
  | { readonly type: "fireSchedule"; readonly queue: string; readonly id: string; readonly instantMs: number }
  /**
   * Repairs a schedule that was set or last fired by a clock that was ahead. From `CORRECTIONS_LEVEL` on.
   *
   * `firedAtMs` is the last firing that the leader saw; the command does nothing if that has changed. `lastMs` is the
   * latest instant up to `wallMs`, the leader's wall time, or 0 if there is none.
   */
  | {
      readonly type: "correctSchedule";
      readonly queue: string;
      readonly id: string;
      readonly firedAtMs: number;
      readonly lastMs: number;
      readonly wallMs: number;
    }
  /** These two address one message by number. From `CORRECTIONS_LEVEL` on. */
  | { readonly type: "dropMessage"; readonly queue: string; readonly message: number }
  | { readonly type: "redriveMessage"; readonly queue: string; readonly message: number };

export type QueueEnvelope = Envelope<QueueCommand>;

/** Commands that nodes issue take no key. Nor does a receive: only receipts identify its deliveries. */
export const QUEUE_TRAITS: CommandTraits<OwnQueueCommand> = {
  publish: { keyed: true, reserved: false },
  receive: { keyed: false, reserved: false },
  giveBack: { keyed: false, reserved: true },
  settle: { keyed: true, reserved: true },
  configure: { keyed: true, reserved: false },
  pause: { keyed: true, reserved: false },
  purge: { keyed: true, reserved: false },
  redrive: { keyed: true, reserved: false },
  setSchedule: { keyed: true, reserved: false },
  removeSchedule: { keyed: true, reserved: false },
  fireSchedule: { keyed: false, reserved: false },
  correctSchedule: { keyed: false, reserved: false },
  dropMessage: { keyed: true, reserved: false },
  redriveMessage: { keyed: true, reserved: false },
  subscribe: { keyed: false, reserved: false },
  numbered: { keyed: false, reserved: false },
};

/**
 * Whether the command may use reserved capacity (rule R9). A subscribe may only if it takes no message. ↯ On a full
 * disk each ack fetches the next message, and the workers use up the space that keepalives need.
 */
export function usesReserve(command: QueueCommand): boolean {
  if (command.type === "subscribe") return command.max === 0 && endsDeliveries(command);
  return isReserved(QUEUE_TRAITS, command.type === "numbered" ? command.command : command);
}

/** Whether a subscribe acks or resumes. */
export function endsDeliveries({ acks, held }: Pick<Subscribe, "acks" | "held">): boolean {
  return acks.length > 0 || held !== undefined;
}

/** A message as it is handed to a consumer, within its shard and queue. */
export interface TakenMessage extends DeliveryId {
  readonly body: Uint8Array;
  readonly priority: number;
  readonly groupKey: string | undefined;
  /** Wall time. */
  readonly publishedAtMs: number;
}

export interface PublishedMessage {
  readonly message: number;
  readonly duplicate: boolean;
}

export interface Received {
  readonly type: "received";
  readonly visibilityMs: number;
  readonly messages: readonly TakenMessage[];
}

/** The result of a command. Errors are values, and each is definite (rule Q2). */
export type QueueResult =
  | { readonly type: "registered" }
  | { readonly type: "published"; readonly messages: readonly PublishedMessage[] }
  | Received
  /** The result of a subscribe with a failed ack. If all its acks succeed, the result is `received`. */
  | (Omit<Received, "type"> & { readonly type: "partlyAcked"; readonly ends: readonly SettlementResult[] })
  | { readonly type: "settled"; readonly ends: readonly SettlementResult[] }
  | { readonly type: "cancelled" }
  | { readonly type: "configured"; readonly settings: QueueSettings }
  | { readonly type: "done" }
  /** The number of messages purged or redriven, or of schedules removed or fired (0 or 1). */
  | { readonly type: "counted"; readonly count: number }
  /** The result of `dropMessage` or `redriveMessage`. */
  | { readonly type: "single"; readonly end: DropResult | RedriveResult }
  | QueueRefusal;

export type QueueRefusal =
  | Refusal
  /** The request id is below its client's floor, or belongs to another request. */
  | { readonly type: "error"; readonly code: "stale_request" | "request_id_reused" };

/** A message in one replica's state. Times are lease times, except `publishedAtMs`. */
export interface StoredMessageView {
  readonly message: number;
  readonly state: MessageState;
  readonly body: Uint8Array;
  readonly attempt: number;
  readonly failures: number;
  readonly priority: number;
  readonly groupKey: string | undefined;
  readonly publishedAtMs: number;
  /** When its delay or visibility timeout ends; 0 if it has neither. */
  readonly dueAtMs: number;
  readonly deadReason: "deliveries" | "expired" | undefined;
  /** The most recent nack reason. */
  readonly reason: string | undefined;
}
