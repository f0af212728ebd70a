import { nodeLimits } from "../../src/node/limits.ts";
import { type Intake, MAX_INSPECTED_BYTES } from "../../src/node/server/plumbing/memory/intake.ts";
import type { ClientSocket, WireFrame } from "../../src/node/server/plumbing/http/request-controls.ts";

/**
 * Connections take turns while the node is short of memory for requests. In a turn with free memory, a connection
 * dispatches queued frames until their total length reaches this value, which is about one read of its socket.
 */
const TURN_LENGTH = 512 * 1024;
/** A connection with fewer bytes than this in progress may send small frames without waiting behind heavy producers. */
const LIGHT_BYTES = 4 * nodeLimits.smallRequestBytes;
/** If no frame has had to wait for this long, the socket has no backlog in which a renewal could be stuck. */
const CAUGHT_UP_MS = 20;
/**
 * Once a connection's socket has been paused for `maxPauseMs`, the connection *catches up* for this long, to reach any
 * renewals and acks in the socket. During that time its frames do not wait for memory: if there is none, the requests
 * that store data are refused.
 */
const CATCH_UP_MS = 500;

export interface FrameTarget {
  /** Whether a request of the frame stores data. */
  stores(frame: WireFrame): boolean;
  /** @param hasRoom if false, the requests that store data are refused */
  start(frame: WireFrame, hasRoom: boolean): void;
  /** Reports that the socket was not read for `ms` milliseconds. */
  wasUnread(ms: number): void;
}

/**
 * Applies backpressure to one connection while the node's {@link Intake} has no memory for more work: its frames wait
 * in order, and its socket is not read. Renewals and acks can be stuck in that socket too. So after `maxPauseMs` the
 * connection resumes reading, and refuses the requests that store data.
 */
export class Throttle {
  private isWaiting = false;
  /** Whether the current wait for memory began during a catch-up period: see {@link CATCH_UP_MS}. */
  private isCatchingUp = false;
  private readsAhead = false;
  /** When the socket was paused, or undefined while it is being read. */
  private pausedAtMs: number | undefined;
  private frames: WireFrame[] = [];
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

  get isPaused(): boolean {
    return this.pausedAtMs !== undefined;
  }

  offer(frame: WireFrame): void {
    const { intake, target } = this;
    if (frame.length > this.longestFrame) {
      intake.bufferBytes += frame.length - this.longestFrame;
      this.longestFrame = frame.length;
    }
    if (this.isWaiting) {
      // The runtime still delivers the frames that it had read before the pause.
      intake.hold(frame.length);
      this.frames.push(frame);
      if (this.readsAhead && intake.holdsTooMuch) this.flush();
    } else if (intake.hasRoom || !this.mustWait(frame)) target.start(frame, true);
    else {
      // Pause the socket even if this frame is refused. Otherwise the node would spend its time parsing frames only to
      // refuse them.
      this.wait();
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

  /** While this is on, frames wait for memory without pausing the socket, so that a pong behind them can arrive. */
  readAhead(isOn: boolean): void {
    this.readsAhead = isOn;
    this.updateSocket();
  }

  /** Dispatches all queued frames at once, without waiting for memory. Requests in them that store data are refused. */
  flush(): void {
    if (!this.isWaiting) return;
    this.intake.stopWaiting(this.turn);
    this.turn(false);
  }

  /** Call once, when the connection no longer dispatches frames. */
  close(): void {
    this.flush();
    this.intake.bufferBytes -= this.longestFrame;
  }

  private mustWait(frame: WireFrame): boolean {
    if (frame.length <= nodeLimits.smallRequestBytes && this.workBytes < LIGHT_BYTES) return false;
    return frame.length > MAX_INSPECTED_BYTES || this.target.stores(frame);
  }

  private wait(): void {
    const nowMs = performance.now();
    if (nowMs - this.resumedAtMs >= CAUGHT_UP_MS) this.pauseEndsAtMs = nowMs + nodeLimits.maxPauseMs;
    this.isWaiting = true;
    this.isCatchingUp = nowMs < this.catchesUpUntilMs;
    this.updateSocket();
    this.intake.wait(this.turn, this.isCatchingUp ? 0 : Math.max(0, this.pauseEndsAtMs - nowMs));
  }

  private updateSocket(): void {
    const { pausedAtMs } = this;
    const mustPause = this.isWaiting && !this.readsAhead;
    if (mustPause === this.isPaused) return;
    this.pausedAtMs = mustPause ? performance.now() : undefined;
    if (pausedAtMs === undefined) return this.socket.pause?.();
    this.socket.resume?.();
    this.target.wasUnread(performance.now() - pausedAtMs);
  }

  private readonly turn = (hasRoom: boolean): void => {
    let count = 0;
    for (let length = 0; count < this.frames.length && (!hasRoom || length < TURN_LENGTH); count++) {
      length += this.frames[count]?.length ?? 0;
    }
    const frames = this.frames.splice(0, count);
    this.isWaiting = false;
    this.resumedAtMs = performance.now();
    if (!hasRoom && !this.isCatchingUp) {
      this.catchesUpUntilMs = this.resumedAtMs + CATCH_UP_MS;
      this.pauseEndsAtMs = this.catchesUpUntilMs + nodeLimits.maxPauseMs;
    }
    for (const frame of frames) this.intake.free(frame.length);
    this.updateSocket();
    // Queue the remaining frames first. Dispatching a frame may close the connection, and `close` must then free the
    // remaining frames.
    if (this.frames.length > 0) this.wait();
    for (const frame of frames) this.target.start(frame, hasRoom);
  };
}
