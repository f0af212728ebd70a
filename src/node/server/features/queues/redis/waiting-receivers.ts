import { sleep } from "../../../plumbing/base/promises.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import type { CancelSignal } from "../../../../../core/kernel/interrupt.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { Delivery, SettlementResult } from "../../../../../core/queue/types.ts";
import type { ReceiveTerms, Taken, WorkerRequest } from "./reception.ts";

interface WaitRequest {
  /** The waiter's name in Redis, which is unique among the waiters of all nodes. */
  readonly name: string;
  readonly max: number;
  readonly visibilityMs: number | undefined;
  readonly untilMs: number;
  /**
   * Set for a worker's subscribe request, and used for the calls to Redis after the first. It omits `acks`, `held` and
   * `report`, which only the first call may carry.
   */
  readonly worker: WorkerRequest | undefined;
}

/** The extra arguments that turn a waiting receive into a worker's subscribe request. */
export interface Subscribing {
  readonly worker: WorkerRequest;
  /** Called after the request's first call to Redis, with the results of its acks. */
  readonly onApplied: (ends: readonly SettlementResult[]) => void;
  readonly onWaiting: (() => void) | undefined;
}

/** A request that waits for messages of one queue. */
interface Waiting extends WaitRequest {
  readonly end: (deliveries: readonly Delivery[]) => void;
  readonly fail: (error: unknown) => void;
}

export interface ReceiverStore {
  isUsable(queue: string): boolean;
  take(queue: string, terms: ReceiveTerms): Promise<Taken>;
  /** Requeues deliveries whose receiver has left. */
  giveBack(deliveries: readonly Delivery[]): void;
  /** Unregisters a receiver that got no message. */
  leave(queue: string, name: string): void;
}

const BUSY_MS = 1_000;
/**
 * When the next message is for another node's receiver, this node checks the queue after this long, in case that node
 * is dead.
 */
const OTHERS_MS = 1_000;
/**
 * How long a request waits if it gets nothing because the next message is suspected of crashing workers (rule U5). It
 * is short, because such a request is not registered in Redis and gets no notification.
 */
const HELD_BACK_MS = 250;
/** Maximum receivers served by one call. */
const MAX_SERVED = 100;

/** Whether the worker's requests must stop waiting, so that other receivers get their turn. */
function endsWaits({ isSuperseded, isHeldBack }: Taken): boolean {
  return isSuperseded === true || isHeldBack === true;
}

/**
 * This node's waiting receivers for one queue, served in arrival order. It does not poll: Redis announces new messages,
 * and each reply says when the next delay, visibility timeout or rate limit ends.
 */
export class WaitingReceivers {
  private readonly waiting = new Set<Waiting>();
  private timer: ReturnType<typeof setTimeout> | undefined;
  private timerAtMs = Number.POSITIVE_INFINITY;
  /** Counts notifications, to detect one that arrives during a call. */
  private heard = 0;
  private isLooking = false;
  /** The receivers that the current call to Redis is serving. */
  private beingServed: readonly Waiting[] = [];
  /** Members of `beingServed` that timed out during the call. */
  private readonly late = new Set<Waiting>();
  /**
   * Requests whose first call to Redis is in flight. A worker that resumes under a new epoch removes its older requests
   * from this set.
   */
  private readonly entering = new Set<WaitRequest>();
  /** Number of open requests, including those not yet waiting. */
  private present = 0;

  constructor(
    private readonly queue: string,
    private readonly store: ReceiverStore,
  ) {}

  get isEmpty(): boolean {
    return this.present === 0;
  }

  /**
   * @param name unique among the waiters of all nodes
   * @returns an empty list on timeout
   * @throws {QueueError}
   */
  async receive(
    name: string,
    { max, waitMs, visibilityMs }: { max: number; waitMs: number; visibilityMs: number | undefined },
    signal: CancelSignal | undefined,
    subscribing?: Subscribing,
  ): Promise<readonly Delivery[]> {
    const worker = subscribing && { ...subscribing.worker, acks: [], held: undefined, report: undefined };
    const request = { name, max, visibilityMs, untilMs: performance.now() + waitMs, worker };
    this.entering.add(request);
    this.present += 1;
    try {
      const { heard } = this;
      const taken = await this.take(request, subscribing?.worker);
      const { deliveries, ends = [], isSuperseded = false } = taken;
      subscribing?.onApplied(ends);
      if (deliveries.length > 0 || isSuperseded || ends.some((end) => end !== "done")) return deliveries;
      if (taken.isHeldBack === true) {
        subscribing?.onWaiting?.();
        await sleep(Math.min(waitMs, HELD_BACK_MS));
        return [];
      }
      if (!this.entering.delete(request) || signal?.aborted === true) {
        this.store.leave(this.queue, name);
        return [];
      }
      const served = this.wait(request, heard, signal);
      subscribing?.onWaiting?.();
      return await served;
    } finally {
      this.entering.delete(request);
      this.present -= 1;
      if (this.isEmpty) this.stopTimer();
    }
  }

  /** Ends all waits with an empty result. */
  close(): void {
    for (const one of this.waiting) one.end([]);
  }

  /** Ends a subscription's waits of epochs below `epoch` with an empty result. */
  supersede(subscription: number, epoch: number): void {
    const isOlder = ({ worker }: WaitRequest): boolean => worker?.subscription === subscription && worker.epoch < epoch;
    for (const one of this.entering) if (isOlder(one)) this.entering.delete(one);
    for (const one of this.waiting) if (isOlder(one)) this.dismiss(one);
  }

  /** Schedules a fallback check when another node's receiver is next. */
  lookLater(): void {
    this.lookIn(OTHERS_MS);
  }

  /** Checks for messages now. */
  poll(): void {
    this.heard += 1;
    if (!this.isLooking) void this.distribute();
  }

