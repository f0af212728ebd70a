import type { ReplicaId } from "../../core/raft/types.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import type { ComponentMessage } from "./peer-messages.ts";

/** The next flush of the log, to which a component may add records. */
export interface JoinedFlush {
  readonly records: LogRecord[];
  /** Called once the flush is durable. */
  readonly written: (() => void)[];
}

type MessageType = ComponentMessage["type"];

/**
 * A component that runs in the engine's turns alongside the Raft groups. It shares their connections and flushes, so a
 * node has one log and one fdatasync for everything (rules D3, D4).
 *
 * A component is *active* in a full turn, after it has received a message, after `wakeComponents`, and in a tick for
 * which it {@link isDue}. Within a turn, the methods from {@link needsControlGroup} to {@link applied} are called in
 * the order in which they are declared here.
 */
export interface LoopComponent<Type extends MessageType = MessageType> {
  /** The peer messages that this component receives. No two components share a type. */
  readonly messageTypes: readonly Type[];
  /** Whether a timer is running, so that the engine should tick often. */
  readonly isBusy?: boolean;
  connected?(peer: ReplicaId): void;
  disconnected?(peer: ReplicaId): void;
  /** Whether the message gives work to the control group, which a routine turn would otherwise skip. */
  needsControlGroup?(message: ComponentMessage): boolean;
  /** The message's bytes are never overwritten, so the component may keep them. */
  receive(peer: ReplicaId, message: ComponentMessage & { readonly type: Type }): void;
  /** Called in every tick, before the groups propose their requests. */
  tick?(): void;
  /** Whether the component needs {@link turn} and {@link joinFlush} in this tick, even if no message has arrived. */
  isDue?(nowMs: number): boolean;
  /** Called on an active component before the groups' effects are collected. */
  turn?(): void;
  /** Called on an active component before the flush. Messages sent here leave without waiting for it. */
  joinFlush?(flush: JoinedFlush, nowMs: number): void;
  /** Called after the groups have applied their committed entries. */
  applied?(): void;
}
