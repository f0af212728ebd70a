/**
 * Detects stalls of this node, and decides which writes are late because of them (rule Q5).
 *
 * The danger: a client sends a write to a node that is paused, times out, and writes a newer value through another
 * node. The first node then resumes, reads the old request from its socket, and overwrites the newer value. Such a
 * write is *late*. A request does not say when it was sent, so the node judges by its own stalls, and by whether the
 * client still waits for the reply. In this file, a write is a request whose operation declares `overwrites`.
 *
 * A *stall* is a *pause*, in which the process did not run, or a time in which the node was *cut off* from the cluster.
 * The node detects a pause as a gap between two calls of {@link Stalls.tick}. It reacts as follows:
 *
 * - After any pause, writes are delayed for a short *grace period*. If a client has given up, its cancel or disconnect
 *   is right behind its request in the socket, so the node reads it in that time and drops the write.
 * - After a long pause, every write is refused until the node has *caught up*, which means that it has read what was
 *   waiting in its sockets.
 * - When the node learns that it was excluded from the cache's membership, every write that began earlier is refused.
 * - After a long pause or a time without a leader, TCP may still retransmit old requests, so the node *doubts* its
 *   sockets for a while. The first write on each HTTP socket gets the grace period. A WebSocket is pinged, and its
 *   writes are refused until the pong arrives: see `OldFrameDetector`.
 *
 * Without any stall, a write is late too if it has waited for {@link WAITED_MS} and its client has given up. So is every
 * write that began before a step back of the monotonic clock, because the node cannot tell how long it has waited.
 * docs/internals/clients.md lists the late writes that a node cannot detect.
 */
import { ApiError } from "../../../../api/errors.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import type { Sender } from "../../../../core/kernel/interrupt.ts";
import { nodeLimits } from "../../../limits.ts";

/** The interval at which the node must call {@link Stalls.tick}. */
export const TICK_MS = 50;
/** A gap of this length between ticks is a pause: a client may have given up on a request that is still unread. */
const SHORT_PAUSE_MS = 2 * TICK_MS;
/**
 * A pause of this length is long. The node's cache lease is nearly over by then (rule C2), so the cluster may have
 * continued without the node.
 */
const LONG_PAUSE_MS = 750;
/**
 * The grace period: a delay, followed by a number of I/O polls of the event loop. If a client has already given up on a
 * request that the node has just read, the node reads the cancel or the disconnect within this period.
 */
const GRACE = { ms: 25, polls: 2 };
/**
 * The delay and the number of I/O polls that a node needs after a long pause to read what was waiting in its sockets.
 * It takes several polls, because one poll either accepts the pending connections or reads at most 1,024 sockets.
 */
const CATCH_UP = { ms: 100, polls: 8 };
/**
 * A request younger than this runs even if its client has left, because the client may have sent it without ever
 * meaning to wait for the reply.
 */
export const WAITED_MS = 50;
/**
 * A node without a leader for this long counts as cut off. It then *doubts* its sockets: for a while it assumes that
 * they may deliver old requests. Until it has a leader, it extends that period at this interval. The same time is added
 * to the period as a margin.
 */
const CUT_OFF_MS = 1_000;
/** Linux's longest retransmission timeout (`TCP_RTO_MAX`). No old request is expected later than this after a stall. */
const MAX_RETRANSMIT_MS = 120_000;

/** A request, as its transport knows it. */
export interface Arrival {
  /** When the node began to read the request, by the monotonic clock. */
  readonly startMs: number;
  /** Whether the client has stopped waiting for the reply. */
  readonly isAbandoned: boolean;
  /** Set if the request may have been sent before the end of the node's last stall (a pause or a loss of contact). */
  readonly isOld?: boolean;
}