  /**
   * Registers the waiting receivers again by repeating their first calls, because Redis may have lost the
   * registrations.
   */
  async reregister(): Promise<void> {
    await Promise.all([...this.waiting].map((one) => this.reenter(one)));
  }

  private async reenter(one: Waiting): Promise<void> {
    if (!this.waiting.has(one) || !this.store.isUsable(this.queue)) return;
    const taken = await this.take(one, one.worker).catch(() => undefined);
    // Retry on a timer, because no event announces that a Redis Cluster is back up or has finished moving the slot.
    if (taken === undefined) setTimeout(() => void this.reenter(one), BUSY_MS).unref();
    else if (taken.deliveries.length > 0) this.hand(one, taken.deliveries);
    else if (endsWaits(taken)) this.dismiss(one);
  }

  private async take({ name, max, visibilityMs }: WaitRequest, worker: WorkerRequest | undefined): Promise<Taken> {
    const terms = { max, visibilityMs, receivers: { type: "enter", name }, worker } as const;
    const taken = await this.store.take(this.queue, terms);
    if (taken.deliveries.length === 0) this.lookIn(taken.nextInMs);
    return taken;
  }

  private dismiss(one: Waiting): void {
    if (this.waiting.delete(one)) this.store.leave(this.queue, one.name);
    one.end([]);
  }

  private async wait(
    request: WaitRequest,
    heard: number,
    signal: CancelSignal | undefined,
  ): Promise<readonly Delivery[]> {
    const { promise, resolve, reject } = Promise.withResolvers<readonly Delivery[]>();
    const waiting = { ...request, end: resolve, fail: reject };
    const timer = setTimeout(() => this.giveUp(waiting), Math.max(0, request.untilMs - performance.now()));
    const abort = (): void => reject(new QueueError("aborted"));
    signal?.addEventListener("abort", abort, { once: true });
    this.waiting.add(waiting);
    // A notification may have arrived since the first call to Redis, and no other may follow, so check the queue now.
    if (heard !== this.heard) this.poll();
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      // Redis has already unregistered a receiver that was served.
      if (this.waiting.delete(waiting)) this.store.leave(this.queue, request.name);
    }
  }

  /**
   * Times a receiver out, but not while a call for it is in flight. Otherwise the message that Redis returns
   * would have to be requeued with an attempt used up.
   */
  private giveUp(one: Waiting): void {
    if (this.beingServed.includes(one)) this.late.add(one);
    else if (this.store.isUsable(this.queue)) one.end([]);
    else one.fail(new QueueError("store_unavailable"));
  }

  /**
   * Serves the oldest receiver, and later ones with the same visibility timeout, subscription and epoch, in one call.
   */
  private async distribute(): Promise<void> {
    this.isLooking = true;
    try {
      for (let heard = -1; heard !== this.heard && this.waiting.size > 0;) {
        ({ heard } = this);
        const { max, visibilityMs, waiters } = this.wanted();
        this.beingServed = waiters;
        const receivers = { type: "serve", waiters } as const;
        const terms = { max, visibilityMs, receivers, worker: waiters[0]?.worker };
        const taken = await this.store.take(this.queue, terms);
        this.spread(taken.deliveries, waiters);
        if (endsWaits(taken)) for (const one of waiters) this.dismiss(one);
        this.answered();
        if (taken.deliveries.length === max || endsWaits(taken)) this.heard += 1;
        else this.lookIn(taken.nextInMs);
      }
    } catch (error) {
      // Retry soon in case Redis was busy; after an outage, `reregister` runs. Any other error is a bug.
      if (error instanceof QueueError) this.lookIn(BUSY_MS);
      else for (const one of this.waiting) one.fail(error);
    } finally {
      this.answered();
      this.isLooking = false;
    }
  }

  private answered(): void {
    this.beingServed = [];
    // This has no effect on a receiver that was just served, because its promise is settled.
    for (const one of this.late) this.giveUp(one);
    this.late.clear();
  }

  private wanted(): { max: number; visibilityMs: number | undefined; waiters: Waiting[] } {
    const [first] = this.waiting;
    const waiters: Waiting[] = [];
    let max = 0;
    for (const one of this.waiting) {
      if (one.visibilityMs !== first?.visibilityMs) continue;
      if (one.worker?.subscription !== first?.worker?.subscription || one.worker?.epoch !== first?.worker?.epoch)
        continue;
      if (waiters.length === MAX_SERVED || (max > 0 && max + one.max > limits.maxReceiveMessages)) break;
      waiters.push(one);
      max += one.max;
    }
    return { max, visibilityMs: first?.visibilityMs, waiters };
  }

  private spread(deliveries: readonly Delivery[], waiters: readonly Waiting[]): void {
    let given = 0;
    for (const one of waiters) {
      if (given >= deliveries.length) return;
      this.hand(one, deliveries.slice(given, given + one.max));
      given += one.max;
    }
  }

  /** Hands deliveries to a waiting receiver, or requeues them if the receiver has just left. */
  private hand(one: Waiting, deliveries: readonly Delivery[]): void {
    if (this.waiting.delete(one)) one.end(deliveries);
    else this.store.giveBack(deliveries);
  }

  private lookIn(ms: number | undefined): void {
    if (ms === undefined) return;
    const atMs = performance.now() + ms;
    if (atMs >= this.timerAtMs) return;
    this.stopTimer();
    this.timerAtMs = atMs;
    this.timer = setTimeout(() => {
      this.timerAtMs = Number.POSITIVE_INFINITY;
      this.poll();
    }, ms + 1);
  }

  private stopTimer(): void {
    clearTimeout(this.timer);
    this.timerAtMs = Number.POSITIVE_INFINITY;
  }
}
