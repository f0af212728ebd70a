import { limits } from "../api/limits.ts";
import type { Caller, CallOptions } from "../caller.ts";
import { type Clock, randomId } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import type { Input, Output } from "../operations.ts";
import { Delivery, instant, tokensOf } from "./delivery.ts";
import type { HeldDeliveries } from "./held-deliveries.ts";

interface SubscriptionOptions {
  readonly queue: string;
  /** The most deliveries that the worker may hold. */
  readonly capacity: number;
  /** In seconds. */
  readonly visibility: number | undefined;
  /** False if no request may wait for a message. The subscription then stops once a request returns none. */
  readonly waits: boolean;
  /** Called after every reply, even one without messages. */
  readonly onReply: (deliveries: readonly Delivery[]) => void;
  /** Called when a request has found no message, and begins to wait at the node. */
  readonly onWaiting: (() => void) | undefined;
  readonly onAcked: (delivery: Delivery) => void;
  readonly onError: (error: MufakatError) => void;
}

interface SubscribeRequest {
  /** The acks that the request carries. The list is emptied when the cluster confirms them. */
  acks: readonly Delivery[];
  readonly credit: number;
  /** In seconds. */
  readonly wait: number;
  /** A poll is a request without acks. Only a poll waits for messages over HTTP. */
  readonly isPoll?: boolean;
  readonly held?: readonly string[];
}

/** With the default visibility, a message that arrives within this wait can start without an extension. */
const WAIT_SECONDS = 10;
/** The most requests that wait at once, and the most polls among them. Each poll occupies a socket over HTTP. */
const MAX_WAITING = 8;
const MAX_POLLS = 2;
/** The worker's description (name, capacity) makes a log entry larger, so a busy worker sends it only this often. */
const DESCRIBE_MS = 2_000;
/** This many requests in a row may lose their replies before the application is told. */
const MAX_INTERRUPTIONS = 3;
/**
 * A stopping worker tries another node after this long. The time grows with each failure, in case the cluster is slow.
 */
export const STOP_ATTEMPT_MS = 400;
/**
 * Replaces `STOP_ATTEMPT_MS` at the end of `queue.drain`, which has time for only two attempts. The first must suffice
 * for a new TLS connection to a distant node.
 */
const DRAIN_ATTEMPT_MS = 1_200;

export function backOffMs(clock: Clock, failures: number): number {
  return Math.min(5_000, 50 * 2 ** failures) * (0.5 + clock.random() / 2);
}

/**
 * A worker's side of `queues.subscribe` (rule U4). The acks of one event loop turn, and the *credit* (how many more
 * messages the worker can take), go out in one request.
 *
 * After a failure it raises its *epoch*, and ignores the replies to all earlier requests. It then sends only a
 * *resume*, which repeats the unconfirmed acks and lists the held deliveries, until the cluster confirms one.
 */
export class Subscription {
  mustResume = false;
  /** The cluster has answered since the last failure. Until then no request waits, so that the answer comes at once. */
  isConfirmed = false;
  /** Why the subscription is not confirmed. */
  error: MufakatError | undefined;
  private readonly id = randomId();
  private epoch = 1;
  /** The unanswered requests of this epoch, that is, since the last failure or restart. */
  private readonly requests = new Set<SubscribeRequest>();
  private epochEnd = new AbortController();
  private acks: Delivery[] = [];
  private hasSent = false;
  private isDeferred = false;
  private isStopping = false;
  /**
   * Counts the events that may have made a message ready. `emptyAt` is the count when the last request that returned
   * nothing was sent, so while the two are equal, another request is pointless.
   */
  private changes = 0;
  private emptyAt = -1;
  private failures = 0;
  private interruptions = 0;
  private describedAtMs = -Infinity;
  /** The next request must describe the worker, because the cluster lists only workers it has heard from recently. */
  private mustDescribe = false;
  private stopDescribing: (() => void) | undefined;
  private stopBackOff: (() => void) | undefined;

  constructor(
    private readonly caller: Caller,
    private readonly held: HeldDeliveries,
    private readonly options: SubscriptionOptions,
  ) {}

