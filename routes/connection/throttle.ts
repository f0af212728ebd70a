import { limits } from "../../src/kernel/limits.ts";
import type { Intake } from "../../src/server/memory/intake.ts";
import type { ClientSocket } from "../../src/server/request-controls.ts";

/** A longer frame waits without being parsed first, which would cost the memory that the wait is to save. */
const MAX_INSPECTED_LENGTH = 256 * 1024;
/** A connection with less than this at work may send small frames without waiting behind the heavy producers. */
const LIGHT_BYTES = 4 * limits.smallRequestBytes;
/** If no frame has had to wait for this long, the socket has no backlog in which a renewal could be stuck. */
const CAUGHT_UP_MS = 20;
/** How long a connection reads without pausing, once its pauses have lasted `maxPauseMs`. */
const CATCH_UP_MS = 500;

export interface FrameTarget {
  /** Whether a request of the frame stores data. */
  stores(frame: string): boolean;
  /** @param hasRoom if false, the requests that store data are refused */
  start(frame: string, hasRoom: boolean): void;
}

/**
 * Slows a producer while the node's {@link Intake} has no room: its frames wait in order, and its socket is not read.
 * Renewals and acks can be stuck in that socket too. So after `maxPauseMs` the connection reads on, and refuses the
 * requests that store data.
 */
export class Throttle {
  isPaused = false;
  private frames: string[] = [];
  private workBytes = 0;
  private longestFrame = 0;
  private pauseEndsAtMs = 0;
  private resumedAtMs = Number.NEGATIVE_INFINITY;
  private catchesUpUntilMs = 0;

  constructor(
    private readonly intake: Intake,
    private readonly socket: ClientSocket,
    private readonly target: FrameTarget,
  ) {}

  offer(frame: string): void {
    const { intake, target } = this;
    if (frame.length > this.longestFrame) {
      intake.bufferBytes += frame.length - this.longestFrame;
      this.longestFrame = frame.length;
    }
    if (this.isPaused) {
      // The runtime still delivers the frames that it had read before the pause.
      intake.hold(frame.length);
      this.frames.push(frame);
    } else if (intake.hasRoom || !this.mustWait(frame)) target.start(frame, true);
    else if (performance.now() < this.catchesUpUntilMs) target.start(frame, false);
    else {
      // A refused producer is paused too. Otherwise the node would spend its time on parsing what it refuses.
      this.pause();
      if (intake.tryHold(frame.length)) this.frames.push(frame);
      else target.start(frame, false);
    }
  }

  /** Counts a request that stores data. */
  begin(bytes: number): void {
    this.workBytes += bytes;
    this.intake.begin(bytes);
  }

  end(bytes: number): void {
    this.workBytes -= bytes;
    this.intake.end(bytes);
  }

  /** Ends a pause at once. */
  flush(): void {
    if (!this.isPaused) return;
    this.intake.stopWaiting(this.turn);
    this.turn(false);
  }

  /** Call once, when the target no longer starts frames. */
  close(): void {
    this.flush();
    this.intake.bufferBytes -= this.longestFrame;
  }

  private mustWait(frame: string): boolean {
    if (frame.length <= limits.smallRequestBytes && this.workBytes < LIGHT_BYTES) return false;
    return frame.length > MAX_INSPECTED_LENGTH || this.target.stores(frame);
  }

  private pause(): void {
    const nowMs = performance.now();
    if (nowMs - this.resumedAtMs >= CAUGHT_UP_MS) this.pauseEndsAtMs = nowMs + limits.maxPauseMs;
    this.isPaused = true;
    this.socket.pause?.();
    this.intake.wait(this.turn, Math.max(0, this.pauseEndsAtMs - nowMs));
  }

  private readonly turn = (hasRoom: boolean): void => {
    const { frames } = this;
    this.frames = [];
    this.isPaused = false;
    this.resumedAtMs = performance.now();
    if (!hasRoom) this.catchesUpUntilMs = this.resumedAtMs + CATCH_UP_MS;
    for (const frame of frames) this.intake.free(frame.length);
    this.socket.resume?.();
    // They are one read of the socket and the end of one frame, so they can share a turn.
    for (const frame of frames) this.target.start(frame, hasRoom);
  };
}
