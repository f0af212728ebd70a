import { assert } from "../kernel/assert.ts";
import { tryWrite, UnwrittenError } from "./errors.ts";
import { SEGMENT_HEAD_BYTES, type Segment, encodeSegmentHead, segmentName } from "./segment.ts";
import type { Volume } from "./volume.ts";

export interface SegmentPoolDependencies {
  readonly volume: Volume;
  /** The normal segment size. */
  readonly segmentBytes: number;
  /** A random integer in 1…2⁵³−1, for salts. */
  readonly identity: () => number;
  /** Existing blank segments, in ascending order. */
  readonly blank: readonly Segment[];
  /** The number of the next segment to create. */
  readonly nextNumber: number;
}

type Taken = (error: Error | undefined, segment: Segment | undefined) => void;

interface Waiting {
  readonly unitBytes: number;
  readonly mayTakeReserve: boolean;
  readonly done: Taken;
}

/** The number of blank segments kept ready: the next segment to use, and a reserve for when the disk is full. */
const READY = 2;

/**
 * Preallocates blank segments: zero-filled files with a durable name and header. The last one is the reserve (rule D9).
 * Entries are written only while another blank segment remains, so a full disk is detected early and the node can keep
 * writing terms and votes for a long time.
 */
export class SegmentPool {
  private readonly blank: Segment[];
  private nextNumber: number;
  private creating = false;
  /** A created segment whose header write found no space. It is finished before any other is created. */
  private headless: Segment | undefined;
  /** Set from a failed creation until {@link retry}. Retrying on every flush would repeatedly fill the disk. */
  private paused = false;
  private waiting: Waiting | undefined;
  /** The error from the last failed creation. Cleared when the pool is full again. */
  refusal: Error | undefined;
  /** A disk error from writing a header. It is fatal for the log even if space remains (rule D9). */
  failure: Error | undefined;

  constructor(private readonly deps: SegmentPoolDependencies) {
    this.blank = [...deps.blank];
    this.nextNumber = deps.nextNumber;
  }

  /** Whether the reserve segment exists. */
  get hasReserve(): boolean {
    return this.blank.length > 0;
  }

  /** The size of the largest flush of entries that fits the next blank segment; 0 if only the reserve is left. */
  get spareBytes(): number {
    return this.blank.length < READY ? 0 : (this.blank[0]?.bytes ?? 0) - SEGMENT_HEAD_BYTES;
  }

  /** Starts creating a segment, unless enough are ready or the last attempt failed. */
  prepare(): void {
    if (this.blank.length >= READY || this.creating || this.paused || this.failure !== undefined) return;
    this.create(this.deps.segmentBytes);
  }

  /** Resumes creating segments after the disk was full. */
  retry(): void {
    this.paused = false;
    this.prepare();
    if (this.waiting !== undefined) this.serve();
  }

  /** Calls back when a blank segment is ready or its creation has failed. */
  demand(done: (error: Error | undefined) => void): void {
    if (this.blank.length > 0) done(undefined);
    else this.create(this.deps.segmentBytes, done);
  }

  /**
   * Passes the next segment with room for a flush of `unitBytes` to `done`, possibly synchronously. Waits while the
   * disk is full.
   *
   * @param mayTakeReserve for records that must be writable on a full disk, such as terms and votes
   */
  take(unitBytes: number, mayTakeReserve: boolean, done: Taken): void {
    assert(this.waiting === undefined, "another flush is already waiting for a segment");
    this.waiting = { unitBytes, mayTakeReserve, done };
    this.serve();
  }

  private serve(): void {
    const { waiting } = this;
    if (waiting === undefined) return;
    const { unitBytes, mayTakeReserve, done } = waiting;
    if (this.failure !== undefined) {
      this.waiting = undefined;
      done(this.failure, undefined);
      return;
    }
    const fits = ({ bytes }: Segment): boolean => bytes >= SEGMENT_HEAD_BYTES + unitBytes;
    while (this.blank.length >= (mayTakeReserve ? 1 : READY)) {
      const segment = this.blank.shift();
      if (segment === undefined) break;
      // A segment that is too small stays blank, because segment order must match flush order.
      if (!fits(segment)) continue;
      this.waiting = undefined;
      done(undefined, segment);
      return;
    }
    if (this.creating || this.paused) return;
    const { segmentBytes } = this.deps;
    this.create(this.blank.some(fits) ? segmentBytes : Math.max(segmentBytes, SEGMENT_HEAD_BYTES + unitBytes));
  }

  private create(bytes: number, done: (error: Error | undefined) => void = () => {}): void {
    const { volume, identity } = this.deps;
    const number = this.nextNumber;
    const { headless } = this;
    const segment = headless ?? { number, name: segmentName(number), bytes, salt: identity() };
    this.creating = true;
    const created = (error: Error | undefined): void => {
      this.created(error, segment);
      done(error);
    };
    const named = (error: Error | undefined): void => {
      if (error !== undefined) {
        created(error);
        return;
      }
      writeHead(volume, segment, (failure) => {
        const isUnwritten = failure instanceof UnwrittenError;
        this.headless = isUnwritten ? segment : undefined;
        if (!isUnwritten) this.failure = failure;
        created(failure);
      });
    };
    if (headless === undefined) volume.create(segment.name, bytes, named);
    else named(undefined);
  }

  private created(error: Error | undefined, segment: Segment): void {
    this.creating = false;
    this.paused = error !== undefined;
    if (error === undefined) {
      this.blank.push(segment);
      this.nextNumber++;
      if (this.blank.length >= READY) this.refusal = undefined;
    } else this.refusal = error;
    this.serve();
    this.prepare();
  }
}

function writeHead(volume: Volume, segment: Segment, done: (error: Error | undefined) => void): void {
  const failure = tryWrite(volume, segment.name, 0, encodeSegmentHead(segment));
  if (failure === undefined) volume.sync(segment.name, done);
  else done(failure);
}