  ack(delivery: Delivery): void {
    this.acks.push(delivery);
  }

  /** Whether a subscription that does not wait has nothing left to do. */
  get isExhausted(): boolean {
    return !this.options.waits && this.emptyAt === this.changes && this.requests.size + this.held.all.size === 0;
  }

  /** Whether acks are on their way, whose reply may bring further messages. */
  get isRefilling(): boolean {
    return this.acks.length > 0 || [...this.requests].some(({ acks }) => acks.length > 0);
  }

  /** Call after a nack, which may have made a message ready. */
  expectMore(): void {
    this.changes++;
  }

  flushSoon(): void {
    if (this.isDeferred) return;
    this.caller.clock.defer(() => {
      this.isDeferred = false;
      this.flush();
    });
    this.isDeferred = true;
  }

  /**
   * Ends the polls, and makes the cluster requeue every delivery that the worker does not hold. Acks are still sent.
   */
  stop(): void {
    this.isStopping = true;
    this.restart();
  }

  /** Ignores the replies to all earlier requests, and at once sends a request that resynchronizes with the cluster. */
  restart(): void {
    this.failures = 0;
    this.raiseEpoch();
    this.flushSoon();
  }

  close(): void {
    this.isStopping = true;
    this.raiseEpoch();
    this.mustResume = false;
    this.mustDescribe = false;
    this.stopDescribing?.();
  }

  private raiseEpoch(): void {
    this.epoch++;
    this.changes++;
    this.mustResume = this.hasSent;
    this.acks = [];
    this.requests.clear();
    this.epochEnd.abort();
    this.epochEnd = new AbortController();
    this.stopBackOff?.();
    this.stopBackOff = undefined;
  }

  private flush(): void {
    if (this.stopBackOff !== undefined || (this.mustResume && this.requests.size > 0)) return;
    const request = this.mustResume ? this.resumeRequest() : this.nextRequest();
    this.acks = [];
    if (request !== undefined) void this.send(request);
  }

  private resumeRequest(): SubscribeRequest {
    const all = [...this.held.all];
    const held = tokensOf(all.filter(({ state }) => state !== "succeeded"));
    return { acks: all.filter(({ state }) => state === "succeeded"), held, credit: 0, wait: 0 };
  }

  private nextRequest(): SubscribeRequest | undefined {
    const { acks } = this;
    // A request may ask for a new message for each ack that it carries, because the cluster applies the acks first.
    let credit = this.options.capacity - this.held.all.size + acks.length;
    let granted = 0;
    let waiting = 0;
    let polls = 0;
    for (const request of this.requests) {
      credit -= request.credit - request.acks.length;
      granted += request.credit;
      if (request.wait > 0) waiting++;
      if (request.isPoll === true) polls++;
    }
    if (this.isStopping) credit = 0;
    const { waits } = this.options;
    const wait = waits && this.isConfirmed && credit > 0 && waiting < MAX_WAITING ? WAIT_SECONDS : 0;
    if (acks.length > 0 || (!this.isConfirmed && !this.isStopping && this.requests.size === 0)) {
      return { acks, credit, wait };
    }
    if (!waits && credit > 0 && granted === 0 && this.emptyAt !== this.changes) return { acks, credit, wait };
    // A poll costs a log entry, so send one only for more credit than the pending requests already offer.
    if (wait > 0 && polls < MAX_POLLS && credit > granted) return { acks, credit, wait, isPoll: true };
    return this.mustDescribe ? { acks, credit: 0, wait: 0 } : undefined;
  }

