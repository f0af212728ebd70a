import type { Sha256 } from "../kernel/digest.ts";
import type { Prng } from "../kernel/prng.ts";
import type { Realm } from "./statement.ts";
import type { Message, ReplicaId } from "./types.ts";
import type { Validators } from "./validators.ts";

/** The capabilities of a Byzantine replica. It can sign only with its own key. */
export interface AdversaryTools {
  readonly self: ReplicaId;
  readonly validators: Validators;
  readonly realm: Realm;
  readonly sha256: Sha256;
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  readonly random: Prng;
}

export interface Lie {
  readonly to: ReplicaId;
  readonly message: Message;
}

/**
 * Makes an honest replica Byzantine by intercepting its network traffic. The replica's messages to itself are
 * unchanged, so the replica keeps up with the protocol and can continue to attack.
 */
export interface Adversary {
  /** Returns the messages to send instead of `message`. */
  send(to: ReplicaId, message: Message): readonly Message[];
  /** Called every few ms. Returns unsolicited messages to send. */
  act?(nowMs: number): readonly Lie[];
  /** Observes an incoming message. Returns false to drop it. */
  hear?(from: ReplicaId, message: Message): boolean;
}

export type MakeAdversary = (tools: AdversaryTools) => Adversary;
