import type { DeliveryId } from "../../core/queue/fields.ts";
import type { Subscribe } from "../../core/queue/subscribe.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import { check } from "./violation.ts";

/**
 * Checks the epochs, waits and resumes of workers (rule U4), and their timeouts (rule U5).
 * Assumes that subscription ids differ across queues, and that every report names a capacity above 1.
 */
export class SubscriptionChecks {
  readonly counts = { kept: 0, returned: 0, late: 0, timedOutInCompany: 0, isolated: 0 };
  /** The epoch of each subscription's latest resume. */
  private readonly epochs = new Map<number, number>();
  /** The subscribe requests that have been applied and still wait for a result, by operation. */
  private readonly waiting = new Map<number, Subscribe>();
  private readonly reported = new Set<number>();

  /** Whether the worker has reported its capacity. Rule U5 covers only such workers. */
  hasReported(subscription: number | undefined): boolean {
    return subscription !== undefined && this.reported.has(subscription);
  }

  isWaiting(operation: number): boolean {
    return this.waiting.has(operation);
  }

  begins(operation: number, request: Subscribe): void {
    this.waiting.set(operation, request);
    if (this.isLate(request)) this.counts.late++;
    else if (request.held !== undefined) this.epochs.set(request.subscription, request.epoch);
    if (request.report !== undefined && !this.isLate(request)) this.reported.add(request.subscription);
  }

  /**
   * Checks what a worker's resume (a subscribe that lists the deliveries it still holds) did to one delivery of the
   * resume's queue.
   *
   * @param owner the subscribe request that got the delivery, or undefined if a receive got it
   * @returns whether the resume returned the delivery to the queue
   */
  resumes(resume: Subscribe, delivery: DeliveryId, owner: Subscribe | undefined, machine: ShardMachine): boolean {
    const { message, attempt } = delivery;
    const isOlder = !this.isLate(resume) && owner?.subscription === resume.subscription && owner.epoch < resume.epoch;
    const isLost =
      isOlder && resume.held?.some((held) => held.message === message && held.attempt === attempt) === false;
    const found = machine.queues.message(resume.queue, message);
    const isReturned = found?.state !== "in_flight" || found.attempt !== attempt;
    const rule = isLost ? "U4 a resume returns the lost deliveries" : "U4 a resume returns no other delivery";
    check(isReturned === isLost, rule, () => `message ${message} of epoch ${owner?.epoch}: ${JSON.stringify(resume)}`);
    if (isOlder) this.counts[isLost ? "returned" : "kept"]++;
    return isLost;
  }

  ends(operation: number, request: Subscribe, messages: number): void {
    this.waiting.delete(operation);
    check(messages <= request.max, "U4 credit limits deliveries", () => `${messages} for ${JSON.stringify(request)}`);
    if (messages > 0) this.checkCurrent(request);
  }

  /** Checks a worker that holds a message suspected of causing crashes. @param held how many messages it holds */
  holdsSuspect(message: number, held: number): void {
    this.counts.isolated++;
    check(held === 1, "U5 a suspect is delivered alone", () => `message ${message} is one of ${held} on its worker`);
  }

  /** @param mayBeHeldBack whether the request may be waiting because of a message that must be delivered alone */
  afterEntry(machine: ShardMachine, mayBeHeldBack: (request: Subscribe) => boolean): void {
    const queues = new Set<string>();
    for (const request of this.waiting.values()) {
      this.checkCurrent(request);
      if (!mayBeHeldBack(request)) queues.add(request.queue);
    }
    for (const queue of queues) {
      const { paused, ready } = machine.queues.view(queue);
      if (paused || ready === 0) continue;
      // A message of a group may have to wait for its predecessor.
      const free = machine.queues.messages(queue, "ready", 0, ready).find(({ groupKey }) => groupKey === undefined);
      check(
        free === undefined,
        "no worker waits while a message is ready",
        () => `message ${free?.message} of ${queue}`,
      );
    }
  }

  private checkCurrent(request: Subscribe): void {
    check(!this.isLate(request), "U4 an ended epoch neither waits nor receives", () => JSON.stringify(request));
  }

  private isLate({ subscription, epoch }: Subscribe): boolean {
    return epoch < (this.epochs.get(subscription) ?? 0);
  }
}
