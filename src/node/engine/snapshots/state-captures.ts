import type { FrozenState } from "../../../core/kernel/snapshot-pages.ts";
import { nodeLimits } from "../../limits.ts";
import { type ExchangeDependencies, StateExchange } from "../consensus/state-agreement.ts";
import type { StateMachine } from "../consensus/state-machine.ts";
import { Capture, freezeState } from "./capture.ts";
import type { SnapshotPace } from "./snapshot-points.ts";

/** The `formula` that marks a `stateHash` message as the checksum of a state captured for a snapshot. */
const CAPTURE_FORMULA = 1_000;
/** A reference to a page counts as this fraction of a record, because it is quicker to encode. */
const PAGE_FRACTION = 1 / 8;

export interface CaptureDependencies extends Pick<ExchangeDependencies, "group" | "self" | "send"> {
  readonly machine: StateMachine<unknown>;
  readonly pace: SnapshotPace;
}

/**
 * Encodes a state on the loop, which saves the worker from applying every entry a second time. The bytes may be written
 * only if a majority has captured the same ones (rule R8). The state hash cannot show that, because it covers the
 * changes and not the memory. If a bit flipped in the record of an idle lock, the hashes would still agree, and the
 * snapshot would carry the damage across a restart and to the next new follower.
 */
export class StateCaptures {
  readonly exchange: StateExchange;

  constructor(private readonly deps: CaptureDependencies) {
    // A checksum that differs from the majority's does not stop the group. The replica builds that snapshot by
    // replaying the log instead.
    this.exchange = new StateExchange({ ...deps, formula: CAPTURE_FORMULA, every: 1, onDecided: () => {} });
  }

  /**
   * Begins a capture, which the caller must release.
   *
   * @returns undefined if encoding failed, or if the part that must be encoded within one turn is too large
   */
  take(index: number): Capture | undefined {
    const state = unlessThrown(() => this.freeze());
    if (state === undefined) return undefined;
    const capture = new Capture(index, state);
    if (unlessThrown(() => capture.encodeLive()) === true && this.proceed(capture)) return capture;
    capture.release();
    return undefined;
  }

  /**
   * Encodes the next part of the capture. After the last part, sends the checksum to the peers.
   *
   * @returns false if encoding failed
   */
  proceed(capture: Capture): boolean {
    const isEncoded = unlessThrown(() => {
      capture.encodeFrozen();
      if (capture.isComplete) this.exchange.announce(capture.index, capture.checksum, capture.index);
      return true;
    });
    return isEncoded === true;
  }

  /** Whether a majority has confirmed this capture, which must be the newest. */
  isConfirmed({ index, isComplete }: Capture): boolean {
    return isComplete && this.exchange.agreement.agreedIndex === index;
  }

  /**
   * Returns undefined if the state is too large to capture. That is judged from the record count before encoding
   * starts, because the encoder sorts whole tables before it yields, which could exceed the turn's budget (rule D10).
   */
  private freeze(): FrozenState | undefined {
    const { machine, pace } = this.deps;
    const { records = Infinity, frozenRecords = 0, pageRecords = 0, bodyBytes = 0 } = machine;
    const { maxCaptureRecords = nodeLimits.maxCaptureRecords } = pace;
    const liveRecords = records - frozenRecords - (1 - PAGE_FRACTION) * pageRecords;
    if (liveRecords > maxCaptureRecords || bodyBytes > nodeLimits.maxCaptureBytes) return undefined;
    return freezeState(machine);
  }
}

function unlessThrown<Value>(encode: () => Value): Value | undefined {
  try {
    return encode();
  } catch {
    // This can run while an entry is applied, and the applier would blame an exception on the next entry (rule R7). The
    // snapshot is built by replay instead, which reports the error if it recurs.
    return undefined;
  }
}
