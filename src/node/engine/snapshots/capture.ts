import { combineCrc32c, crc32c } from "../../../core/kernel/crc32c.ts";
import { type FrozenState, type PagePlace, pageSum, type SnapshotPiece } from "../../../core/kernel/snapshot-pages.ts";
import { nodeLimits } from "../../limits.ts";
import type { StateMachine } from "../consensus/state-machine.ts";

/**
 * The bytes of a frozen state that one turn encodes, which takes about 2 ms (rule D10). A page counts as only
 * `PAGE_STEP_BYTES`, because the capture holds a reference to it and not its content.
 */
const STEP_BYTES = 256 * 1024;
const PAGE_STEP_BYTES = 256;
/** The time to checksum a piece, as a fraction of the time to encode it. */
const CHECKSUM_FRACTION = 1 / 8;

/**
 * Returns a view of the present state that can be encoded over several turns. A machine without `freeze` has no such
 * view, so all its pieces are `live`: they are encoded in one turn, and its pages are loaded into memory.
 */
export function freezeState(machine: StateMachine<unknown>): FrozenState {
  if (machine.freeze !== undefined) return machine.freeze();
  const loaded = new Map<number, Uint8Array>();
  function* live(): Generator<SnapshotPiece> {
    for (const piece of machine.snapshot()) {
      if (!(piece instanceof Uint8Array)) loaded.set(piece.id, piece.load());
      yield piece;
    }
  }
  const placeOf = (id: number): PagePlace => {
    const source = loaded.get(id) as Uint8Array;
    return { id, ...pageSum(source), source };
  };
  return { live: live(), frozen: [].values(), placeOf, release: () => {} };
}

/**
 * A snapshot that the event loop encodes from the running state machine. It only refers to the state's pages, which are
 * not deleted before {@link release}.
 */
export class Capture {
  readonly pieces: (Uint8Array | PagePlace)[] = [];
  /** The CRC-32C of the content so far. In the end it is the snapshot's digest. */
  checksum = 0;
  /** The highest id among the pages that the snapshot refers to. */
  lastPage = 0;
  isComplete = false;
  private isReleased = false;
  /**
   * The number of pieces in the checksum so far. The pieces that {@link encodeLive} produced are checksummed in later
   * turns, which keeps the first turn short.
   */
  private summed = 0;

  constructor(
    readonly index: number,
    private readonly state: FrozenState,
  ) {}

  /** Encodes the part of the state that the next entry may change. @returns false if that part is too large */
  encodeLive(): boolean {
    let bytes = 0;
    for (const piece of this.state.live) {
      bytes += this.add(piece);
      if (bytes > nodeLimits.maxCaptureBytes) return false;
    }
    return true;
  }

  /** Encodes and checksums the next `STEP_BYTES` of the remaining state. Call it once per turn until `isComplete`. */
  encodeFrozen(): void {
    for (let bytes = 0; bytes < STEP_BYTES && !this.isComplete;) {
      const unsummed = this.pieces[this.summed];
      if (unsummed === undefined) {
        const next = this.state.frozen.next();
        if (next.done === true) this.isComplete = true;
        else bytes += this.add(next.value);
      } else bytes += CHECKSUM_FRACTION * this.sum(unsummed);
    }
  }

  release(): void {
    if (!this.isReleased) this.state.release();
    this.isReleased = true;
  }

  private add(piece: SnapshotPiece): number {
    if (piece instanceof Uint8Array) {
      this.pieces.push(piece);
      return piece.length;
    }
    const place = this.state.placeOf(piece.id);
    this.pieces.push(place);
    this.lastPage = Math.max(this.lastPage, place.id);
    return PAGE_STEP_BYTES;
  }

  private sum(piece: Uint8Array | PagePlace): number {
    this.summed += 1;
    if (piece instanceof Uint8Array) {
      this.checksum = crc32c(piece, 0, piece.length, this.checksum);
      return piece.length;
    }
    this.checksum = combineCrc32c(this.checksum, piece.crc, piece.bytes);
    return PAGE_STEP_BYTES;
  }
}
