import { assert } from "../kernel/assert.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";
import { Lease, LEASE_MS } from "./lease.ts";
import type { Poll, PollReply } from "./tracking-messages.ts";

/** A reading of both of the client's clocks. */
export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** What a near cache knows about one node. */
export class Tracker {
  /** The id that the node has given to this client, or 0. */
  clientId = 0;
  readonly lease: Lease;
  round = 0;
  acked = 0;
  /** The hits since the last poll. The caller, not `find`, counts the hits, because one read may call `find` twice. */
  hits = 0;
  /** The keys whose new values the next poll asks for. */
  refresh: string[] = [];
  /** The client does not request tracked copies from this node before this time, on the monotonic clock. */
  barredUntilMs = Number.NEGATIVE_INFINITY;

  constructor(leaseMs = LEASE_MS) {
    this.lease = new Lease(leaseMs);
  }
}

/** The value of a tracked copy, as the node has sent it. */
export interface TrackedValue {
  readonly text: string;
  readonly version: string;
  readonly expiresInMs: number | undefined;
}

/** The parsed value of a copy in the near cache. All readers of the copy get the same object. */
export interface SharedValue {
  /**
   * The length of the JSON text that was parsed. It distinguishes a namespace's value from the whole entry around it,
   * which a plain read parses.
   */
  readonly length: number;
  readonly value: unknown;
  readonly bytes: number;
}

/**
 * A key's tracked copy. After the node invalidates (recalls) the copy, this record stays without a value, to remember
 * whether the copy was useful.
 */
export interface NearCopy extends Linked<NearCopy> {
  readonly key: string;
  /** Undefined if there is no copy. */
  value: TrackedValue | undefined;
  shared: SharedValue | undefined;
  readonly tracker: Tracker;
  /** When the tracked copy was requested. The TTL counts from here. */
  readonly requestedAt: Moment;
  bytes: number;
  /** The copy has had a hit. */
  hasServed: boolean;
  /** The node sent this copy in a poll reply, to replace an invalidated one. No read fetched it. */
  readonly isRefreshed: boolean;
  /** Reference bit: the copy had a hit since eviction last considered it. */
  isUsed: boolean;
  /** How many copies in a row of this key were invalidated before they had a hit. */
  wasted: number;
  /** How many more reads of this key do not request a tracked copy, as a back-off after `wasted` copies. */
  skips: number;
}

/** A request for a tracked copy that is under way. */
interface TrackedFetch {
  readonly tracker: Tracker;
  readonly clientId: number;
  readonly requestedAt: Moment;
  /**
   * The key was invalidated during the request. The invalidation may have overtaken the reply, so the value must not be
   * kept.
   */
  isRecalled: boolean;
}

/** The approximate memory of a copy without its strings, which take up to two bytes per character. */
const COPY_BYTES = 480;
/**
 * After n copies of a key in a row are invalidated without a hit, the next 2ⁿ − 2 reads of the key bypass the near
 * cache. This constant caps n.
 */
const MAX_WASTED = 8;
/**
 * A refresh is a key's new value, sent in a poll reply after an invalidation (a recall). `refreshWaste` rises by two
 * for each refresh that is never read, because a refresh costs two polls, and falls by one for each that is read. At or
 * above this score, only one recall in `REFRESH_PROBE` requests a refresh, until the refreshes are read again and the
 * score falls.
 */
const MAX_REFRESH_WASTE = 16;
const REFRESH_PROBE = 32;

/**
 * The client's side of the near cache (rule C8): the copies that nodes track for this client, and the leases under
 * which it serves them. The class is pure. Its host sends the polls and the requests for tracked copies, and feeds it
 * the replies and the time.
 */
export class NearCopies {
  readonly counts = { invalidations: 0, evictions: 0 };
  entries = 0;
  /** The estimated memory of all copies and records. It never exceeds `maxBytes`. */
  bytes = 0;
  private readonly byKey = new Map<string, NearCopy>();
  /** The copies and records in the order of eviction. */
  private readonly used = new LinkedList<NearCopy>();
  private readonly trackedFetches = new Map<string, TrackedFetch>();
  private refreshWaste = 0;
  private skippedRefreshes = 0;

