import { limits } from "../../../../core/kernel/limits.ts";
import { type Refusal, requestMemoryFull } from "../../../admission.ts";
import { nodeLimits } from "../../../limits.ts";
import type { Pressure } from "./budget.ts";

/**
 * The fractions of the memory budget for requests that are arriving or waiting, for requests that are being processed,
 * and for cached values on their way to other nodes.
 */
const HELD_FRACTION = 1 / 8;
const WORK_FRACTION = 1 / 96;
const UNSENT_FRACTION = 1 / 32;
/**
 * A request that is being processed takes this many times its size in memory: as text, parsed, as a command, in the log
 * and in peer frames.
 */
const WORK_FACTOR = 6;

/**
 * A request above this size is not parsed while it waits for memory, because parsing would use the very memory that is
 * short.
 */
export const MAX_INSPECTED_BYTES: number = 256 * 1024;

/**
 * Called once for a request that waits for memory: with true when there is room, or with false if the wait times out.
 */
export type Turn = (hasRoom: boolean) => void;

/**
 * Bounds the memory of a node's requests by their bytes. A request is *held* while it arrives or waits, and *at work*
 * from when it is parsed until it is answered. Requests that store data wait in a FIFO queue until there is room to
 * work, which slows their producers. They are refused only if there is no room to hold them either, or if their wait
 * times out.
 */
export class Intake {
  /** The error for a request that the node has no memory to process or to buffer. */
  readonly refusal: Refusal;
  /** The number of requests and frames that have had to wait for memory. */
  delays = 0;
  /**
   * The runtime keeps a buffer for each open connection, as large as its largest frame. This is the total size of those
   * buffers.
   */
  bufferBytes = 0;
  private heldBytes = 0;
  private workBytes = 0;
  private maxHeldBytes = 0;
  private maxWorkBytes = 0;
  /** The waiting requests with their timeouts, oldest first. */
  private readonly waiting = new Map<Turn, ReturnType<typeof setTimeout>>();
  /** The entries of {@link waiting} that have timed out. */
  private readonly overdue = new Set<Turn>();
  /** The bodies that are arriving, oldest first: how to abort each, and when it began. */
  private readonly uploads = new Map<() => void, number>();
  private isScheduled = false;
  private isRefusalScheduled = false;

  /** @param began is called with the size of each request that the node begins to process */
  constructor(
    nodeId: string,
    private readonly budgetBytes: number,
    private readonly began: (bytes: number) => void,
  ) {
    this.refusal = requestMemoryFull(nodeId);
    this.follow("none");
  }

  /** An estimate of the memory that is freed when all requests have been answered. */
  get bytes(): number {
    return this.heldBytes + WORK_FACTOR * this.workBytes;
  }

  /** Whether a request may begin its work without waiting. */
  get hasRoom(): boolean {
    return this.workBytes < this.maxWorkBytes && this.waiting.size === 0;
  }

  get holdsTooMuch(): boolean {
    return this.heldBytes > this.maxHeldBytes;
  }

  /**
   * Adjusts the limits to the node's memory pressure.
   *
   * @param unsentBytes the cached values that earlier writes have sent to other nodes, and that have not arrived
   */
  follow(pressure: Pressure, unsentBytes: number = 0): void {
    const { budgetBytes } = this;
    const minWorkBytes = limits.maxBodyBytes;
    const isAmple = pressure === "none" || pressure === "collecting";
    this.maxHeldBytes = Math.max(2 * limits.maxSqsRequestBytes, isAmple ? HELD_FRACTION * budgetBytes : 0);
    if (pressure === "none") this.maxWorkBytes = Math.max(minWorkBytes, WORK_FRACTION * budgetBytes);
    else this.maxWorkBytes = pressure === "collecting" ? 0 : minWorkBytes;
    if (unsentBytes > UNSENT_FRACTION * budgetBytes) this.maxWorkBytes = 0;
    this.schedule();
  }

  /**
   * Counts bytes as buffered, unless the total would exceed `fraction` of the limit.
   *
   * @returns whether it counted them
   */
  tryHold(bytes: number, fraction: number = 1): boolean {
    const maxBytes = fraction * this.maxHeldBytes;
    if (this.heldBytes + bytes > maxBytes) this.abortSlowUpload();
    if (this.heldBytes + bytes > maxBytes) return false;
    this.hold(bytes);
    return true;
  }

  /** Counts bytes as buffered without checking the limit, for bytes that have already arrived. */
  hold(bytes: number): void {
    this.heldBytes += bytes;
  }

  free(bytes: number): void {
    this.heldBytes -= bytes;
  }

  begin(bytes: number): void {
    this.workBytes += bytes;
    this.began(bytes);
  }

  end(bytes: number): void {
    this.workBytes -= bytes;
    this.schedule();
  }

  /**
   * Queues `turn` until there is room, for at most `maxMs`. If `turn` starts work, it must call {@link begin} before it
   * returns. Otherwise the next waiter would be given the same room.
   */
  wait(turn: Turn, maxMs: number): void {
    this.delays++;
    const giveUp = (): void => {
      this.overdue.add(turn);
      this.scheduleRefusal();
    };
    this.waiting.set(turn, setTimeout(giveUp, maxMs));
    this.schedule();
  }

  stopWaiting(turn: Turn): void {
    clearTimeout(this.waiting.get(turn));
    this.waiting.delete(turn);
    this.overdue.delete(turn);
  }

  /** @param abort frees the body's bytes and refuses its request */
  uploadBegan(abort: () => void): void {
    this.uploads.set(abort, performance.now());
  }

  uploadEnded(abort: () => void): void {
    this.uploads.delete(abort);
  }

  /** Aborts the oldest upload if it is slow, so that a few stalled clients cannot keep all others out. */
  private abortSlowUpload(): void {
    const [oldest] = this.uploads;
    if (oldest === undefined || performance.now() - oldest[1] < nodeLimits.slowUploadMs) return;
    this.uploads.delete(oldest[0]);
    oldest[0]();
  }

  /**
   * Refuses the timed-out waiters, one per turn of the event loop. A refused connection parses all that it has
   * buffered, and resumes reading. If all did so in one turn, that turn could last for seconds, in which the node would
   * answer neither renewals nor its peers.
   */
  private scheduleRefusal(): void {
    if (this.overdue.size === 0 || this.isRefusalScheduled) return;
    this.isRefusalScheduled = true;
    setImmediate(() => {
      this.isRefusalScheduled = false;
      const [turn] = this.overdue;
      if (turn === undefined) return;
      this.stopWaiting(turn);
      turn(false);
      this.scheduleRefusal();
    });
  }

  private schedule(): void {
    if (this.waiting.size === 0 || this.isScheduled) return;
    this.isScheduled = true;
    setImmediate(() => {
      for (const turn of this.waiting.keys()) {
        if (this.workBytes >= this.maxWorkBytes) break;
        this.stopWaiting(turn);
        turn(true);
      }
      this.isScheduled = false;
    });
  }
}
