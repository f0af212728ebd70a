import { assert } from "../kernel/assert.ts";
import { Heap, type HeapElement } from "../kernel/heap.ts";
import { limits } from "../kernel/limits.ts";
import type { CacheContext } from "./cache-context.ts";
import { DRIFT, LEASE_MS } from "./lease.ts";
import type { Copy, Line } from "./line.ts";
import type { Lines } from "./lines.ts";
import type { Poll, PollReply, Refreshed } from "./tracking-messages.ts";

/** The clients that have a copy of a line. */
export interface TrackedCopies {
  trackedClients: number[];
  /**
   * The number of unfinished recalls (invalidations sent to clients). While it is above 0, no client gets a new tracked
   * copy of the line.
   */
  awaited: number;
  /** The time by which every copy has reached the end of its own TTL, on the clock of {@link TrackingTable}. */
  lapsesAtMs: number;
  /** The scheduled recall, if a client's copy could outlast the value's TTL. */
  earlyRecall: EarlyRecall | undefined;
}

/** An invalidation of clients' copies, scheduled early enough to finish before the value expires. */
interface EarlyRecall extends HeapElement {
  readonly key: string;
  /** When the recall begins, on the node's monotonic clock. */
  readonly atMs: number;
}

interface Recall {
  readonly key: string;
  readonly atMs: number;
  readonly lapsesAtMs: number;
  /** True until the client acknowledges this invalidation, or until its lease or the copy's TTL ends. */
  isOpen: boolean;
}

/** A client's near cache. Its times are on the clock of {@link TrackingTable}. */
interface TrackedClient {
  readonly id: number;
  client: string | undefined;
  round: number;
  polledAtMs: number;
  /** The id of the poll that waits for its reply, or 0. */
  poll: number;
  leaseEndMs: number;
  barredUntilMs: number;
  acked: number;
  /** The invalidations that the client has not acknowledged, oldest first. `acked` counts the earlier ones. */
  recalls: Recall[];
  /** The recalled keys whose new values go into a later reply. */
  readonly refreshes: Set<string>;
  /** When the client last requested a refresh. */
  refreshRequestedAtMs: number;
}

/** The longest time that a poll waits for its reply. This and the next five constants are fractions of a lease. */
const POLL = 0.2;
/** A client is slow if it takes this long to acknowledge an invalidation. */
const SLOW = 0.25;
/**
 * A longer gap between two readings of the node's clock is a pause or a jump. The table's clock then advances only by
 * this much, which the drift margin covers.
 */
const MAX_STEP = 0.1;
/**
 * Invalidation of clients' copies begins this long before the value expires, so that it ends in time even after a late
 * tick.
 */
const LAST_STRETCH = 1.25;
/** Covers the time between reading a value's TTL and recording its tracked copy. */
const TTL_SLACK = 0.01;
/**
 * If a client requests refreshes at shorter intervals than this, the new values are held back for the reply that
 * carries the client's next invalidations. That saves a poll for each refresh.
 */
const FREQUENT_REFRESH = 0.02;
/**
 * Limits the work of one tick: the copies of dropped clients that it stops tracking, and the copies that it invalidates
 * ahead of their expiry (rule D10).
 */
const MAX_SWEPT = 2_000;

/**
 * The node's side of the near cache (rule C8). It tracks which clients have a copy of each line, *recalls*
 * (invalidates) those copies before the line changes, and grants the leases under which clients serve their copies.
 *
 * Each client keeps one long poll open. The reply carries the recalled keys and a lease, and the next poll acknowledges
 * the recalls. A client *rests* when it gives up its lease but keeps its copies. A client that is slow to acknowledge
 * is *barred*: for a while it gets no copies and no lease.
 *
 * A write waits until its recalls have ended. A recall ends when its client acknowledges it or has no lease. In the
 * second case the key stays on the client's list, and every reply that grants a lease carries the whole list.
 *
 * An expiry never waits for a client. A copy that is handed out shortly before the value expires (`LAST_STRETCH`) gets
 * a shorter TTL, so that it expires first even by a slow clock. Older copies are recalled when that period begins.
 *
 * A client that acknowledges a recall may request a *refresh*. The reply after the write then carries the new value as
 * a tracked copy, so that the client's next read is a hit. If the client reads earlier, it fetches the value as usual.
 */
