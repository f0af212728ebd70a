import { limits } from "../kernel/limits.ts";

/** A Worker's loop numbers its tokens: `WORKER_ID:0`, `WORKER_ID:1` and so on. */
const LOOP_TOKEN = /^([\da-f-]{36}:)(\d+)$/;

/**
 * Predicts a Worker's next calls. It fills its free slots with one call of `moveToActive` after another, and each would
 * cost a commit. So one claim locks jobs with the tokens of the calls that will follow.
 *
 * The backend cannot see the Worker, whose concurrency may change. It learns that from the jobs that the Worker takes.
 */
export class Slots {
  /** The tokens that have a job. A slot keeps its token while it finishes one job and fetches the next. */
  private readonly busy = new Set<string>();
  private highest = 0;
  private size: number;
  /** The slot with the first token is about to ask again. */
  private firstMayAsk = false;

  constructor(private readonly configured: number) {
    this.size = configured;
  }

  /** The token, and those that the Worker's other free slots will use. A call from outside the loop has no others. */
  tokensFrom(token: string): string[] {
    const { busy } = this;
    busy.delete(token);
    const [, worker, digits] = LOOP_TOKEN.exec(token) ?? [];
    const first = Number(digits);
    // The loop counts from 0 again after a pause.
    if (first === 0 && busy.size === 0 && !this.firstMayAsk) this.highest = -1;
    if (first === 0) this.firstMayAsk = false;
    // A slot asks with its old token after its job has thrown a `DelayedError`.
    if (!(first > this.highest)) return [token];
    this.highest = first;
    if (busy.size >= this.size) this.size = busy.size < this.configured ? this.configured : 2 * busy.size;
    const length = Math.min(Math.ceil(this.size) - busy.size, limits.maxJobsPerStep);
    return Array.from({ length }, (_, offset) => `${worker}${first + offset}`);
  }

  /** Notes that the Worker has asked with a predicted token. */
  reach(token: string): void {
    this.highest = Number(token.slice(token.lastIndexOf(":") + 1));
  }

  fill(token: string): void {
    if (LOOP_TOKEN.test(token)) this.busy.add(token);
  }

  /** @param mayAsk the processor has moved its job, after which the slot asks for the next with the same token */
  free(token: string, mayAsk: boolean): void {
    if (this.busy.delete(token) && token.endsWith(":0")) this.firstMayAsk = mayAsk;
  }

  /** The Worker has left claimed jobs untaken, so it has no more slots than it uses. */
  shrink(): void {
    this.size = Math.max(1, this.busy.size);
  }
}
