import { LEADER_WAIT_MS } from "./ingress.ts";

/** Called once, with undefined on timeout. */
export type Answered = (answer: Uint8Array | undefined) => void;

interface Query {
  readonly query: Uint8Array;
  readonly done: Answered;
  readonly createdAtMs: number;
  sendAtMs: number;
}

/** The resend interval, in case a query or its answer was lost. */
const RETRY_MS = 1_000;
/** The retry delay after a replica could not answer. */
const REFUSED_PAUSE_MS = 100;

/**
 * Pending read-only queries from a node that is not a voter of the group. Each is retried until it is answered or times
 * out.
 */
export class Queries {
  private readonly open = new Map<number, Query>();
  private nextId: number;

  /** @param seed unique to this process, so that a late answer to an earlier process matches no query */
  constructor(seed: number) {
    this.nextId = Math.floor(seed / 2) + 1;
  }

  get hasOpenQueries(): boolean {
    return this.open.size > 0;
  }

  query(query: Uint8Array, nowMs: number, done: Answered): void {
    this.open.set(this.nextId++, { query, done, createdAtMs: nowMs, sendAtMs: nowMs });
  }

  /** Calls `send` for each query that is due. */
  pump(nowMs: number, send: (id: number, query: Uint8Array) => void): void {
    for (const [id, each] of this.open) {
      if (nowMs < each.sendAtMs) continue;
      each.sendAtMs = nowMs + RETRY_MS;
      send(id, each.query);
    }
  }

  /** @param answer undefined if the replica could not answer */
  answered(id: number, answer: Uint8Array | undefined, nowMs: number): void {
    const query = this.open.get(id);
    if (query === undefined) return;
    if (answer === undefined) {
      query.sendAtMs = nowMs + REFUSED_PAUSE_MS;
      return;
    }
    this.open.delete(id);
    query.done(answer);
  }

  /** Makes every query due, after a change of leader. */
  resend(nowMs: number): void {
    for (const query of this.open.values()) query.sendAtMs = nowMs;
  }

  sweep(nowMs: number): void {
    for (const [id, { createdAtMs, done }] of this.open) {
      if (nowMs - createdAtMs < LEADER_WAIT_MS) continue;
      this.open.delete(id);
      done(undefined);
    }
  }
}