/** Tracks the stalls of one node. The overview at the top of this file defines the terms. */
export class Stalls {
  /** Called after a long pause or a time without a leader, when any socket may still deliver old requests. */
  readonly listeners = new Set<() => void>();
  /**
   * The grace period after a pause, or undefined outside it. It resolves when the node has read the cancels and
   * disconnects that were waiting in its sockets.
   */
  settling: Promise<void> | undefined;
  /** How often the monotonic clock has stepped back, as it can when a virtual machine moves. */
  stepsBack = 0;
  private tickedAtMs: number | undefined;
  private tickedAtWallMs = 0;
  /**
   * Requests that began before this time are refused as late. It is infinite while the node reads the requests that
   * piled up during a long pause.
   */
  private lateBeforeMs = Number.NEGATIVE_INFINITY;
  /**
   * Resolves when the node has read the requests that piled up during the latest long pause. If the promise for an
   * earlier pause resolves meanwhile, it must not reset `lateBeforeMs`.
   */
  private catchingUp: Promise<void> | undefined;
  /** When the node last knew a leader of the control group. Undefined until it first does. */
  private ledAtMs: number | undefined;
  private doubtedAtMs = Number.NEGATIVE_INFINITY;
  private doubtsUntilMs = Number.NEGATIVE_INFINITY;
  /**
   * The HTTP sockets that have had a write since the latest call of {@link doubt}. Only a socket's first write can be
   * old, so these need no further grace period. Once the set is full, every write on a socket outside it gets the grace
   * period, for as long as the node doubts its sockets.
   */
  private readonly checked = new Set<string>();

  /** @param onPause is told the length of each long pause */
  constructor(
    private readonly clock: NodeClock,
    private readonly onPause: (pausedMs: number) => void = () => {},
  ) {}

  tick(hasLeader: boolean): void {
    const nowMs = this.clock.monotonicMs();
    const wallMs = this.clock.wallMs();
    if (this.tickedAtMs !== undefined) {
      if (nowMs < this.tickedAtMs) this.stepsBack++;
      // The monotonic clock stops while the machine is suspended, so only the wall clock shows that kind of pause.
      const gapMs = Math.max(nowMs - this.tickedAtMs, wallMs - this.tickedAtWallMs);
      if (gapMs >= SHORT_PAUSE_MS) this.resumed(nowMs, gapMs);
    }
    this.tickedAtMs = nowMs;
    this.tickedAtWallMs = wallMs;
    const unledMs = nowMs - (this.ledAtMs ?? nowMs);
    // Once the node has had no leader for `CUT_OFF_MS`, keep extending the period in which sockets may deliver old
    // requests. Extend it once more when a leader is back.
    if (unledMs >= CUT_OFF_MS && (hasLeader || nowMs - this.doubtedAtMs >= CUT_OFF_MS)) this.doubt(nowMs, unledMs);
    if (hasLeader) this.ledAtMs = nowMs;
  }

  /**
   * Call when the node learns that it was excluded from the cache's membership, and again when it is readmitted. On
   * exclusion, all writes that have begun become late. Readmission can take seconds, during which new writes wait, so
   * those that have waited for as long as a long pause become late too.
   */
  missed(event: "excluded" | "readmitted"): void {
    const beforeMs = this.clock.monotonicMs() - (event === "excluded" ? 0 : LONG_PAUSE_MS);
    this.lateBeforeMs = Math.max(this.lateBeforeMs, beforeMs);
  }

  senderOf(request: Arrival): Sender {
    return new RequestSender(this, request, this.stepsBack);
  }

  /** Whether the request may have been sent before a stall ended, or has been delayed and its client has given up. */
  isLate(request: Arrival): boolean {
    const nowMs = this.look();
    if (request.startMs < this.lateBeforeMs || request.startMs > nowMs || request.isOld === true) return true;
    return nowMs - request.startMs >= WAITED_MS && request.isAbandoned;
  }

  /** Resolves after the grace period, when the node has read any cancel or disconnect right behind a request. */
  grace(): Promise<void> {
    return this.after(GRACE);
  }