  constructor(private readonly maxBytes: number) {}

  /** Returns the copy if it may be served. Both clocks must have been read after the read began (rule C3). */
  find(key: string, monotonicMs: number, wallMs: number): NearCopy | undefined {
    const copy = this.byKey.get(key);
    return copy !== undefined && this.serves(copy, monotonicMs, wallMs) ? copy : undefined;
  }

  /** Like {@link find}, for a copy that `find` has returned before. A copy never gets another value. */
  serves(copy: NearCopy, monotonicMs: number, wallMs: number): boolean {
    if (copy.value === undefined || !copy.tracker.lease.isAlive(monotonicMs, wallMs)) return false;
    if (copy.value.expiresInMs !== undefined && leftMs(copy, monotonicMs, wallMs) <= 0) return false;
    return (copy.isUsed = copy.hasServed = true);
  }

  /**
   * Begins a request for a tracked copy after a miss. @returns false if the caller must use an ordinary read instead
   */
  fetchTracked(key: string, tracker: Tracker, requestedAt: Moment): boolean {
    const { clientId } = tracker;
    if (clientId === 0 || requestedAt.monotonicMs < tracker.barredUntilMs || this.trackedFetches.has(key)) return false;
    const known = this.byKey.get(key);
    if (known !== undefined && known.skips > 0) {
      known.skips--;
      return false;
    }
    this.trackedFetches.set(key, { tracker, clientId, requestedAt, isRecalled: false });
    return true;
  }

  /** Ends the key's {@link fetchTracked}. @param value undefined unless the node tracks the copy */
  fetched(key: string, value: TrackedValue | undefined): void {
    const trackedFetch = this.trackedFetches.get(key);
    assert(trackedFetch !== undefined, "a tracked fetch must end exactly once");
    const { tracker, clientId, requestedAt, isRecalled } = trackedFetch;
    this.trackedFetches.delete(key);
    if (value !== undefined && !isRecalled && clientId === tracker.clientId)
      this.keep(key, value, tracker, requestedAt, false);
  }

  private keep(key: string, value: TrackedValue, tracker: Tracker, requestedAt: Moment, isRefreshed: boolean): void {
    const bytes = COPY_BYTES + 2 * (key.length + value.text.length + value.version.length);
    const known = this.byKey.get(key);
    if (bytes > this.maxBytes) return known && this.remove(known);
    // The key stays in the map. Deleting the key would leave a tombstone in its hash bucket, which every later hit must
    // pass.
    if (known !== undefined) this.unlist(known);
    while (this.bytes + bytes > this.maxBytes) this.evict();
    const copy: NearCopy = {
      key,
      value,
      shared: undefined,
      tracker,
      requestedAt,
      bytes,
      hasServed: false,
      isRefreshed,
      isUsed: false,
      wasted: known?.wasted ?? 0,
      skips: 0,
      previous: undefined,
      next: undefined,
    };
    this.byKey.set(key, copy);
    this.used.push(copy);
    this.entries++;
    this.bytes += bytes;
    assert(this.entries <= this.byKey.size, "a key must have at most one copy");
  }

  /** Keeps a parsed value for as long as its copy, unless the two together exceed `maxBytes`. */
  share(copy: NearCopy, shared: SharedValue): void {
    const added = shared.bytes - (copy.shared?.bytes ?? 0);
    if (copy.value === undefined || copy.bytes + added > this.maxBytes) return;
    this.used.remove(copy);
    while (this.bytes + added > this.maxBytes) this.evict();
    this.used.push(copy);
    copy.shared = shared;
    copy.bytes += added;
    this.bytes += added;
  }

  /** Builds the next poll for the tracker's node. Replies to earlier polls are ignored from then on. */
  poll(tracker: Tracker, intent: Poll["intent"]): Poll {
    // The node takes any intent except `reading` as a promise that this client serves none of its copies.
    if (intent !== "reading") tracker.lease.end();
    const { clientId, acked, hits } = tracker;
    const refresh = tracker.refresh.length > 0 ? tracker.refresh.splice(0) : undefined;
    tracker.hits = 0;
    return { clientId, round: ++tracker.round, acked, intent, hits, refresh };
  }