export class TrackingTable {
  readonly counts = { hits: 0, tracked: 0, recalls: 0, slowClients: 0 };
  /**
   * Lines that no client can serve any more, because all their invalidations have finished. They stay marked as
   * tracked, and so cannot be packed or evicted, until `CacheNode` takes them from this list.
   */
  returned: Line[] = [];
  /** The number of copies that clients may hold. */
  copies = 0;
  /** Called when a client is temporarily denied copies, because it was slow to acknowledge an invalidation. */
  onSlow: ((client: string | undefined) => void) | undefined;
  private readonly trackedClients = new Map<number, TrackedClient>();
  /** The clients that have a lease or a waiting poll. */
  private readonly active = new Set<TrackedClient>();
  /** The ids of the clients whose poll must be answered in this turn. */
  private readonly due = new Set<number>();
  /** The clients that get a reply as soon as a refreshed value is ready. See `FREQUENT_REFRESH`. */
  private readonly refreshing = new Set<TrackedClient>();
  private earlyRecalls = new Heap(isEarlier);
  private isOpen = false;
  private needsSweep = false;
  /** The node's monotonic clock without its jumps and pauses, which must not end a lease or make a client slow. */
  private nowMs = 0;
  private seenAtMs: number | undefined;
  private tidyAtMs = 0;

  constructor(
    private readonly context: CacheContext,
    private readonly lines: Lines,
  ) {}

  /** Whether {@link answerDue} has something to do. */
  get hasDue(): boolean {
    return this.due.size > 0;
  }

  /** The clients that may be serving copies. */
  get clients(): number {
    return this.active.size;
  }

  private get leaseMs(): number {
    return this.context.options.leaseMs ?? LEASE_MS;
  }

  advance(monotonicMs: number): void {
    this.nowMs += Math.min(monotonicMs - (this.seenAtMs ?? monotonicMs), MAX_STEP * this.leaseMs);
    this.seenAtMs = monotonicMs;
  }

  /** While `isOpen` is false, the node hands out no tracked copies, and tells its clients to give up their leases. */
  setOpen(isOpen: boolean): void {
    if (isOpen !== this.isOpen) for (const { id } of this.active) this.due.add(id);
    this.isOpen = isOpen;
  }

  /** The TTL for a copy of a value that expires in `leftMs`. It is 0 if a tracked copy is no longer worthwhile. */
  copyTtlMs(leftMs: number): number {
    if (leftMs > LAST_STRETCH * this.leaseMs) return Math.floor(leftMs);
    return Math.max(0, Math.floor(leftMs - this.driftMs(leftMs) - TTL_SLACK * this.leaseMs));
  }

  /**
   * Records that a client gets a copy of an idle line.
   *
   * @param ttlMs the TTL that the client is told
   * @returns false if the client must not keep the copy
   */
  track(line: Line, id: number, ttlMs: number): boolean {
    const trackedClient = this.trackedClients.get(id);
    if (trackedClient === undefined || this.barredMs(trackedClient) > 0 || (line.tracked?.awaited ?? 0) > 0)
      return false;
    if (ttlMs <= 0) return false;
    if (line.tracked?.trackedClients.includes(id) !== true) {
      if (!this.hasRoomFor(line)) {
        this.recallOldest();
        return false;
      }
      if (line.tracked !== undefined) line.tracked.trackedClients.push(id);
      else this.lines.setTracked(line, { trackedClients: [id], awaited: 0, lapsesAtMs: 0, earlyRecall: undefined });
      this.copies++;
      this.counts.tracked++;
    }
    this.extend(line, ttlMs + this.driftMs(ttlMs));
    return true;
  }

