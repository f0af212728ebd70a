import { crc32c } from "../../kernel/crc32c.ts";
import { limits } from "../../kernel/limits.ts";
import { type ExchangeOptions, StateExchange } from "../consensus/state-agreement.ts";
import type { StateMachine } from "../consensus/state-machine.ts";
import type { SnapshotPace } from "./snapshot-points.ts";

/** Marks a `stateHash` message as the checksum of a capture. Releases without captures ignore this formula. */
const CAPTURE_FORMULA = 1_000;

export interface CaptureOptions extends Pick<ExchangeOptions, "group" | "self" | "send"> {
  readonly machine: StateMachine<unknown>;
  readonly pace: SnapshotPace;
}

/**
 * Encodes a small state on the loop, which saves the worker from applying every entry a second time. The bytes may be
 * written only if a majority has captured the same ones (rule R8). The state hash cannot show that, because it covers
 * the changes and not the memory. If a bit flipped in an idle hold, the hashes would still agree, and the snapshot
 * would carry the damage across a restart and to the next new follower.
 */
export class StateCaptures {
  readonly exchange: StateExchange;

  constructor(private readonly options: CaptureOptions) {
    // A difference does not stop the group: the replica builds that snapshot by replay instead.
    this.exchange = new StateExchange({ ...options, formula: CAPTURE_FORMULA, every: 1, onDecided: () => {} });
  }

  /** Captures the state and sends its checksum to the peers. @returns undefined if the state is not small */
  take(index: number): readonly Uint8Array[] | undefined {
    let pieces: Uint8Array[] | undefined;
    try {
      pieces = this.encode();
    } catch {
      // The applier would blame the next entry (rule R7). The replay reports the error if it recurs.
    }
    if (pieces === undefined) return undefined;
    const checksum = pieces.reduce((crc, piece) => crc32c(piece, 0, piece.length, crc), 0);
    this.exchange.checkpoint(index, checksum, index);
    return pieces;
  }

  /** Whether a majority has confirmed the newest capture, which was taken at `index`. */
  isConfirmed(index: number): boolean {
    return this.exchange.agreement.agreedIndex === index;
  }

  /** The records are counted first, because the encoder sorts whole tables before it yields (rule D10). */
  private encode(): Uint8Array[] | undefined {
    const { machine, pace } = this.options;
    if ((machine.records ?? Infinity) > (pace.maxCaptureRecords ?? limits.maxCaptureRecords)) return undefined;
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    for (const piece of machine.snapshot()) {
      // A page would have to be read from the disk.
      if (!(piece instanceof Uint8Array)) return undefined;
      bytes += piece.length;
      if (bytes > limits.maxCaptureBytes) return undefined;
      pieces.push(piece);
    }
    return pieces;
  }
}
