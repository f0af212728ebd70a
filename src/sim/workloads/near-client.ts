import type { Copy } from "../../core/cache/line.ts";
import type { Poll, PollReply } from "../../core/cache/tracking-messages.ts";
import { Tracker, type Moment, NearCopies } from "../../core/cache/near-copies.ts";
import type { CacheHost } from "../../node/engine/cache/cache-host.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { CacheJudge } from "../checks/cache-judge.ts";
import { check } from "../checks/violation.ts";
import { SimClock } from "../fakes/sim-clock.ts";
import { SIM_LEASE_MS } from "../nodes/sim-cache.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { World } from "../world.ts";

type TrackedValue = Parameters<NearCopies["fetched"]>[1];
import { asReceived } from "./poll-replies.ts";

/** A node that tracks this client's cached copies, and tells the client when they become invalid. */
interface Source {
  readonly node: SimNode;
  readonly tracker: Tracker;
  isPolling: boolean;
}

/** The sizes that a client's near cache may have. They hold one key, two keys or all keys. */
const MAX_BYTES = [700, 1_300, 100_000];
const text = new TextDecoder();

/**
 * An application process that runs the production `NearCopies` on its own clock (rule C8). It polls as the real client
 * does, but under harsher conditions: messages overtake each other, and a failed request does not end the lease.
 */
export class NearClient {
  /** While this is set, the network drops all messages to and from this client. */
  isCutOff = false;
  private state: "reading" | "resting" | "dead" = "reading";
  private readonly clock: SimClock;
  private readonly maxBytes: number;
  private readonly copies: NearCopies;
  private readonly sources = new Map<SimNode, Source>();
  /** The work that the process will do when it resumes. Undefined unless it is paused. */
  private backlog: (() => void)[] | undefined;

  constructor(
    readonly name: string,
    private readonly world: World,
    private readonly judge: CacheJudge,
    private readonly random: Prng,
  ) {
    const rate = 1 + world.profile.clockSkew * (2 * random.next() - 1);
    this.clock = new SimClock(world.scheduler, rate, random.int(1_000_000));
    this.maxBytes = random.pick(MAX_BYTES);
    this.copies = new NearCopies(this.maxBytes);
  }

  /** Checks the copies that the client would serve now, even if it is paused, because it could resume at any time. */
  check(keys: readonly string[]): void {
    const { copies, judge, name } = this;
    check(copies.bytes <= this.maxBytes, "a near cache stays in its bounds", () => `${name} ${copies.bytes}`);
    if (copies.entries === 0) return;
    const { monotonicMs, wallMs } = this.now();
    for (const key of keys) {
      const version = copies.find(key, monotonicMs, wallMs)?.value?.version;
      if (version === undefined || version >= judge.newest(key)) continue;
      check(false, "C8 no near cache has a stale copy", () => `${name}: ${key} ${version} after ${judge.newest(key)}`);
    }
  }

  /** Reads the local copy, or fetches a tracked copy from the node. @returns whether it was a hit */
  read(key: string, node: SimNode): boolean {
    if (this.backlog !== undefined) return false;
    const now = this.now();
    const value = this.copies.find(key, now.monotonicMs, now.wallMs)?.value;
    if (value !== undefined) {
      this.judge.nearHit(key, value.version, value.text);
      return true;
    }
    this.state = "reading";
    const source = this.sources.get(node) ?? { node, tracker: new Tracker(SIM_LEASE_MS), isPolling: false };
    this.sources.set(node, source);
    if (!source.isPolling && now.monotonicMs >= source.tracker.barredUntilMs) this.poll(source, "reading");
    if (this.copies.fetchTracked(key, source.tracker, now)) this.fetchTracked(key, source);
    return false;
  }

  /** Makes the client idle: it gives up its lease with each node after the next poll, until a read misses. */
  rest(): void {
    this.state = "resting";
  }

  /** @param isSuspended also stops the monotonic clock */
  pause(isSuspended: boolean): void {
    this.backlog ??= [];
    if (isSuspended) this.clock.suspend();
  }