  /**
   * Starts invalidating the clients' copies of a line, unless an invalidation is already in progress.
   *
   * @returns whether no client can serve the line any more. If false, the line will later appear in {@link returned}.
   */
  recall(line: Line): boolean {
    const { key, tracked } = line;
    if (tracked === undefined) return true;
    assert(
      tracked.awaited === 0 || tracked.trackedClients.length === 0,
      "a line must not be handed out during its recall",
    );
    const { lapsesAtMs, earlyRecall } = tracked;
    if (earlyRecall !== undefined) this.earlyRecalls.remove(earlyRecall);
    tracked.earlyRecall = undefined;
    for (const id of tracked.trackedClients) {
      const trackedClient = this.trackedClients.get(id);
      if (trackedClient === undefined || lapsesAtMs <= this.nowMs) continue;
      const isOpen = trackedClient.leaseEndMs > this.nowMs;
      trackedClient.recalls.push({ key, atMs: this.nowMs, lapsesAtMs, isOpen });
      this.counts.recalls++;
      if (isOpen) tracked.awaited++;
      if (trackedClient.poll !== 0) this.due.add(id);
      else if (!this.active.has(trackedClient) && trackedClient.recalls.length > limits.maxRecalls)
        this.forget(trackedClient);
    }
    this.uncountCopies(tracked.trackedClients.length);
    tracked.trackedClients = [];
    this.lines.setTracked(line, tracked.awaited === 0 ? undefined : tracked);
    return tracked.awaited === 0;
  }

  /** @returns false if there is no tracked copy, or the oldest is already being recalled */
  recallOldest(): boolean {
    const line = this.lines.oldestTracked;
    if (line === undefined || line.tracked?.awaited !== 0) return false;
    this.recall(line);
    return true;
  }

  /** Takes a poll, which gets exactly one `polled` effect. @param newId names the client if the poll's id is unknown */
  poll(id: number, poll: Poll, newId: () => number): void {
    const known = this.trackedClients.get(poll.clientId);
    const mayJoin = this.isOpen && poll.intent === "reading" && this.trackedClients.size < limits.maxBorrowers;
    const trackedClient = known ?? (mayJoin ? this.admit(newId()) : undefined);
    this.counts.hits += poll.hits;
    if (trackedClient === undefined) return this.refuse(id);
    // Ignore an outdated poll. A delayed one with the intent `resting` would otherwise end a lease that a later poll
    // has obtained.
    if (poll.round <= trackedClient.round) return this.answerEmpty(id, trackedClient);
    if (trackedClient.poll !== 0) this.answerEmpty(trackedClient.poll, trackedClient);
    trackedClient.round = poll.round;
    trackedClient.client = poll.client;
    trackedClient.polledAtMs = this.nowMs;
    trackedClient.poll = 0;
    const acked = trackedClient.recalls.splice(0, known === undefined ? 0 : poll.acked - trackedClient.acked);
    trackedClient.acked += acked.length;
    this.close(acked);
    if (poll.intent === "reading") {
      if (poll.refresh !== undefined) this.noteRefreshes(trackedClient, acked, poll.refresh);
      trackedClient.poll = id;
      this.active.add(trackedClient);
      const isNew = trackedClient.leaseEndMs <= this.nowMs && this.context.isServing;
      const hasRefresh =
        this.refreshing.has(trackedClient) &&
        [...trackedClient.refreshes].some((key) => this.isRefreshable(this.lines.get(key)));
      if (isNew || hasRefresh || trackedClient.recalls.length > 0 || this.barredMs(trackedClient) > 0)
        this.due.add(trackedClient.id);
      return;
    }
    this.endLease(trackedClient);
    this.answerEmpty(id, trackedClient);
    if (poll.intent === "leaving") this.forget(trackedClient);
  }

  /** Marks as due for a reply the polls that wait for the line's new value. */
  written(line: Line): void {
    if (this.refreshing.size === 0 || !this.isRefreshable(line)) return;
    for (const { id, poll, refreshes } of this.refreshing) if (poll !== 0 && refreshes.has(line.key)) this.due.add(id);
  }

