import { RateCounts, type RateDecision } from "../../../core/cache/rate-counts.ts";
import { ChurnMap } from "../../../core/kernel/churn.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { LoopComponent } from "../loop-component.ts";
import type { Clock, Random } from "../ports.ts";
import type { CacheHost, CacheEngineDependencies } from "./cache-host.ts";
import type { RateMessage, RateRequest } from "./rate-messages.ts";

/**
 * After `unreachable`, nothing was counted. After `unknown`, the node that keeps the key's counter may have counted the
 * cost.
 */
export type RateResult = RateDecision | "unreachable" | "unknown";

interface Forwarded {
  readonly home: ReplicaId;
  readonly sentAtMs: number;
  readonly done: (result: RateResult) => void;
}

const SWEPT_PER_TICK = 1_000;

/**
 * Decides each rate-limit request on the node that is its key's home in the cache (rule C9). Any other node forwards
 * the request once and never retries it, because a retry could be counted twice.
 */
export class RateHost implements LoopComponent<RateMessage["type"]> {
  readonly messageTypes = ["rateRequest", "rateReply"] as const;
  readonly counts = new RateCounts(nodeLimits.maxRateLimitBytes);
  /** The requests that were forwarded to another node and await its reply, oldest first. */
  private readonly forwarded = new ChurnMap<number, Forwarded>();
  private lastId: number;

  constructor(
    private readonly cache: Pick<CacheHost, "homeOf" | "hasLease" | "hasTakenOver" | "epoch" | "isHomeSince">,
    private readonly deps: CacheEngineDependencies,
    private readonly clock: Clock,
    random: Pick<Random, "identity">,
  ) {
    // A late reply to an earlier process of this node must match no request.
    this.lastId = Math.floor(random.identity() / 2);
  }

  /** Answers synchronously if this node is the key's home, which keeps its counter. */
  request(request: RateRequest): RateResult | Promise<RateResult> {
    const { deps } = this;
    const home = this.cache.homeOf(request.key);
    if (home === deps.self) return this.decide(request) ?? "unreachable";
    if (home === undefined || !deps.isConnected(home)) return "unreachable";
    const id = ++this.lastId;
    deps.send(home, { type: "rateRequest", id, request });
    deps.wakeComponents();
    return new Promise((done) => this.forwarded.set(id, { home, sentAtMs: this.clock.monotonicMs(), done }));
  }

  receive(peer: ReplicaId, message: RateMessage): void {
    const { id } = message;
    if (message.type === "rateRequest") {
      const isHome = this.cache.homeOf(message.request.key) === this.deps.self;
      this.deps.send(peer, { type: "rateReply", id, decision: isHome ? this.decide(message.request) : undefined });
    } else if (this.forwarded.get(id)?.home === peer) this.end(id, message.decision ?? "unreachable");
  }

  disconnected(peer: ReplicaId): void {
    for (const [id, { home }] of this.forwarded.entries()) if (home === peer) this.end(id, "unknown");
  }

  tick(): void {
    if (this.counts.size === 0 && this.forwarded.size === 0) return;
    const nowMs = this.clock.monotonicMs();
    this.counts.sweep(nowMs, SWEPT_PER_TICK);
    for (const [id, { sentAtMs }] of this.forwarded.entries()) {
      if (nowMs - sentAtMs < nodeLimits.maxRateLimitWaitMs) return;
      this.end(id, "unknown");
    }
  }

  /**
   * Returns undefined if this node has no lease, or if the key's previous home has not learned that the key has moved
   * here. In both cases two nodes could decide for one key at once: each would allow the whole limit, and miss the
   * other's resets.
   */
  private decide(request: RateRequest): RateDecision | undefined {
    const { cache } = this;
    if (!cache.hasLease || !cache.hasTakenOver(request.key)) return undefined;
    if (request.cost === undefined) this.counts.reset(request);
    return this.counts.take(request, request.cost ?? 0, this.clock.monotonicMs(), cache);
  }

  private end(id: number, result: RateResult): void {
    this.forwarded.get(id)?.done(result);
    this.forwarded.delete(id);
  }
}
