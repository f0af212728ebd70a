import { assert } from "../kernel/assert.ts";
import { ChurnMap } from "../kernel/churn.ts";
import { Heap, type HeapElement } from "../kernel/heap.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";

/**
 * Identifies one counter. The limit and the window are part of the identity, so that two rate limits with different
 * settings never share a counter.
 */
export interface RateKey {
  readonly name: string;
  readonly key: string;
  readonly limit: number;
  readonly windowMs: number;
}

export interface RateDecision {
  readonly isAllowed: boolean;
  /** The largest cost that would still be allowed for this key right now. */
  readonly remaining: number;
  /** The time until the refused cost would be allowed, or 0. */
  readonly retryAfterMs: number;
  /** The time until the key has its whole limit again. */
  readonly resetMs: number;
}

/** Tells whether a key has moved. The counters of a key are kept on its home, which can change with the epoch. */
export interface RateHome {
  readonly epoch: number;
  isHomeSince(key: string, epoch: number): boolean;
}

/** An estimate of a count's size without its name. */
const COUNT_BYTES = 160;
/** Absorbs the rounding of `used`, so that a retry after exactly `retryAfterMs` is allowed. */
const EPSILON = 1e-9;

class Count implements Linked<Count>, HeapElement {
  previous: Count | undefined = undefined;
  next: Count | undefined = undefined;
  heapIndex = -1;
  /** The level of the leaky bucket at `atMs`. */
  used = 0;
  atMs = 0;
  /** The home's epoch at `atMs`. */
  epoch = 0;
  /** When `used` reaches 0. */
  emptyAtMs = 0;
  /**
   * The sort key in the expiry heap. It is an earlier value of `emptyAtMs`, so that a `take` need not reorder the heap.
   */
  checkAtMs = 0;

  constructor(readonly id: string) {}

  get bytes(): number {
    return COUNT_BYTES + 2 * this.id.length;
  }
}

/**
 * The counts of the rate limits whose home is this node (rule C9). Each is a leaky bucket with the capacity `limit`,
 * which drains within `windowMs`. This is equivalent to the generic cell rate algorithm (GCRA). All times are on this
 * node's monotonic clock.
 */
export class RateCounts {
  /** How many counters were evicted to free memory before they had drained to 0. */
  evictions = 0;
  private readonly byId = new ChurnMap<string, Count>();
  /** Least recently used first. */
  private readonly byUse = new LinkedList<Count>();
  private readonly byEnd = new Heap<Count>((a, b) => a.checkAtMs < b.checkAtMs);
  private bytes = 0;

  constructor(private readonly maxBytes: number) {}

  get size(): number {
    return this.byId.size;
  }

  /**
   * Charges `cost` to the key if the limit allows it. A refused cost is not counted. A cost of 0 only tells whether a
   * cost of 1 would be allowed.
   *
   * @param home if the key has had another home since its last use, its count is discarded, because the other home may
   *   have reset the count
   */
  take(rate: RateKey, cost: number, nowMs: number, home?: RateHome): RateDecision {
    const { limit, windowMs } = rate;
    assert(cost <= limit, "a cost above the limit could never be allowed");
    const id = idOf(rate);
    let known = this.byId.get(id);
    if (known !== undefined && home?.isHomeSince(rate.key, known.epoch) === false) {
      this.drop(known);
      known = undefined;
    }
    // A monotonic clock can step back when a virtual machine moves. That must not add to the count.
    const passedMs = Math.max(0, nowMs - (known?.atMs ?? nowMs));
    const before = Math.max(0, (known?.used ?? 0) - (passedMs * limit) / windowMs);
    const excess = before + Math.max(cost, 1) - limit;
    const isAllowed = excess <= EPSILON;
    const used = isAllowed ? before + cost : before;
    const leakMs = (used * windowMs) / limit;
    if (known !== undefined || used > 0) {
      known ??= new Count(id);
      known.epoch = home?.epoch ?? 0;
      this.store(known, used, nowMs, nowMs + leakMs);
    }
    return {
      isAllowed,
      remaining: Math.max(0, Math.floor(limit - used + EPSILON)),
      retryAfterMs: isAllowed ? 0 : Math.ceil((excess * windowMs) / limit),
      resetMs: Math.ceil(leakMs),
    };
  }

  reset(rate: RateKey): void {
    const known = this.byId.get(idOf(rate));
    if (known !== undefined) this.drop(known);
  }

  /** Looks at up to `budget` counts, and drops those that have drained to 0. */
  sweep(nowMs: number, budget: number): void {
    for (let left = budget; left > 0; left--) {
      const count = this.byEnd.peek();
      if (count === undefined || count.checkAtMs > nowMs) return;
      count.checkAtMs = count.emptyAtMs;
      if (count.emptyAtMs <= nowMs) this.drop(count);
      else this.byEnd.update(count);
    }
  }

  private store(count: Count, used: number, nowMs: number, emptyAtMs: number): void {
    count.used = used;
    count.atMs = nowMs;
    count.emptyAtMs = emptyAtMs;
    if (count.heapIndex !== -1) this.byUse.remove(count);
    else {
      this.makeRoom(count.bytes, nowMs);
      count.checkAtMs = emptyAtMs;
      this.bytes += count.bytes;
      this.byId.set(count.id, count);
      this.byEnd.push(count);
    }
    this.byUse.push(count);
  }

  private makeRoom(bytes: number, nowMs: number): void {
    // Drop a few drained counts first. Otherwise a stream of new keys with a short window would evict the live counts
    // of a long window.
    this.sweep(nowMs, 4);
    while (this.bytes + bytes > this.maxBytes && this.byUse.first !== undefined) {
      if (this.byUse.first.emptyAtMs > nowMs) this.evictions += 1;
      this.drop(this.byUse.first);
    }
  }

  private drop(count: Count): void {
    this.bytes -= count.bytes;
    this.byId.delete(count.id);
    this.byUse.remove(count);
    this.byEnd.remove(count);
  }
}

/** The id includes the name's length, so that the boundary between name and key is unambiguous. */
function idOf({ name, key, limit, windowMs }: RateKey): string {
  return `${limit}/${windowMs}/${name.length}/${name}${key}`;
}