  /** Ends a pause, and reconnects a client that was cut off. */
  resume(): void {
    const { backlog = [] } = this;
    this.backlog = undefined;
    this.isCutOff = false;
    this.clock.wake();
    for (const work of backlog) this.later(0, work);
  }

  /** Ends the process. With `saysGoodbye`, it first tells the nodes that track its copies, as `close()` does. */
  end(saysGoodbye: boolean): void {
    this.state = "dead";
    if (saysGoodbye) for (const source of this.sources.values()) this.poll(source, "leaving");
  }

  private poll(source: Source, intent: Poll["intent"]): void {
    const { node, tracker } = source;
    const poll = this.copies.poll(tracker, intent);
    const sentAt = this.now();
    source.isPolling = true;
    const onReply = (reply: PollReply | undefined): void => {
      this.note(node, "has a reply to its poll", { poll, reply });
      source.isPolling = false;
      if (reply === undefined) return;
      this.copies.polled(tracker, poll, sentAt, asReceived(reply));
      if (intent !== "reading" || tracker.clientId === 0) return;
      this.poll(source, reply.barredMs === 0 && this.state === "reading" ? "reading" : "resting");
    };
    this.request<PollReply>(node, (cache, reply) => cache.poll(poll, reply), onReply);
  }

  private fetchTracked(key: string, { node, tracker: { clientId } }: Source): void {
    const floor = this.judge.floor(key);
    const serve = (cache: CacheHost, reply: (value: TrackedValue) => void): void => {
      const track = ({ version, value, expiresAtMs }: Copy): void => {
        const expiresInMs = cache.track(key, version, clientId, cache.leftMs(expiresAtMs));
        const tracked = { text: text.decode(value.body), version, expiresInMs };
        this.judge.hit(floor, version, tracked.text);
        reply(expiresInMs === undefined ? undefined : tracked);
      };
      const copy = cache.peek(key)?.copy;
      if (copy !== undefined) return track(copy);
      cache.read(key, (end) => (end.type === "hit" ? node.later(0, () => track(end.copy)) : reply(undefined)));
    };
    this.request(node, serve, (value) => {
      this.note(node, `has a reply to its request for ${key}`, value);
      this.copies.fetched(key, value);
    });
  }

  /** Calls `onReply` once, with undefined after a timeout. The request can still reach the node after that. */
  private request<Reply>(
    node: SimNode,
    serve: (cache: CacheHost, reply: (reply: Reply) => void) => void,
    onReply: (reply: Reply | undefined) => void,
  ): void {
    let isOver = false;
    const end = (reply?: Reply): void => {
      if (isOver) return;
      isOver = true;
      onReply(reply);
    };
    this.later(SIM_LEASE_MS, end);
    if (this.isLost()) return;
    node.later(this.delayMs(), () => {
      const cache = node.process?.cache;
      if (cache === undefined) return;
      serve(cache, (reply) => {
        if (!this.isLost()) this.later(this.delayMs(), () => end(reply));
      });
    });
  }

  private isLost(): boolean {
    const { network, profile } = this.world;
    return this.isCutOff || (network.isBad && this.random.chance(profile.loss / 5));
  }

  private delayMs(): number {
    const { random, world } = this;
    const { latencyMs, slowFrames, stragglers } = world.profile;
    const delayMs = latencyMs.min + (latencyMs.max - latencyMs.min) * random.next();
    if (!world.network.isBad) return delayMs;
    if (random.chance(stragglers)) return 2 * SIM_LEASE_MS * random.next();
    return random.chance(slowFrames) ? 10 * delayMs : delayMs;
  }

  private later(delayMs: number, work: () => void): void {
    this.world.scheduler.after(delayMs, 0, () => {
      if (this.backlog !== undefined) this.backlog.push(work);
      else if (this.state !== "dead") work();
    });
  }

  private now(): Moment {
    return { monotonicMs: this.clock.monotonicMs(), wallMs: this.clock.wallMs() };
  }

  private note({ id }: SimNode, what: string, detail: unknown): void {
    this.world.trace.add(id, `→ ${this.name}, which ${what}`, detail);
  }
}
