import type { Caller } from "../caller.ts";
import { type Clock, randomId } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import { Delivery, instant, tokensOf } from "./delivery.ts";
import type { HeldDeliveries } from "./held-deliveries.ts";

interface SubscriptionOptions {
  readonly queue: string;
  /** In seconds. */
  readonly visibility: number | undefined;
  /** Called after every reply, even one without messages. */
  readonly onReply: (deliveries: readonly Delivery[]) => void;
  readonly onAcked: (delivery: Delivery) => void;
  readonly onError: (error: MufakatError) => void;
}

interface SubscribeRequest {
  /** Emptied when the cluster confirms them. */
  acks: readonly Delivery[];
  readonly credit: number;
  /** In seconds. */
  readonly wait: number;
  /** It was sent without acks, so it waits over HTTP too. */
  readonly isPoll?: boolean;
  readonly held?: readonly string[];
}

/** With the default visibility, a message that arrives within this wait can start without an extension. */
const WAIT_SECONDS = 10;
/** Requests that may wait, and the polls among them. Each poll occupies a socket over HTTP. */
const MAX_WAITING = 8;
const MAX_POLLS = 2;

export function backOffMs(clock: Clock, failures: number): number {
  return Math.min(5_000, 50 * 2 ** failures) * (0.5 + clock.random() / 2);
}

/**
 * A worker's side of `queues.subscribe` (rule U4). It sends the acks and the free slots of one turn in one request.
 *
 * After a failure it raises its epoch and ignores all earlier requests. It then sends only a resume, which repeats the
 * unconfirmed acks and lists the held deliveries, until the cluster confirms one.
 */
export class Subscription {
  mustResume = false;
  private readonly id = randomId();
  private epoch = 1;
  /** The unanswered requests of this epoch. */
  private readonly requests = new Set<SubscribeRequest>();
  private epochEnd = new AbortController();
  private acks: Delivery[] = [];
  private hasSent = false;
  private isDeferred = false;
  private failures = 0;
  private stopBackOff: (() => void) | undefined;

  /** @param capacity the most deliveries that the worker may hold */
  constructor(
    private readonly caller: Caller,
    private readonly held: HeldDeliveries,
    private capacity: number,
    private readonly options: SubscriptionOptions,
  ) {}

  ack(delivery: Delivery): void {
    this.acks.push(delivery);
  }

  flushSoon(): void {
    if (this.isDeferred) return;
    this.isDeferred = true;
    this.caller.clock.defer(() => {
      this.isDeferred = false;
      this.flush();
    });
  }

  /** Ends the polls and returns every delivery that is not held. Acks are still sent. */
  drain(): void {
    this.capacity = 0;
    this.raiseEpoch();
    this.flush();
  }

  close(): void {
    this.capacity = 0;
    this.raiseEpoch();
    this.mustResume = false;
  }

  private raiseEpoch(): void {
    this.epoch++;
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
    // A request may refill the slots of its own acks, because the cluster applies the acks first.
    let credit = this.capacity - this.held.all.size + acks.length;
    let granted = 0;
    let waiting = 0;
    let polls = 0;
    for (const request of this.requests) {
      credit -= request.credit - request.acks.length;
      granted += request.credit;
      if (request.wait > 0) waiting++;
      if (request.isPoll === true) polls++;
    }
    if (this.capacity === 0) credit = 0;
    const wait = credit > 0 && waiting < MAX_WAITING ? WAIT_SECONDS : 0;
    if (acks.length > 0) return { acks, credit, wait };
    // A poll costs a log entry, so a small credit waits for the next request.
    return wait > 0 && polls < MAX_POLLS && credit > granted ? { acks, credit, wait, isPoll: true } : undefined;
  }

  private async send(request: SubscribeRequest): Promise<void> {
    const { caller, epoch } = this;
    const { queue, visibility, onReply } = this.options;
    const { credit, wait, held } = request;
    const ack_tokens = tokensOf(request.acks);
    let since = instant(caller.clock);
    this.requests.add(request);
    try {
      const { results, messages } = await caller.call(
        "queues.subscribe",
        { queue, subscription: this.id, epoch, credit, wait, visibility, ack_tokens, held },
        {
          signal: wait > 0 ? this.epochEnd.signal : undefined,
          onSend: () => {
            this.hasSent = true;
            since = instant(caller.clock);
          },
          onWaiting: () => this.confirm(request, []),
        },
      );
      this.confirm(request, results);
      // Otherwise the worker would start a message of an earlier epoch, which the resume returns to the queue.
      if (!this.requests.delete(request)) return onReply([]);
      this.mustResume = false;
      if (held === undefined) this.failures = 0;
      onReply(messages.map((message) => new Delivery(message, since)));
    } catch (error) {
      if (epoch === this.epoch) this.backOff(error as MufakatError);
    }
  }

  private confirm(request: SubscribeRequest, results: readonly string[]): void {
    request.acks.forEach((delivery, at) => {
      if (!this.held.all.delete(delivery)) return;
      // A repeated ack is stale if its first copy succeeded. Before the deadline, nothing else can make it stale.
      const isAcked = (results[at] ?? "acknowledged") === "acknowledged";
      if (isAcked || delivery.ageMs(instant(this.caller.clock)) < delivery.safeMs) this.options.onAcked(delivery);
      else this.held.lose(delivery, "its ack was not confirmed in time");
    });
    request.acks = [];
  }

  private backOff(error: MufakatError): void {
    const { clock } = this.caller;
    this.raiseEpoch();
    this.stopBackOff = clock.after(backOffMs(clock, this.failures++), () => {
      this.stopBackOff = undefined;
      this.flush();
    });
    this.options.onError(error);
  }
}