  polled(tracker: Tracker, poll: Poll, sentAt: Moment, reply: PollReply<string>): void {
    if (poll.round !== tracker.round) return;
    if (reply.clientId !== tracker.clientId) {
      tracker.lease.end();
      tracker.clientId = reply.clientId;
      for (const copy of this.byKey.values()) if (copy.tracker === tracker) this.remove(copy);
    }
    for (const key of reply.recalled) {
      // Only a copy that had a hit is refreshed, so that writes to a key that is no longer read soon cost nothing.
      if (this.drop(key) && reply.refreshed !== undefined && this.mayRefresh()) tracker.refresh.push(key);
    }
    for (const { key, json: text, version, expiresInMs } of reply.refreshed ?? []) {
      this.keep(key, { text, version, expiresInMs }, tracker, sentAt, true);
    }
    tracker.acked = reply.recalls;
    if (reply.barredMs > 0) tracker.barredUntilMs = sentAt.monotonicMs + reply.barredMs;
    if (reply.leaseMs > 0) tracker.lease.renewed(sentAt.monotonicMs, sentAt.wallMs, reply.leaseMs);
  }

  /**
   * Drops a copy that the node has invalidated. If a key's copies get no hits, the client requests them less often.
   *
   * @returns whether the copy had a hit
   */
  private drop(key: string): boolean {
    const trackedFetch = this.trackedFetches.get(key);
    if (trackedFetch !== undefined) trackedFetch.isRecalled = true;
    const copy = this.byKey.get(key);
    if (copy?.value === undefined) return false;
    const freed = 2 * copy.value.text.length + (copy.shared?.bytes ?? 0);
    copy.value = copy.shared = undefined;
    copy.bytes -= freed;
    copy.wasted = copy.hasServed ? 0 : Math.min(MAX_WASTED, copy.wasted + 1);
    copy.skips = 2 ** copy.wasted - 2;
    this.bytes -= freed;
    this.uncountCopy();
    this.counts.invalidations++;
    if (copy.isRefreshed) {
      const waste = this.refreshWaste + (copy.hasServed ? -1 : 2);
      this.refreshWaste = Math.max(0, Math.min(waste, MAX_REFRESH_WASTE + 2));
    }
    return copy.hasServed;
  }

  /**
   * Whether to request an invalidated key's new value in the next poll (a refresh). Refreshes are wasted if a key's
   * next reader is mostly another process, as with sessions behind a load balancer.
   */
  private mayRefresh(): boolean {
    return this.refreshWaste < MAX_REFRESH_WASTE || ++this.skippedRefreshes % REFRESH_PROBE === 0;
  }

  /** Evicts one record or gives it a second chance. The node is not told, so it may send one needless invalidation. */
  private evict(): void {
    const copy = this.used.first;
    assert(copy !== undefined, "an empty near cache must count no bytes");
    if (copy.isUsed) {
      copy.isUsed = false;
      this.used.remove(copy);
      this.used.push(copy);
      return;
    }
    if (copy.value !== undefined) this.counts.evictions++;
    this.remove(copy);
  }

  private remove(copy: NearCopy): void {
    assert(this.byKey.get(copy.key) === copy, "a replaced copy must have left the eviction list");
    this.byKey.delete(copy.key);
    this.unlist(copy);
  }

  private unlist(copy: NearCopy): void {
    this.used.remove(copy);
    this.bytes -= copy.bytes;
    if (copy.value !== undefined) this.uncountCopy();
    // Clear the value, because the caller may still hold this object, and later invalidations cannot reach it.
    copy.value = copy.shared = undefined;
  }

  private uncountCopy(): void {
    assert(this.entries > 0, "every copy must have been counted when it arrived");
    this.entries--;
  }
}

/** The rest of a copy's TTL, by whichever of the two clocks gives less. Infinity if the copy has no TTL. */
export function leftMs({ value, requestedAt }: NearCopy, monotonicMs: number, wallMs: number): number {
  const ageMs = Math.max(monotonicMs - requestedAt.monotonicMs, wallMs - requestedAt.wallMs);
  return (value?.expiresInMs ?? Number.POSITIVE_INFINITY) - ageMs;
}
