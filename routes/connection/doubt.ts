import type { Absences } from "../../src/server/dispatch/absences.ts";
import type { ClientSocket } from "../../src/server/request-controls.ts";

/**
 * Tells which frames of a connection are old after an absence of the node (rule Q5). The node sends a ping. The client's
 * pong follows all that it has sent before, so exactly the frames before the pong are old, even behind a proxy.
 */
export class Doubt {
  /** Whether the frame that has started last is old. */
  isOld = false;
  private pings = 0;
  private received = 0;
  private started = 0;
  /** The number of frames before the last pong. It is infinite while a ping is unanswered. */
  private oldFrames = 0;
  /** The calls that are held wait for this, and so must all later ones, or they would overtake. */
  private held: Promise<void> | undefined;
  /** The last wait that {@link held} includes. */
  private awaited: Promise<void> | undefined;
  /** The wait for the frames that had queued up in this node. */
  private backlog: Promise<void> | undefined;

  constructor(
    private readonly absences: Absences,
    private readonly socket: ClientSocket,
  ) {
    absences.listeners.add(this.ask);
  }

  /** Call for each frame of requests when it arrives. */
  frameReceived(): void {
    this.received++;
  }

  /** Call when its requests start, which is later if the frame had to wait. */
  frameStarted(): void {
    this.isOld = ++this.started <= this.oldFrames;
    // The frames that wait behind this one may withdraw its requests.
    this.backlog = this.started < this.received ? (this.backlog ?? this.absences.grace()) : undefined;
  }

  pong(payload: string): void {
    if (payload === String(this.pings)) this.oldFrames = Math.min(this.oldFrames, this.received);
  }

  /** @returns what the next call must wait for */
  hold(overwrites: boolean): Promise<void> | undefined {
    const wait = overwrites ? (this.absences.settling ?? this.backlog) : undefined;
    if (wait === undefined || wait === this.awaited) return this.held;
    const held: Promise<void> = Promise.all([this.held, wait]).then(() => {
      if (this.held === held) this.held = undefined;
    });
    this.awaited = wait;
    return (this.held = held);
  }

  close(): void {
    this.absences.listeners.delete(this.ask);
  }

  private readonly ask = (): void => {
    this.oldFrames = Number.POSITIVE_INFINITY;
    this.socket.ping?.(String(++this.pings));
  };
}