  /** Answers the polls that are due. @param ownLeaseMs what is left of this node's lease */
  answerDue(ownLeaseMs: number): void {
    for (const id of this.due) {
      const trackedClient = this.trackedClients.get(id);
      if (trackedClient !== undefined && trackedClient.poll !== 0) this.answer(trackedClient, ownLeaseMs);
    }
    this.due.clear();
  }

  /**
   * Begins and ends the invalidations that are due, ends expired leases, temporarily denies copies to slow clients, and
   * marks as due for a reply the polls that have waited long enough.
   */
  tick(): void {
    const { nowMs, leaseMs } = this;
    this.recallEarly();
    for (const trackedClient of this.active) {
      if (trackedClient.recalls.length > 0)
        this.close(trackedClient.recalls.filter(({ lapsesAtMs }) => lapsesAtMs <= nowMs));
      const waitedMs = nowMs - this.waitsSinceMs(trackedClient);
      if (waitedMs >= SLOW * leaseMs && trackedClient.barredUntilMs <= nowMs) {
        trackedClient.barredUntilMs = nowMs + (limits.slowClientMs / LEASE_MS) * leaseMs;
        this.counts.slowClients++;
        this.onSlow?.(trackedClient.client);
      }
      if (trackedClient.poll !== 0 && nowMs - trackedClient.polledAtMs >= POLL * leaseMs)
        this.due.add(trackedClient.id);
      if (trackedClient.leaseEndMs <= nowMs) this.endLease(trackedClient);
    }
    if (nowMs < this.tidyAtMs) return;
    this.tidyAtMs = nowMs + leaseMs;
    for (const trackedClient of this.trackedClients.values()) {
      if (nowMs - trackedClient.polledAtMs > (limits.maxBorrowerRestMs / LEASE_MS) * leaseMs)
        this.forget(trackedClient);
    }
    if (this.needsSweep) this.sweep();
  }

  /** Forgets all clients when this node's membership ends. Their leases end before another node can write. */
  clear(): void {
    for (const { poll } of this.active) if (poll !== 0) this.refuse(poll);
    for (const each of [this.trackedClients, this.active, this.due, this.refreshing]) each.clear();
    this.earlyRecalls = new Heap(isEarlier);
    this.returned = [];
    this.copies = 0;
  }

  private hasRoomFor(line: Line): boolean {
    return this.copies < limits.maxLoans && (line.tracked !== undefined || this.lines.mayTrack(line));
  }

  /**
   * Records the keys whose new values a poll requests. A key is accepted only if the poll acknowledges its
   * invalidation, so that a client cannot use a poll to read other keys.
   */
  private noteRefreshes(trackedClient: TrackedClient, acked: readonly Recall[], keys: readonly string[]): void {
    const { refreshes } = trackedClient;
    const wanted = new Set(keys);
    for (const { key } of acked) if (wanted.has(key) && refreshes.size < limits.maxRecalls) refreshes.add(key);
    if (this.nowMs - trackedClient.refreshRequestedAtMs >= FREQUENT_REFRESH * this.leaseMs)
      this.refreshing.add(trackedClient);
    trackedClient.refreshRequestedAtMs = this.nowMs;
  }

  /** Whether the line's value is worth sending in a poll reply, although the client may never read it. */
  private isRefreshable(line: Line | undefined): line is Line & { readonly copy: Copy } {
    if (line?.copy === undefined || !this.lines.isAtRest(line)) return false;
    const { value, expiresAtMs } = line.copy;
    const isLasting = expiresAtMs - this.context.nowMs > LAST_STRETCH * this.leaseMs;
    // The content type must match exactly. An origin's value that stays cached beyond its TTL, to be served stale, has
    // an extra parameter in its content type and must not be refreshed.
    return isLasting && value.body.length <= limits.maxRefreshBytes && value.contentType === "application/json";
  }

