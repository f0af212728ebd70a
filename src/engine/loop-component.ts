import type { ReplicaId } from "../raft/types.ts";
import type { LogRecord } from "../wal/records.ts";

/** The next flush of the log, to which a component may add records. */
export interface JoinedFlush {
  readonly records: LogRecord[];
  /** Called once the flush is durable. */
  readonly written: (() => void)[];
}

/**
 * A component that runs in the engine's turns alongside the Raft groups. It shares their connections and flushes, so a
 * node has one log and one fdatasync for everything (rules D3, D4).
 */
export interface LoopComponent {
  /** Whether a timer is running, so that the engine should tick often. */
  readonly isBusy: boolean;
  /** Whether a tick should call {@link takePart} even if nothing has arrived. */
  isDue(nowMs: number): boolean;
  /** @param bytes never overwritten, so the component may keep them */
  receive(peer: ReplicaId, bytes: Uint8Array): void;
  /** Called at most once per turn, before the flush. Messages sent here leave in this turn's frames. */
  takePart(flush: JoinedFlush, nowMs: number): void;
}
