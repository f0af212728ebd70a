import type { Clock } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";

/** One delivery of a message, as its handler sees it. */
export interface Job {
  readonly id: string;
  /** The number of this delivery, from 1. It includes deliveries that were returned unstarted. */
  readonly attempt: number;
  readonly group: string | undefined;
  readonly priority: number;
  readonly publishedAtMs: number;
  /** The message's JSON, exactly as it was published. */
  readonly raw: string;
  /** Aborts with `delivery_lost` before the cluster can deliver the message to another worker. */
  readonly signal: AbortSignal;
}

export type Message = Output<"queues.receiveBatch">["messages"][number];

/** A time on both clocks, because the monotonic one may stop while the machine sleeps. */
export type Instant = readonly [monotonicMs: number, wallMs: number];

export function instant(clock: Clock): Instant {
  return [clock.monotonicMs(), clock.wallMs()];
}

/** Clock rates may differ by 2 %. */
const DRIFT = 0.98;
/** Allows for two heartbeats and a late timer. A short visibility gives up a quarter instead. */
const MARGIN_MS = 200;

/** A message that a worker holds, from its arrival until the cluster confirms its ack or nack. */
export class Delivery {
  state: "waiting" | "running" | "succeeded" | "failed" = "waiting";
  extension: "none" | "pending" | "confirmed" | "refused" = "none";
  /** Why the message may have another worker. */
  loss: MufakatError | undefined;
  controller: AbortController | undefined;
  /** The parsed message, once its handler has started. */
  data: unknown;
  readonly job: Job;

  /** @param since when the request was sent that delivered the message, or last extended it */
  constructor(
    readonly message: Message,
    public since: Instant,
  ) {
    this.job = new DeliveredJob(this);
  }

  /** Up to this age, the cluster has not redelivered the message. */
  get safeMs(): number {
    const visibilityMs = this.message.visibility_ms;
    return visibilityMs * DRIFT - Math.min(MARGIN_MS, visibilityMs / 4);
  }

  ageMs(now: Instant): number {
    return Math.max(now[0] - this.since[0], now[1] - this.since[1]);
  }

  /** A delivery could have been made at any time during its poll, so it starts only after an extension if that was long. */
  canStart(now: Instant): boolean {
    return this.ageMs(now) < this.safeMs / (this.extension === "confirmed" ? 1 : 2);
  }
}

class DeliveredJob implements Job {
  readonly id: string;
  readonly attempt: number;
  readonly group: string | undefined;
  readonly priority: number;
  readonly publishedAtMs: number;
  readonly raw: string;
  /** Hidden, so that a job can be logged as JSON. */
  readonly #delivery: Delivery;

  constructor(delivery: Delivery) {
    const { message } = delivery;
    this.#delivery = delivery;
    this.id = message.id;
    this.attempt = message.attempt;
    this.group = message.group;
    this.priority = message.priority;
    this.publishedAtMs = message.published_at_ms;
    this.raw = message.data.text;
  }

  get signal(): AbortSignal {
    const delivery = this.#delivery;
    delivery.controller ??= new AbortController();
    if (delivery.loss !== undefined) delivery.controller.abort(delivery.loss);
    return delivery.controller.signal;
  }
}

export function tokensOf(deliveries: readonly Delivery[]): string[] {
  return deliveries.map(({ message }) => message.ack_token);
}