  /**
   * Returns the new values that the client has requested, and tracks them. Keys with a pending write wait for a later
   * reply.
   */
  private refresh(trackedClient: TrackedClient): Refreshed<Uint8Array>[] {
    const { id, refreshes, polledAtMs } = trackedClient;
    const refreshed: Refreshed<Uint8Array>[] = [];
    let roomBytes: number = limits.maxReplyRefreshBytes;
    for (const key of refreshes) {
      const line = this.lines.get(key);
      if (line !== undefined && line.changes.length > 0) continue;
      refreshes.delete(key);
      if (!this.isRefreshable(line) || line.tracked?.trackedClients.includes(id) === true) continue;
      const { value, version, expiresAtMs } = line.copy;
      const ttlMs = Math.floor(expiresAtMs - this.context.nowMs);
      // Without room, `track` would begin a recall that this reply does not list.
      if (value.body.length > roomBytes || !this.hasRoomFor(line) || !this.track(line, id, ttlMs)) continue;
      roomBytes -= value.body.length;
      // The client counts the TTL from when it sent its poll, so add the time that the poll has waited here, allowing
      // for a slow client clock.
      const expiresInMs = ttlMs + Math.floor((this.nowMs - polledAtMs) / (1 + DRIFT));
      refreshed.push({ key, json: value.body, version, expiresInMs: Number.isFinite(ttlMs) ? expiresInMs : undefined });
    }
    if (refreshes.size === 0) this.refreshing.delete(trackedClient);
    return refreshed;
  }

  /**
   * The margin for clock drift: how much longer a client's timer of `ms` may really take. It also covers a jump of this
   * node's clock.
   */
  private driftMs(ms: number): number {
    return DRIFT * Math.max(ms, this.leaseMs);
  }

  /** Notes that a copy of the line may be served for `forMs` from now. */
  private extend(line: Line, forMs: number): void {
    const { tracked, copy } = line;
    assert(tracked !== undefined && copy !== undefined, "a tracked line must have its copies and a value");
    const { expiresAtMs } = copy;
    tracked.lapsesAtMs = Math.max(tracked.lapsesAtMs, this.nowMs + forMs);
    if (tracked.earlyRecall !== undefined || this.context.nowMs + forMs <= expiresAtMs) return;
    tracked.earlyRecall = { key: line.key, atMs: expiresAtMs - LAST_STRETCH * this.leaseMs, heapIndex: -1 };
    this.earlyRecalls.push(tracked.earlyRecall);
  }

  private recallEarly(): void {
    for (let left = MAX_SWEPT; left > 0; left--) {
      const first = this.earlyRecalls.peek();
      if (first === undefined || first.atMs > this.context.nowMs) return;
      const line = this.lines.get(first.key);
      assert(line?.tracked?.earlyRecall === first, "an early recall must end with its tracked copies");
      this.recall(line);
    }
  }

  private uncountCopies(count: number): void {
    assert(count <= this.copies, "every copy must have been counted when it was handed out");
    this.copies -= count;
  }

  private admit(id: number): TrackedClient {
    const times = { polledAtMs: 0, leaseEndMs: 0, barredUntilMs: 0, refreshRequestedAtMs: Number.NEGATIVE_INFINITY };
    const trackedClient = {
      id,
      client: undefined,
      round: 0,
      poll: 0,
      acked: 0,
      recalls: [],
      refreshes: new Set<string>(),
      ...times,
    };
    this.trackedClients.set(id, trackedClient);
    return trackedClient;
  }

