import { nodeLimits } from "../../src/node/limits.ts";
import { type Stalls, WAITED_MS } from "../../src/node/server/plumbing/dispatch/stalls.ts";
import type { ClientSocket } from "../../src/node/server/plumbing/http/request-controls.ts";

/**
 * The most pings in one {@link Probe}. The node pings again after a slow pong, and on a slow link every pong is slow.
 */
const MAX_PROBE_PINGS = 3;

/** A call that waits for a pong. */
interface HeldCall {
  cancel(): void;
}

/** A round of pings that the node sends after it has left the socket unread. Writes wait until the round ends. */
interface Probe extends PromiseWithResolvers<void> {
  /** When each of its pings was sent. */
  readonly pingedAtMs: number[];
  readonly calls: HeldCall[];
  readonly timer: ReturnType<typeof setTimeout>;
}

/**
 * Finds the frames that a client may have sent while the node was paused or cut off (rule Q5). After such a stall,
 * the node sends a ping. The pong arrives after everything that the client sent earlier, even through a proxy, so the
 * frames before the pong count as old.
 *
 * The node also stops reading a socket when it lacks memory. A write's cancel may then be stuck behind megabytes of
 * other frames. Refusing such writes would starve a throttled producer, so they wait for a pong instead.
 */
export class OldFrameDetector {
  /** Whether the most recently dispatched frame may have been sent before the node's pause or isolation ended. */
  isOld = false;
  private pings = 0;
  private received = 0;
  private started = 0;
  /**
   * Frames up to this number are old, because they arrived before the pong that followed the last stall. It is infinite
   * while that ping is unanswered.
   */
  private oldFrames = 0;
  /**
   * The promise that delayed calls wait for. Later calls wait for it too, so that they do not overtake the delayed
   * ones.
   */
  private held: Promise<void> | undefined;
  /** The promise that was last added to {@link held}. It is remembered so that it is not added twice. */
  private awaited: Promise<void> | undefined;
  /** How long the socket has been left unread since the last round of pings. */
  private unreadMs = 0;
  private probe: Probe | undefined;
  private probes = 0;

  /** @param onProbe is told when a probe begins and ends. The socket must be read in between. */
  constructor(
    private readonly stalls: Stalls,
    private readonly socket: ClientSocket,
    private readonly onProbe: (isUnderWay: boolean) => void = () => {},
  ) {
    stalls.listeners.add(this.markFramesOld);
  }

  /** Whether some frames have arrived whose requests have not been dispatched yet. */
  get hasBacklog(): boolean {
    return this.started < this.received;
  }

  wasUnread(ms: number): void {
    this.unreadMs += ms;
  }

  /** Call for each frame of requests when it arrives. */
  frameReceived(): void {
    this.received++;
  }

  /** Call when a frame's requests are dispatched. If the frame had to wait, that is later than its arrival. */
  frameStarted(): void {
    this.isOld = ++this.started <= this.oldFrames;
  }

  pong(payload: string): void {
    if (this.probe !== undefined && payload === `probe ${this.probes}`) this.onProbePong(this.probe);
    if (payload === String(this.pings)) this.oldFrames = Math.min(this.oldFrames, this.received);
  }

  /** @returns a promise that the call must await before it runs, or undefined if it may run at once */
  hold(overwrites: boolean, call?: HeldCall): Promise<void> | undefined {
    if (!overwrites) return this.held;
    if (this.unreadMs >= WAITED_MS && this.probe === undefined) this.beginProbe();
    if (call !== undefined) this.probe?.calls.push(call);
    void this.addWait(this.probe?.promise);
    return this.addWait(this.stalls.settling);
  }

  close(): void {
    this.stalls.listeners.delete(this.markFramesOld);
    this.endProbe();
  }

  private addWait(wait: Promise<void> | undefined): Promise<void> | undefined {
    if (wait === undefined || wait === this.awaited) return this.held;
    const held: Promise<void> = Promise.all([this.held, wait]).then(() => {
      if (this.held === held) this.held = undefined;
    });
    this.awaited = wait;
    return (this.held = held);
  }

  private beginProbe(): void {
    const giveUp = (): void => {
      for (const call of this.probe?.calls ?? []) call.cancel();
      this.endProbe();
      this.unreadMs = WAITED_MS;
    };
    this.probe = {
      ...Promise.withResolvers<void>(),
      pingedAtMs: [],
      calls: [],
      timer: setTimeout(giveUp, nodeLimits.maxPauseMs),
    };
    this.onProbe(true);
    this.pingFor(this.probe);
  }

  private pingFor({ pingedAtMs }: Probe): void {
    pingedAtMs.push(this.stalls.look());
    this.socket.ping?.(`probe ${++this.probes}`);
  }

  /**
   * Handles a probe's pong. A slow pong has waited behind other frames, and the client may have sent a cancel since
   * then, so the node pings again.
   */
  private onProbePong(probe: Probe): void {
    const nowMs = this.stalls.look();
    const agesMs = probe.pingedAtMs.map((atMs) => nowMs - atMs);
    const hasTime = agesMs.length < MAX_PROBE_PINGS && Math.max(...agesMs) < nodeLimits.maxPauseMs / 2;
    if (hasTime && Math.min(...agesMs) >= WAITED_MS) this.pingFor(probe);
    else this.endProbe();
  }

  private endProbe(): void {
    const { probe } = this;
    if (probe === undefined) return;
    this.probe = undefined;
    this.unreadMs = 0;
    clearTimeout(probe.timer);
    probe.resolve();
    this.onProbe(false);
  }

  private readonly markFramesOld = (): void => {
    this.oldFrames = Number.POSITIVE_INFINITY;
    this.socket.ping?.(String(++this.pings));
  };
}
