import { warnOnce } from "../client/warnings.ts";
import { limits } from "../../core/kernel/limits.ts";
import { libraryLimits } from "../limits.ts";

/** A Worker's loop numbers its fetches: `WORKER_ID:0`, `WORKER_ID:1` and so on. */
const LOOP_TOKEN = /^([\da-f-]{36}:)(0|[1-9]\d{0,13})$/;

/** The token of a fetch, from which those of the following fetches are known. */
export interface LoopToken {
  readonly tokenStem: string;
  readonly firstToken: number;
}

/** BullMQ does not promise the form of its tokens. With another form, Workers would become slow without a word. */
export function checkLoopTokens(workerClass: new (...args: never[]) => unknown): void {
  if (/this\.id\W{1,8}:[^;]{1,40}\+\+/.test(String(workerClass))) return;
  warnOnce("This BullMQ makes its tokens in an unknown way, so Workers may claim one job at a time. Upgrade mufakat.");
}

/**
 * Estimates a Worker's free slots. The backend is told only the initial concurrency, and learns of a change from the
 * Worker's fetches.
 */
export class Slots {
  /** The tokens that have a job. A slot keeps its token while it ends one job and takes the next. */
  private readonly busy = new Set<string>();
  /** The latest tokens whose jobs have gone back to wait. */
  private readonly undecided = new Set<string>();

  constructor(private size: number) {}

  /** Includes the slot that is fetching. */
  get free(): number {
    return Math.max(1, Math.min(Math.ceil(this.size) - this.busy.size, limits.maxJobsPerStep));
  }

  get areSeveral(): boolean {
    return this.size > 1;
  }

  /**
   * Notes a fetch. `getNextJob` fetches only one job, and so does a slot after a `DelayedError` or a `WaitingError`.
   *
   * @returns undefined unless the Worker's loop is filling its slots
   */
  fetch(token: string): LoopToken | undefined {
    const [, tokenStem, digits] = LOOP_TOKEN.exec(token) ?? [];
    if (this.undecided.delete(token)) this.fill(token);
    if (this.busy.has(token) || tokenStem === undefined) return undefined;
    this.size = Math.max(this.size, this.busy.size + 1);
    return { tokenStem, firstToken: Number(digits) };
  }

  isBusy(token: string): boolean {
    return this.busy.has(token);
  }

  fill(token: string): void {
    if (this.busy.has(token) || !LOOP_TOKEN.test(token)) return;
    // A program that fetches jobs itself may end them through other objects, which this one never hears of.
    if (this.busy.size < libraryLimits.maxWorkerSlots) this.busy.add(token);
  }

  empty(token: string): void {
    this.busy.delete(token);
  }

  /** After a `WaitingError`, the Worker fetches with this token again. After a rate limit, it takes a new one. */
  mayFetchAgain(token: string): void {
    const [oldest = ""] = this.undecided.add(token);
    if (this.undecided.size > this.size) this.undecided.delete(oldest);
  }

  /** The Worker has left claimed jobs unfetched. The estimate grows again with each fetch beyond it. */
  shrink(): void {
    this.size = this.busy.size;
  }
}
