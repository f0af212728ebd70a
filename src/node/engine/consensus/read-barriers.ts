import { LEADER_WAIT_MS } from "./ingress.ts";

/** Called once: with the index that the local state now covers, or with undefined when no leader answered in time. */
export type BarrierDone = (index: number | undefined) => void;

interface Barrier {
  readonly done: BarrierDone;
  readonly createdAtMs: number;
}

interface ReadIndexRequest {
  readonly barriers: readonly Barrier[];
  readonly sentAtMs: number;
}

/** An unanswered read-index request is dropped after this long, and its reads join the next request. */
const RETRY_MS = 500;
/** The pause after a node replied that it does not lead. A change of leader ends the pause. */
const REFUSED_PAUSE_MS = 50;

/**
 * Linearizable reads on any node (Raft thesis §6.4, rule R4). All reads of a turn share one read-index request, and
 * complete when this node has applied the index that the leader returns.
 */
export class ReadBarriers {
  private fresh: Barrier[] = [];
  /** Requests in flight, by id. */
  private readonly inFlight = new Map<number, ReadIndexRequest>();
  /** Reads waiting for their index to be applied. Indexes ascend under one leader, but not across leaders. */
  private reached: { readonly index: number; readonly barriers: readonly Barrier[] }[] = [];
  private nextId: number;
  private pausedUntilMs = 0;

  /** @param seed unique to this process, so that a late reply to an earlier process matches no request */
  constructor(seed: number) {
    this.nextId = Math.floor(seed / 2) + 1;
  }

  add(nowMs: number, done: BarrierDone): void {
    this.fresh.push({ done, createdAtMs: nowMs });
  }

  /** @param send sends one request to the leader, or returns false if it cannot */
  pump(nowMs: number, send: (id: number) => boolean): void {
    if (this.fresh.length === 0 || nowMs < this.pausedUntilMs) return;
    const id = this.nextId++;
    this.inFlight.set(id, { barriers: this.fresh, sentAtMs: nowMs });
    this.fresh = [];
    if (!send(id)) this.resend(id);
  }

  get hasUnsent(): boolean {
    return this.fresh.length > 0;
  }

  /** Whether a read waits for its index, or for that index to be applied. */
  get isOpen(): boolean {
    return this.inFlight.size > 0 || this.reached.length > 0;
  }

  answered(id: number, index: number): void {
    const request = this.inFlight.get(id);
    if (request === undefined) return;
    this.inFlight.delete(id);
    this.reached.push({ index, barriers: request.barriers });
  }

  /** Handles a reply from a node that is not the leader. */
  refused(id: number, nowMs: number): void {
    if (!this.inFlight.has(id)) return;
    this.resend(id);
    this.pausedUntilMs = nowMs + REFUSED_PAUSE_MS;
  }

  leaderChanged(): void {
    this.pausedUntilMs = 0;
    for (const id of [...this.inFlight.keys()]) this.resend(id);
  }

  applied(appliedIndex: number): void {
    if (this.reached.length === 0) return;
    const waiting = this.reached;
    this.reached = [];
    for (const entry of waiting) {
      if (entry.index > appliedIndex) this.reached.push(entry);
      else for (const barrier of entry.barriers) barrier.done(appliedIndex);
    }
  }

  sweep(nowMs: number): void {
    for (const [id, request] of this.inFlight) if (nowMs - request.sentAtMs >= RETRY_MS) this.resend(id);
    this.fresh = unexpired(this.fresh, nowMs);
    this.reached = this.reached.map((entry) => ({ ...entry, barriers: unexpired(entry.barriers, nowMs) }));
  }

  /** Fails every read, because the local state will not advance. */
  giveUp(): void {
    const waiting = [
      this.fresh,
      ...[...this.inFlight.values(), ...this.reached].map(({ barriers }) => barriers),
    ].flat();
    this.fresh = [];
    this.reached = [];
    this.inFlight.clear();
    for (const barrier of waiting) barrier.done(undefined);
  }

  private resend(id: number): void {
    const request = this.inFlight.get(id);
    if (request === undefined) return;
    this.inFlight.delete(id);
    for (const barrier of request.barriers) this.fresh.push(barrier);
  }
}

function unexpired(barriers: readonly Barrier[], nowMs: number): Barrier[] {
  const kept: Barrier[] = [];
  for (const barrier of barriers) {
    if (nowMs - barrier.createdAtMs < LEADER_WAIT_MS) kept.push(barrier);
    else barrier.done(undefined);
  }
  return kept;
}
