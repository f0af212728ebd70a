import { warnOnce } from "../client/warnings.ts";
import { limits } from "../../core/kernel/limits.ts";
import { libraryLimits } from "../limits.ts";

/** A Worker's loop numbers its fetches: `WORKER_ID:0`, `WORKER_ID:1` and so on. */
const LOOP_TOKEN = /^([\da-f-]{36}:)(0|[1-9]\d{0,13})$/;

/** A fetch's token, split into `WORKER_ID:` and its counter, so that the next fetches' tokens can be predicted. */
export interface LoopToken {
  readonly tokenStem: string;
  readonly firstToken: number;
}

/**
 * Warns if the Worker's source does not seem to build tokens as {@link LOOP_TOKEN} expects. BullMQ does not promise
 * that form. With another one, Workers would silently fall back to slower single claims.
 */
export function checkLoopTokens(workerClass: new (...args: never[]) => unknown): void {
  if (/this\.id\W{1,8}:[^;]{1,40}\+\+/.test(String(workerClass))) return;
  warnOnce("This BullMQ makes its tokens in an unknown way, so Workers may claim one job at a time. Upgrade mufakat.");
}

/**
 * Estimates a Worker's free slots, where a slot is one unit of its concurrency. BullMQ tells the backend only the
 * initial concurrency, so a later change is inferred from the Worker's fetches.
 */
export class Slots {
  /** The lock tokens of the slots that have a job. A slot keeps its token while it ends one job and takes the next. */
  private readonly busy = new Set<string>();
  /** The latest tokens whose jobs were moved back to `waiting`. The Worker may or may not fetch with them again. */
  private readonly undecided = new Set<string>();

  constructor(private size: number) {}

  /** The estimated number of free slots, including the one that is fetching. */
  get free(): number {
    return Math.max(1, Math.min(Math.ceil(this.size) - this.busy.size, limits.maxJobsPerStep));
  }

  get areSeveral(): boolean {
    return this.size > 1;
  }

  /**
   * Records a fetch. Only the Worker's main loop fetches for several slots in a row. A manual `getNextJob` fetches one
   * job, and so does a slot after a `DelayedError` or a `WaitingError`.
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
    // The set needs a bound. A program that fetches jobs manually may finish them through other BullMQ objects, so
    // their tokens are never removed here.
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

  /**
   * Lowers the estimated concurrency after the Worker has left claimed jobs unfetched. It rises again whenever the
   * Worker fetches more jobs than estimated.
   */
  shrink(): void {
    this.size = this.busy.size;
  }
}
