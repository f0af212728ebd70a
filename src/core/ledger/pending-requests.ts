import { limits } from "../kernel/limits.ts";
import { requestSize } from "../pbft/content.ts";
import type { ReplicaId, PbftRequest } from "../pbft/types.ts";
import type { BatchExecution, RequestResult } from "./ledger.ts";

/** A request's outcome and the batch that contains it. */
export interface Answer<Ticket> {
  readonly ticket: Ticket;
  readonly end: RequestResult;
  readonly batch: number;
}

interface Waiting<Ticket> {
  readonly request: PbftRequest;
  readonly ticket: Ticket;
}

/**
 * The ledger requests in flight at one node. A request is queued, submitted in a bundle, executed, and finally answered
 * once f+1 replicas have signed its result, so that the reply has a certificate (rule P7).
 *
 * @typeParam Ticket the host's handle for a waiting client
 */
export class PendingRequests<Ticket> {
  private readonly waiting: Waiting<Ticket>[] = [];
  /** Keyed by bundle number. */
  private readonly submitted = new Map<number, readonly Waiting<Ticket>[]>();
  /** Keyed by batch number. */
  private readonly executed = new Map<number, Answer<Ticket>[]>();

  constructor(private node: ReplicaId) {}

  /** Requeues the requests that the previous validator set did not execute, because that set never will. */
  restart(node: ReplicaId): void {
    this.node = node;
    this.waiting.unshift(...[...this.submitted.values()].flat());
    this.submitted.clear();
  }

  /** Removes the requests that have not been submitted in a bundle yet, and returns their tickets. */
  withdraw(): Ticket[] {
    return this.waiting.splice(0).map(({ ticket }) => ticket);
  }

  get size(): number {
    return this.waiting.length;
  }

  add(request: PbftRequest, ticket: Ticket): void {
    this.waiting.push({ request, ticket });
  }

  /**
   * Submits the queued requests in bundles, oldest first.
   *
   * @param submit returns the bundle's number, or undefined to leave the requests queued
   */
  submit(submit: (requests: readonly PbftRequest[]) => number | undefined): void {
    while (this.waiting.length > 0) {
      const count = this.countOfNext();
      const next = this.waiting.slice(0, count);
      const number = submit(next.map(({ request }) => request));
      if (number === undefined) return;
      this.waiting.splice(0, count);
      this.submitted.set(number, next);
    }
  }

  private countOfNext(): number {
    let bytes = 0;
    let count = 0;
    for (const { request } of this.waiting) {
      if (count === limits.maxBundleRequests || bytes >= limits.maxBundleBytes) break;
      bytes += requestSize(request);
      count++;
    }
    return count;
  }

  /** Records the outcomes of this node's requests in an executed batch. Batches must be passed in order. */
  execute({ batch, bundles }: BatchExecution): void {
    for (const { node, number, ends } of bundles) {
      const tickets = node === this.node ? this.submitted.get(number) : undefined;
      if (tickets === undefined) continue;
      this.submitted.delete(number);
      const answers = this.executed.get(batch) ?? [];
      for (const [i, { ticket }] of tickets.entries()) answers.push({ ticket, end: ends[i] as RequestResult, batch });
      this.executed.set(batch, answers);
    }
  }

  /** Removes and returns the answers of all batches up to the certified `batch`. */
  certify(batch: number): Answer<Ticket>[] {
    const answers: Answer<Ticket>[] = [];
    for (const [executed, ended] of this.executed) {
      if (executed > batch) continue;
      answers.push(...ended);
      this.executed.delete(executed);
    }
    return answers;
  }
}