  private answer(trackedClient: TrackedClient, ownLeaseMs: number): void {
    assert(this.active.has(trackedClient), "only an active client may get a lease, because ticks end no others");
    const { id, poll, polledAtMs, recalls } = trackedClient;
    const recalled = recalls.slice(0, limits.maxRecalls).map(({ key }) => key);
    const barredMs = this.barredMs(trackedClient);
    const mayGrant = barredMs === 0 && recalled.length === recalls.length && this.context.isServing;
    // An invalidation stays open for at most one lease duration, even for a client that polls without acknowledging.
    const remainingGraceMs = this.waitsSinceMs(trackedClient) + this.leaseMs - polledAtMs;
    const grantedMs = mayGrant ? Math.min(ownLeaseMs, remainingGraceMs) : 0;
    const leaseMs = Math.max(0, Math.floor(grantedMs - DRIFT * this.leaseMs));
    if (leaseMs > 0) trackedClient.leaseEndMs = Math.max(trackedClient.leaseEndMs, polledAtMs + grantedMs);
    // Without a lease to grant, a client that has none would otherwise poll in a tight loop.
    else if (barredMs === 0 && recalls.length === 0 && this.nowMs - polledAtMs < POLL * this.leaseMs) return;
    trackedClient.poll = 0;
    // Without a lease the client could not serve the new values, and an older invalidation that is missing from this
    // reply would later drop them.
    const refreshed = leaseMs > 0 && !this.context.isLeaving ? this.refresh(trackedClient) : [];
    const count = trackedClient.acked + recalled.length;
    this.reply(poll, { clientId: id, recalled, recalls: count, leaseMs, barredMs, refreshed });
  }

  private answerEmpty(poll: number, { id, acked }: TrackedClient): void {
    this.reply(poll, { clientId: id, recalled: [], recalls: acked, leaseMs: 0, barredMs: 0 });
  }

  private refuse(poll: number): void {
    this.reply(poll, { clientId: 0, recalled: [], recalls: 0, leaseMs: 0, barredMs: this.leaseMs });
  }

  private reply(id: number, reply: PollReply): void {
    assert(id !== 0, "a reply must have a poll that waits for it");
    this.context.effects.push({ type: "polled", id, reply });
  }

  private barredMs({ barredUntilMs }: TrackedClient): number {
    return Math.max(this.isOpen ? 0 : this.leaseMs, Math.ceil(barredUntilMs - this.nowMs));
  }

  /** When the client's oldest open recall began, or the present time if it has none. */
  private waitsSinceMs({ recalls }: TrackedClient): number {
    return recalls.find(({ isOpen }) => isOpen)?.atMs ?? this.nowMs;
  }

  private endLease(trackedClient: TrackedClient): void {
    trackedClient.leaseEndMs = 0;
    trackedClient.refreshes.clear();
    this.refreshing.delete(trackedClient);
    this.close(trackedClient.recalls);
    if (trackedClient.poll === 0) this.active.delete(trackedClient);
  }

  private close(recalls: readonly Recall[]): void {
    for (const recall of recalls) {
      if (!recall.isOpen) continue;
      recall.isOpen = false;
      const line = this.lines.get(recall.key);
      assert(line?.tracked !== undefined && line.tracked.awaited > 0, "a line must wait for each of its open recalls");
      if (--line.tracked.awaited === 0) this.returned.push(line);
    }
  }

  private forget({ id, leaseEndMs }: TrackedClient): void {
    assert(leaseEndMs === 0, "a client must not be forgotten while it has a lease");
    this.trackedClients.delete(id);
    this.needsSweep = true;
  }

  /** Stops tracking the copies of clients that this table has dropped, so that those lines can be evicted again. */
  private sweep(): void {
    let left = MAX_SWEPT;
    for (let line = this.lines.oldestTracked; line !== undefined && left > 0;) {
      const next: Line | undefined = line.next;
      const tracked: TrackedCopies | undefined = line.tracked;
      assert(tracked !== undefined, "every line in the list of tracked lines must have tracked copies");
      const known = tracked.trackedClients.filter((id) => this.trackedClients.has(id));
      const forgotten = tracked.trackedClients.length - known.length;
      this.uncountCopies(forgotten);
      tracked.trackedClients = known;
      // A line that already had no clients is being recalled. It stays tracked until `CacheNode` takes it from
      // `returned`.
      if (forgotten > 0 && known.length === 0 && this.recall(line)) left--;
      line = next;
    }
    this.needsSweep = left === 0;
  }
}

function isEarlier(one: EarlyRecall, other: EarlyRecall): boolean {
  return one.atMs === other.atMs ? one.key < other.key : one.atMs < other.atMs;
}
