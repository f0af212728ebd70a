import { ApiError } from "../../../../api/errors.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import type { Sender } from "../../../../core/kernel/interrupt.ts";
import { nodeLimits } from "../../../limits.ts";

/** How often a node that runs must call {@link Stalls.tick}. */
export const TICK_MS = 50;
/** After a longer gap between ticks, a client may have given up on a request that is still unread. */
const SHORT_PAUSE_MS = 2 * TICK_MS;
/** After this long, the cluster may have gone on without the node: its lease is nearly over (rule C2). */
const LONG_PAUSE_MS = 750;
/** A client's cancel or the end of its socket follows its request within this time and these polls for I/O. */
const GRACE = { ms: 25, polls: 2 };
/**
 * The time and the I/O polls that a resumed node needs to read what waited in its sockets. One poll accepts the
 * backlog, or reads 1,024 sockets.
 */
const CATCH_UP = { ms: 100, polls: 8 };
/** A request younger than this runs even if its client has left, because that client may never have meant to wait. */
export const WAITED_MS = 50;
/**
 * A node without a leader for this long counts as cut off, and treats its sockets as possibly holding old requests. It
 * repeats that at this interval, and adds this margin to the length of each stall.
 */
const CUT_OFF_MS = 1_000;
/** Linux's longest timeout before it sends a segment again (`TCP_RTO_MAX`). */
const MAX_RETRANSMIT_MS = 120_000;

/** A request, as its transport knows it. */
export interface Arrival {
  /** When the node began to read the request, by the monotonic clock. */
  readonly startMs: number;
  /** Whether the client has stopped waiting for the reply. */
  readonly isAbandoned: boolean;
  /** The transport knows that the request may have been sent before the node's last stall ended. */
  readonly isOld?: boolean;
}

/**
 * Notices when this node was paused or cut off, and decides which writes are late because of that (rule Q5). A request
 * does not say when it was sent, so the node judges by its own gaps, and by whether the client still waits.
 *
 * - After a short pause, a write waits a moment, and is dropped if its client turns out to have left.
 * - After a long pause or an exclusion from the cache, every write that waited is refused.
 * - After a long pause or a time without a leader, TCP may still deliver old requests. Each socket is then doubted.
 */
export class Stalls {
  /** Called after a long pause or a time without a leader, when any socket may still deliver old requests. */
  readonly listeners = new Set<() => void>();
  /** Defined just after a pause. Resolves when the withdrawals that waited in the sockets have been read. */
  settling: Promise<void> | undefined;
  private tickedAtMs: number | undefined;
  private tickedAtWallMs = 0;
  /** Requests that began before this time are late. It is infinite while the node catches up. */
  private lateBeforeMs = Number.NEGATIVE_INFINITY;
  private catchingUp: Promise<void> | undefined;
  private ledAtMs: number | undefined;
  private doubtedAtMs = Number.NEGATIVE_INFINITY;
  private doubtsUntilMs = Number.NEGATIVE_INFINITY;
  /**
   * The HTTP sockets that have had a write since the last stall. If the set is full, every write on another socket is
   * held.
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
      // The monotonic clock stops while the machine is suspended.
      const gapMs = Math.max(nowMs - this.tickedAtMs, wallMs - this.tickedAtWallMs);
      if (gapMs >= SHORT_PAUSE_MS) this.resumed(nowMs, gapMs);
    }
    this.tickedAtMs = nowMs;
    this.tickedAtWallMs = wallMs;
    const unledMs = nowMs - (this.ledAtMs ?? nowMs);
    if (unledMs >= CUT_OFF_MS && (hasLeader || nowMs - this.doubtedAtMs >= CUT_OFF_MS)) this.doubt(nowMs, unledMs);
    if (hasLeader) this.ledAtMs = nowMs;
  }

  /** The cluster has gone on without this node. It may take seconds to be readmitted, and writes wait for that. */
  missed(event: "excluded" | "readmitted"): void {
    const beforeMs = this.clock.monotonicMs() - (event === "excluded" ? 0 : LONG_PAUSE_MS);
    this.lateBeforeMs = Math.max(this.lateBeforeMs, beforeMs);
  }

  senderOf(request: Arrival): Sender {
    return new RequestSender(this, request);
  }

  isLate(request: Arrival): boolean {
    const nowMs = this.look();
    if (request.startMs < this.lateBeforeMs || request.isOld === true) return true;
    return nowMs - request.startMs >= WAITED_MS && request.isAbandoned;
  }

  /** Resolves when a withdrawal that directly follows a request has been read. */
  grace(): Promise<void> {
    return this.after(GRACE);
  }

  /** Whether an HTTP request at `startMs` could be one that TCP has sent again. */
  doubtsSocketsAt(startMs: number): boolean {
    return startMs < this.doubtsUntilMs;
  }

  /** Only a socket's first write after a doubt can be old, because an HTTP client waits for each reply. */
  isFirstOn(socket: string): boolean {
    if (this.checked.has(socket)) return false;
    if (this.checked.size < nodeLimits.maxConnections) this.checked.add(socket);
    return true;
  }

  /**
   * Checks for a pause, because a resumed process may read requests before its first tick.
   * @returns the monotonic time
   */
  look(): number {
    const nowMs = this.clock.monotonicMs();
    const gapMs = nowMs - (this.tickedAtMs ?? nowMs);
    if (gapMs >= SHORT_PAUSE_MS) this.resumed(nowMs, gapMs);
    return nowMs;
  }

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

  /** TCP doubles its timeout, so it sends a lost request again within about the length of the stall. */
  private doubt(nowMs: number, stalledMs: number): void {
    this.doubtedAtMs = nowMs;
    this.doubtsUntilMs = Math.max(this.doubtsUntilMs, nowMs + Math.min(stalledMs + CUT_OFF_MS, MAX_RETRANSMIT_MS));
    this.checked.clear();
    for (const listener of this.listeners) listener();
  }

  /** A timer alone could fire right after another pause, before any socket is read. */
  private async after({ ms, polls }: typeof GRACE): Promise<void> {
    await new Promise<void>((resolve) => this.clock.after(ms, resolve));
    for (let left = polls; left > 0; left--) await new Promise<void>((resolve) => this.clock.defer(resolve));
  }
}

class RequestSender implements Sender {
  constructor(
    private readonly stalls: Stalls,
    private readonly request: Arrival,
  ) {}

  get isLate(): boolean {
    return this.stalls.isLate(this.request);
  }
}

/** A definite error that released clients retry. */
export function lateError(): ApiError {
  const message =
    "This node was paused or cut off, so the request may be old and could undo a later one. It had no effect: retry.";
  return new ApiError("no_leader", { message, details: { reason: "late" } });
}
