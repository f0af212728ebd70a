import { LEADER_WAIT_MS } from "./ingress.ts";

/** Called once, with undefined on timeout. */
export type Answered = (answer: Uint8Array | undefined) => void;

interface Question {
  readonly question: Uint8Array;
  readonly done: Answered;
  readonly createdAtMs: number;
  askAtMs: number;
}

/** The resend interval, in case a question or its answer was lost. */
const ASK_AGAIN_MS = 1_000;
/** The retry delay after a replica could not answer. */
const REFUSED_PAUSE_MS = 100;

/** Pending read-only queries from a node outside the group. Each is retried until it is answered or times out. */
export class Questions {
  private readonly open = new Map<number, Question>();
  private nextId: number;

  /** @param seed unique to this process, so that a late answer to an earlier process matches no question */
  constructor(seed: number) {
    this.nextId = Math.floor(seed / 2) + 1;
  }

  get isAsking(): boolean {
    return this.open.size > 0;
  }

  query(question: Uint8Array, nowMs: number, done: Answered): void {
    this.open.set(this.nextId++, { question, done, createdAtMs: nowMs, askAtMs: nowMs });
  }

  /** Calls `send` for each question that is due. */
  pump(nowMs: number, send: (id: number, question: Uint8Array) => void): void {
    for (const [id, each] of this.open) {
      if (nowMs < each.askAtMs) continue;
      each.askAtMs = nowMs + ASK_AGAIN_MS;
      send(id, each.question);
    }
  }

  /** @param answer undefined if the replica could not answer */
  answered(id: number, answer: Uint8Array | undefined, nowMs: number): void {
    const question = this.open.get(id);
    if (question === undefined) return;
    if (answer === undefined) {
      question.askAtMs = nowMs + REFUSED_PAUSE_MS;
      return;
    }
    this.open.delete(id);
    question.done(answer);
  }

  /** Makes every question due, after a change of leader. */
  askAgain(nowMs: number): void {
    for (const question of this.open.values()) question.askAtMs = nowMs;
  }

  sweep(nowMs: number): void {
    for (const [id, { createdAtMs, done }] of this.open) {
      if (nowMs - createdAtMs < LEADER_WAIT_MS) continue;
      this.open.delete(id);
      done(undefined);
    }
  }
}
