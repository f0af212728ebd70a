import { ChurnSet } from "../../../core/kernel/churn.ts";
import type { Caller } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import { type Delivery, instant, type Job, tokensOf } from "./delivery.ts";

/** Timers stop while the machine sleeps, so the wall clock is checked at least this often. */
const MAX_CHECK_MS = 1_000;
const MIN_ATTEMPT_MS = 250;
const RETRY_MS = 250;

/**
 * The deliveries that one worker holds. A single timer extends their visibility in batches, and aborts those whose
 * deadline passes. Extensions continue after the deadline: the cluster's clock for leases stops during an outage, so
 * the cluster may not have redelivered the message.
 */
export class HeldDeliveries {
  readonly all = new ChurnSet<Delivery>();
  private clusterEnd = new AbortController();
  private checkAtMs = Infinity;
  private retryAtMs = -Infinity;
  private stopTimer: (() => void) | undefined;

  constructor(
    private readonly caller: Caller,
    private readonly queue: string,
    private readonly report: (error: unknown, job?: Job) => void,
    private readonly onChange: () => void,
  ) {}

  /** Aborts when the cluster of these deliveries is replaced. Every request with their ack tokens uses this signal. */
  get signal(): AbortSignal {
    return this.clusterEnd.signal;
  }

  /** @param deliveries come from one reply, so they have the same age and visibility */
  add(deliveries: readonly Delivery[]): void {
    const [first] = deliveries;
    for (const delivery of deliveries) this.all.add(delivery);
    if (first !== undefined) this.checkIn(first.safeMs / 3 - first.ageMs(instant(this.caller.clock)));
  }

  lose(delivery: Delivery, why: string): void {
    if (delivery.loss !== undefined) return;
    if (delivery.isHandled) {
      const message = `The delivery of message ${delivery.job.id} of queue ${this.queue} has ended after its commit: ${why}.`;
      return delivery.abort(new MufakatError("aborted", message));
    }
    const message = `Message ${delivery.job.id} of queue ${this.queue} may be delivered again: ${why}.`;
    delivery.abort(new MufakatError("delivery_lost", message));
    this.report(delivery.loss, delivery.job);
  }

  /** Leaves the remaining deliveries to time out. Their handlers may still run, so they are not returned. */
  abandon(why: string): void {
    for (const delivery of this.all) this.lose(delivery, why);
    this.all.clear();
    this.stopTimer?.();
    this.checkAtMs = Infinity;
  }

  /**
   * Drops all deliveries, and aborts their requests. A restored cluster may accept the same ack tokens, if the
   * deliveries are older than its backup.
   */
  clusterReplaced(): void {
    this.clusterEnd.abort();
    this.clusterEnd = new AbortController();
    this.abandon("the cluster was replaced");
  }

  private checkIn(givenMs: number): void {
    const { clock } = this.caller;
    const delayMs = Math.max(1, Math.min(givenMs, MAX_CHECK_MS));
    const atMs = clock.monotonicMs() + delayMs;
    if (atMs >= this.checkAtMs || this.all.size === 0) return;
    this.stopTimer?.();
    this.checkAtMs = atMs;
    this.stopTimer = clock.after(delayMs, () => this.check());
  }

  private check(): void {
    const now = instant(this.caller.clock);
    const due: Delivery[] = [];
    let nextMs = Infinity;
    this.checkAtMs = Infinity;
    if (this.all.size > 0) this.caller.verifyCluster(() => this.abandon("the token is refused"));
    for (const delivery of this.all) {
      const { safeMs, extension } = delivery;
      const ageMs = delivery.ageMs(now);
      if (ageMs < safeMs) nextMs = Math.min(nextMs, safeMs - ageMs);
      else if (delivery.state === "running") this.lose(delivery, "it could not be extended in time");
      if (extension === "pending" || extension === "refused") continue;
      // An extension is due after a third of `safeMs`. Deliveries that are nearly due join the request.
      const isDue = ageMs >= safeMs / 4 && now[0] >= this.retryAtMs;
      if (isDue && safeMs === (due[0] ?? delivery).safeMs) due.push(delivery);
      else nextMs = Math.min(nextMs, Math.max(safeMs / 3 - ageMs, this.retryAtMs - now[0]));
    }
    if (due[0] !== undefined) void this.extend(due, due[0].message.visibility_ms);
    this.checkIn(nextMs);
  }

  private async extend(deliveries: readonly Delivery[], visibilityMs: number): Promise<void> {
    const { caller, queue, signal } = this;
    // A retry may return the first attempt's result (rule Q1), so the extension counts from before the first attempt.
    const since = instant(caller.clock);
    let results: readonly string[] = [];
    for (const delivery of deliveries) delivery.extension = "pending";
    try {
      const input = { ack_tokens: tokensOf(deliveries), visibility: visibilityMs / 1000 };
      const reply = await caller.call("queues.extend", input, {
        queue,
        signal,
        // This lets two attempts fit before the deadline. With shorter attempts, a slow cluster would confirm none.
        attemptMs: Math.max(MIN_ATTEMPT_MS, visibilityMs / 4),
      });
      if ("results" in reply) results = reply.results;
    } catch (error) {
      this.retryAtMs = caller.clock.monotonicMs() + RETRY_MS;
      if (this.all.size > 0 && !signal.aborted) this.report(error);
    }
    deliveries.forEach((delivery, at) => {
      const result = results[at];
      delivery.extension = result === undefined ? "none" : result === "extended" ? "confirmed" : "refused";
      if (result === "extended") delivery.since = since;
      if (delivery.extension !== "refused") return;
      // The ack or nack of a finished delivery may have overtaken the extension.
      const isLost = delivery.state === "waiting" ? this.all.delete(delivery) : delivery.state === "running";
      if (isLost) this.lose(delivery, "its visibility timed out");
    });
    this.checkIn(0);
    this.onChange();
  }
}
