import type { Clock } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import type { TransactionalAck } from "./transactional-ack.ts";

/** One delivery of a message, as its handler sees it. */
export interface Job {
  readonly id: string;
  /** The number of this delivery, from 1. It includes deliveries that were returned unstarted. */
  readonly attempt: number;
  /** The earlier deliveries that failed, and so count towards `maxDeliveries`. */
  readonly failures: number;
  /** If this delivery fails, the message becomes a dead letter. */
  readonly isLastAttempt: boolean;
  readonly group: string | undefined;
  /** The topic, if a subscription has made this message of an event. */
  readonly topic: string | undefined;
  /** The key of that event. */
  readonly key: string | undefined;
  readonly priority: number;
  readonly publishedAtMs: number;
  /** The message's JSON, exactly as it was published. */
  readonly raw: string;
  /** Identifies this delivery, for a store's transaction in another process. `ack` also takes the delivery itself. */
  readonly ackToken: string;
  /** Aborts with `delivery_lost` or `job_timeout` before the cluster can deliver the message to another worker. */
  readonly signal: AbortSignal;
  /**
   * Aborts whenever `signal` does, and also as soon as the worker is told to stop. If the handler then throws an abort
   * error, its message returns to the queue at once and no failure is counted.
   */
  readonly stopSignal: AbortSignal;
}

export type Message = Output<"queues.subscribe">["messages"][number];

/** A time on both clocks, because the monotonic one may stop while the machine sleeps. */
export type Instant = readonly [monotonicMs: number, wallMs: number];

export function instant(clock: Clock): Instant {
  return [clock.monotonicMs(), clock.wallMs()];
}

/** A handler's failure. The wrapper object distinguishes a thrown `undefined` from a success. */
export type Thrown = { readonly error: unknown };

/** Clock rates may differ by 2 %. */
const DRIFT = 0.98;
/** A safety margin for two heartbeats and a late timer. It takes at most a quarter off the visibility timeout. */
const MARGIN_MS = 200;

/** A message that a worker holds, from its arrival until the cluster confirms its ack or nack. */
export class Delivery implements TransactionalAck {
  state: "waiting" | "running" | "succeeded" | "failed" = "waiting";
  extension: "none" | "pending" | "confirmed" | "refused" = "none";
  /** Set once the message may have been delivered to another worker. It says why. */
  loss: MufakatError | undefined;
  /** Why the handler should end early: the worker is stopping, or the message is lost. */
  private stopReason: MufakatError | undefined;
  /**
   * The controllers are created on first use. Each delivery has its own, because Node would warn about the eleventh
   * listener on a signal that the whole worker shared.
   */
  private controller: AbortController | undefined;
  private stopController: AbortController | undefined;
  /** Sends the nack again. A stopping worker calls it if the first nack is still unanswered. */
  nackAgain: (() => void) | undefined;
  /** The parsed message, once its handler has started. */
  data: unknown;
  /** Set if the message fails on its own, independently of the rest of its batch. */
  failure: Thrown | undefined;
  isHandled = false;
  commit: TransactionalAck["commit"];
  staleCommit: TransactionalAck["staleCommit"];
  transactions: TransactionalAck["transactions"];
  /** When its batch starts even if it is not full, on the monotonic clock. */
  batchDueMs = 0;
  readonly job: Job;

  /** @param since the send time of the request that delivered the message, or that last extended it */
  constructor(
    readonly message: Message,
    public since: Instant,
  ) {
    this.job = new DeliveredJob(this);
  }

  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.loss !== undefined) this.controller.abort(this.loss);
    return this.controller.signal;
  }

  get stopSignal(): AbortSignal {
    this.stopController ??= new AbortController();
    if (this.stopReason !== undefined) this.stopController.abort(this.stopReason);
    return this.stopController.signal;
  }

  /** Aborts both signals. */
  abort(loss: MufakatError): void {
    this.loss ??= loss;
    this.controller?.abort(loss);
    this.requestStop(loss);
  }

  requestStop(reason: MufakatError): void {
    this.stopReason ??= reason;
    this.stopController?.abort(reason);
  }

  /** Until the delivery is this old, the cluster cannot have redelivered the message. */
  get safeMs(): number {
    const visibilityMs = this.message.visibility_ms;
    return visibilityMs * DRIFT - Math.min(MARGIN_MS, visibilityMs / 4);
  }

  ageMs(now: Instant): number {
    return Math.max(now[0] - this.since[0], now[1] - this.since[1]);
  }

  /**
   * Whether enough visibility is left to start the handler. The age counts from when the poll was sent, because the
   * delivery could have been made at any time since. So after a long poll, the visibility must be extended first.
   */
  canStart(now: Instant): boolean {
    return this.ageMs(now) < this.safeMs / (this.extension === "confirmed" ? 1 : 2);
  }
}

export class DeliveredJob implements Job {
  readonly id: string;
  readonly attempt: number;
  readonly failures: number;
  readonly isLastAttempt: boolean;
  readonly group: string | undefined;
  readonly topic: string | undefined;
  readonly key: string | undefined;
  readonly priority: number;
  readonly publishedAtMs: number;
  readonly raw: string;
  /** A `#private` field, so that a job can be logged as JSON. */
  readonly #delivery: Delivery;

  constructor(delivery: Delivery) {
    const { message } = delivery;
    this.#delivery = delivery;
    this.id = message.id;
    this.attempt = message.attempt;
    this.failures = message.failures ?? 0;
    this.isLastAttempt = message.last_attempt === true;
    this.group = message.group;
    this.topic = message.topic;
    this.key = message.key;
    this.priority = message.priority;
    this.publishedAtMs = message.published_at_ms;
    this.raw = message.data.text;
  }

  /** @returns undefined unless a worker of this copy of the library has made the job */
  static deliveryOf(job: unknown): Delivery | undefined {
    return typeof job === "object" && job !== null && #delivery in job ? job.#delivery : undefined;
  }

  get ackToken(): string {
    return this.#delivery.message.ack_token;
  }

  get signal(): AbortSignal {
    return this.#delivery.signal;
  }

  get stopSignal(): AbortSignal {
    return this.#delivery.stopSignal;
  }
}

export function tokensOf(deliveries: readonly Delivery[]): string[] {
  return deliveries.map(({ message }) => message.ack_token);
}
