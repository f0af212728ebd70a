import type { Poll, PollReply } from "../../../src/core/cache/tracking-messages.ts";
import { Tracker, NearCopies } from "../../../src/core/cache/near-copies.ts";
import { asReceived } from "../../../src/sim/workloads/poll-replies.ts";
import type { CacheHosts } from "./cache-hosts.ts";

/** A near cache on one of the hosts. Unless it is paused, it answers each reply with the next poll. */
export class NearClient {
  readonly copies: NearCopies;
  readonly tracker = new Tracker();
  readonly replies: PollReply[] = [];
  private held: (() => void) | undefined;
  private isPaused = false;

  constructor(
    private readonly cluster: CacheHosts,
    private readonly at = 0,
    maxBytes = 100_000,
  ) {
    this.copies = new NearCopies(maxBytes);
    this.poll("reading");
    cluster.settle();
  }

  get now() {
    return { monotonicMs: this.cluster.nowMs, wallMs: this.cluster.nowMs + this.cluster.sleptMs };
  }

  /** The copy that a read would get now. */
  served(key: string): string | undefined {
    return this.copies.find(key, this.now.monotonicMs, this.now.wallMs)?.value?.text;
  }

  /** @param meanwhile runs after the node has tracked the copy, and before its reply. @returns whether it tracks it */
  async fetchTracked(key: string, meanwhile?: () => Promise<unknown>): Promise<boolean> {
    if (!this.copies.fetchTracked(key, this.tracker, this.now)) return false;
    const hit = await this.cluster.answer(this.cluster.caches[this.at]!.read(key));
    if (typeof hit === "string") throw new Error(hit);
    const { version } = hit;
    const expiresInMs = this.cluster.hosts[this.at]!.track(key, version, this.tracker.clientId, hit.expiresInMs);
    const value = { text: new TextDecoder().decode(hit.value.body), version, expiresInMs };
    const isTracked = expiresInMs !== undefined;
    await meanwhile?.();
    this.copies.fetched(key, isTracked ? value : undefined);
    return isTracked;
  }

  poll(intent: Poll["intent"]): void {
    const poll = this.copies.poll(this.tracker, intent);
    const sentAt = this.now;
    this.cluster.hosts[this.at]!.poll(poll, (reply) => {
      const take = (): void => {
        if (poll.round !== this.tracker.round) return;
        this.replies.push(reply);
        this.copies.polled(this.tracker, poll, sentAt, asReceived(reply));
        if (intent === "reading") this.poll(reply.barredMs > 0 ? "resting" : "reading");
      };
      if (this.isPaused) this.held = take;
      else this.cluster.deliveries.push(take);
    });
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    this.held?.();
    this.cluster.settle();
  }
}