  /** Whether an HTTP request that arrived at `startMs` could be a TCP retransmission from the time of a stall. */
  doubtsSocketsAt(startMs: number): boolean {
    return startMs < this.doubtsUntilMs;
  }

  /**
   * Records a write on an HTTP socket, and returns whether it is the socket's first write since the latest call of
   * {@link doubt}. Only the first can be old, because an HTTP client waits for each reply before its next request.
   */
  isFirstOn(socket: string): boolean {
    if (this.checked.has(socket)) return false;
    if (this.checked.size < nodeLimits.maxConnections) this.checked.add(socket);
    return true;
  }

  /**
   * Reads the clock, and checks for a pause as {@link tick} does. A process that resumes may read requests before its
   * next tick.
   *
   * @returns the monotonic time
   */
  look(): number {
    const nowMs = this.clock.monotonicMs();
    const gapMs = nowMs - (this.tickedAtMs ?? nowMs);
    if (gapMs >= SHORT_PAUSE_MS) this.resumed(nowMs, gapMs);
    else if (gapMs < 0) {
      this.stepsBack++;
      this.tickedAtMs = nowMs;
    }
    return nowMs;
  }

  /** Handles a pause of `gapMs` that has just ended. */
  private resumed(nowMs: number, gapMs: number): void {
    this.tickedAtMs = nowMs;
    this.tickedAtWallMs = this.clock.wallMs();
    const settling: Promise<void> = this.grace().then(() => {
      if (this.settling === settling) this.settling = undefined;
    });
    this.settling = settling;
    if (gapMs < LONG_PAUSE_MS) return;
    this.lateBeforeMs = Number.POSITIVE_INFINITY;
    const catchingUp: Promise<void> = this.after(CATCH_UP).then(() => {
      if (this.catchingUp === catchingUp) this.lateBeforeMs = this.clock.monotonicMs();
    });
    this.catchingUp = catchingUp;
    this.doubt(nowMs, gapMs);
    // The pause must not also count as time without a leader, or `tick` would report the same stall again.
    if (this.ledAtMs !== undefined) this.ledAtMs = Math.min(nowMs, this.ledAtMs + gapMs);
    this.onPause(Math.round(gapMs));
  }

  /**
   * Begins or extends the period in which sockets may deliver old requests. TCP doubles its retransmission timeout with
   * each attempt, so a request that was lost in a stall of N ms can arrive up to about N ms after the stall. The period
   * lasts that long.
   */
  private doubt(nowMs: number, stalledMs: number): void {
    this.doubtedAtMs = nowMs;
    this.doubtsUntilMs = Math.max(this.doubtsUntilMs, nowMs + Math.min(stalledMs + CUT_OFF_MS, MAX_RETRANSMIT_MS));
    this.checked.clear();
    for (const listener of this.listeners) listener();
  }

  /**
   * Waits for `ms`, and then for `polls` turns of the event loop. A timer alone is not enough: after another pause, it
   * could fire before any socket has been read.
   */
  private async after({ ms, polls }: typeof GRACE): Promise<void> {
    await new Promise<void>((resolve) => this.clock.after(ms, resolve));
    for (let left = polls; left > 0; left--) await new Promise<void>((resolve) => this.clock.defer(resolve));
  }
}

class RequestSender implements Sender {
  constructor(
    private readonly stalls: Stalls,
    private readonly request: Arrival,
    private readonly stepsBack: number,
  ) {}

  get isLate(): boolean {
    return this.stalls.isLate(this.request) || this.stalls.stepsBack !== this.stepsBack;
  }
}

/**
 * The error for a late write. Its code is `no_leader`, because released clients know that this code means "no effect",
 * and retry.
 */
export function lateError(): ApiError {
  const message =
    "This node was paused or cut off, so the request may be old and could undo a later one. It had no effect: retry.";
  return new ApiError("no_leader", { message, details: { reason: "late" } });
}