  private async send(request: SubscribeRequest): Promise<void> {
    const { caller, epoch } = this;
    const { queue, visibility, waits, onReply } = this.options;
    const { credit, wait, held } = request;
    const input = {
      queue,
      subscription: this.id,
      epoch,
      credit,
      wait,
      visibility,
      ack_tokens: tokensOf(request.acks),
      held,
    };
    let since = instant(caller.clock);
    const options: CallOptions = {
      // A request that only takes messages is aborted when the subscription fails, restarts or stops. Otherwise it
      // could be sent after the worker has stopped.
      signal: wait > 0 || (credit > 0 && request.acks.length === 0) ? this.epochEnd.signal : this.held.signal,
      attemptMs: this.isStopping ? (waits ? STOP_ATTEMPT_MS : DRAIN_ATTEMPT_MS) * 1.25 ** this.failures : undefined,
      // A long series of retries would hide an outage from the worker's health.
      retryMs: this.isConfirmed && held === undefined ? 0 : undefined,
      onSend: () => {
        this.hasSent = true;
        since = instant(caller.clock);
      },
      onWaiting: () => {
        this.confirm(request, []);
        this.options.onWaiting?.();
      },
    };
    this.requests.add(request);
    // An ack may release the next message of a group.
    if (request.acks.length > 0) this.changes++;
    const { changes } = this;
    try {
      const { results, messages } = await this.call(input, options, since[0]);
      this.confirm(request, results);
      // Ignore a reply from before the last failure or restart. The resume request returns its messages to the queue.
      if (!this.requests.delete(request)) return onReply([]);
      this.mustResume = false;
      if (credit > 0 && messages.length === 0) this.emptyAt = Math.max(this.emptyAt, changes);
      if (held === undefined) {
        if (this.isConfirmed) this.failures = 0;
        this.isConfirmed = true;
        this.interruptions = 0;
        this.error = undefined;
      }
      onReply(messages.map((message) => new Delivery(message, since)));
    } catch (error) {
      if (epoch === this.epoch) this.backOff(error as MufakatError);
    }
  }

  /** Sends the request, with the worker's description if that is due. */
  private call(
    input: Input<"queues.subscribe">,
    options: CallOptions,
    nowMs: number,
  ): Promise<Output<"queues.subscribe">> {
    const isDue = this.mustDescribe || !this.isConfirmed || input.held !== undefined;
    const worker = isDue || nowMs - this.describedAtMs >= DESCRIBE_MS ? this.describe(nowMs) : undefined;
    return this.caller.call("queues.subscribe", { ...input, with_failures: true, worker }, options);
  }

  private describe(nowMs: number): Input<"queues.subscribe">["worker"] {
    this.describedAtMs = nowMs;
    this.mustDescribe = false;
    this.stopDescribing?.();
    const report = (): void => {
      this.mustDescribe = true;
      this.flush();
    };
    this.stopDescribing = this.caller.clock.after(limits.workerReportMs, report, true);
    return { name: this.caller.name, capacity: this.options.capacity, stopping: this.isStopping };
  }

  private confirm(request: SubscribeRequest, results: readonly string[]): void {
    request.acks.forEach((delivery, at) => {
      if (!this.held.all.delete(delivery)) return;
      // The cluster also calls an ack stale if it repeats one that succeeded. Before the delivery's deadline, a repeat
      // is the only possible cause, so the delivery counts as acked.
      const isAcked = delivery.isHandled || (results[at] ?? "acknowledged") === "acknowledged";
      if (isAcked || delivery.ageMs(instant(this.caller.clock)) < delivery.safeMs) this.options.onAcked(delivery);
      else this.held.lose(delivery, "its ack was not confirmed in time");
    });
    request.acks = [];
  }

  private backOff(error: MufakatError): void {
    const { clock } = this.caller;
    // A node's restart or an election interrupts requests, and the resume request that follows recovers without losing
    // messages.
    const isInterruption =
      error.code === "outcome_unknown" && (this.isStopping || this.interruptions++ < MAX_INTERRUPTIONS);
    const isQuiet = isInterruption || (this.isConfirmed && error.retryable && error.code !== "limit");
    this.isConfirmed = false;
    this.error = error;
    this.raiseEpoch();
    this.stopBackOff = clock.after(
      backOffMs(clock, this.isStopping && isInterruption ? this.failures / 2 : this.failures),
      () => {
        this.stopBackOff = undefined;
        this.flush();
      },
    );
    this.failures++;
    if (!isQuiet) this.options.onError(error);
  }
}
