import { LEASE_MS } from "../../../core/cache/lease.ts";
import type { Poll } from "../../../core/cache/tracking-messages.ts";
import { Tracker, type Moment, type NearCopies, type NearCopy } from "../../../core/cache/near-copies.ts";
import type { Caller } from "../caller.ts";
import type { Clock } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import { type Output, routes } from "../operations.ts";
import type { RemoteNode } from "../remote-node.ts";
import { warnOnce } from "../warnings.ts";

class PolledTracker extends Tracker {
  /** Whether a near cache copy was read since the last poll ended. `hits` cannot tell, because it omits tag reads. */
  wasRead = false;
}

/** Records that the copy was read, so that the client keeps polling its node and so renewing the lease. */
export function noteRead({ tracker }: NearCopy): void {
  // The cast is safe: `Trackers` creates all of a client's trackers.
  (tracker as PolledTracker).wasRead = true;
}

/** A node that gives this client tracked copies of cached values, and recalls them when they change. */
interface Source {
  readonly node: RemoteNode;
  readonly tracker: PolledTracker;
  isPolling: boolean;
  /** About when the application last read one of the node's keys. */
  readAtMs: number;
}

/** A client that has not read for this long gives up its lease, and sends nothing until it reads again. */
const IDLE_MS = 3_000;
/** A poll times out after the length of a lease, because a later reply could only grant a lease that has expired. */
const POLL_TIMEOUT_MS = LEASE_MS;
/** `close()` waits this long for a node to confirm that the client has given up its lease. */
const GOODBYE_MS = 250;
/** The pause after a node has refused a poll. */
const REFUSED_MS = 10_000;

export function momentOf(clock: Clock): Moment {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/**
 * Polls the nodes that track a near cache's copies, for as long as the application reads. Each poll renews the client's
 * lease on its copies, and returns the keys that the node has recalled.
 */
export class Trackers {
  slowPeriods = 0;
  private readonly sources = new Map<RemoteNode, Source>();
  private isClosed = false;

  constructor(
    private readonly caller: Caller,
    private readonly copies: NearCopies,
  ) {
    caller.closers.leases.add(() => this.close());
  }

  /** Returns the tracker for the node that gets the key's requests, and starts to poll that node if necessary. */
  choose(key: string, { monotonicMs }: Moment): Tracker | undefined {
    const node = this.isClosed ? undefined : this.caller.nodes.choose("cache.borrow", undefined, key);
    if (node === undefined) return undefined;
    // The near cache needs a WebSocket. Over HTTP, a load balancer could send each poll to a different node.
    if (!node.isConnection) {
      warnOnce("the near cache is off, because the client uses HTTP.");
      return undefined;
    }
    let source = this.sources.get(node);
    if (source === undefined) {
      this.sources.set(node, (source = { node, tracker: new PolledTracker(), isPolling: false, readAtMs: 0 }));
    }
    source.readAtMs = monotonicMs;
    if (!source.isPolling && monotonicMs >= source.tracker.barredUntilMs) void this.keepPolling(source);
    return source.tracker;
  }

  private async keepPolling(source: Source): Promise<void> {
    const { clock } = this.caller;
    const { tracker } = source;
    source.isPolling = true;
    try {
      for (let isReading = true; isReading && !this.isClosed;) {
        const { barred_ms: barredMs } = await this.poll(source, "reading", POLL_TIMEOUT_MS);
        const nowMs = clock.monotonicMs();
        if (tracker.wasRead) source.readAtMs = nowMs;
        tracker.wasRead = false;
        if (barredMs > LEASE_MS) this.wasSlow();
        isReading = barredMs === 0 && nowMs - source.readAtMs < IDLE_MS;
      }
      if (tracker.clientId !== 0 && !this.isClosed) await this.poll(source, "resting", POLL_TIMEOUT_MS);
    } catch (cause) {
      const { code, message } = cause as MufakatError;
      // End the lease, so that the next read misses and polls again. Otherwise the node could not reach this client to
      // recall a copy, and would wait for the lease to expire.
      tracker.lease.end();
      if (code !== "no_connection") tracker.barredUntilMs = clock.monotonicMs() + REFUSED_MS;
      if (code === "forbidden") warnOnce(`the near cache is off. ${message}`);
    }
    source.isPolling = false;
  }

  private async poll(
    { node, tracker }: Source,
    intent: Poll["intent"],
    timeoutMs: number,
  ): Promise<Output<"cache.poll">> {
    const poll = this.copies.poll(tracker, intent);
    const sentAt = momentOf(this.caller.clock);
    const { clientId: borrower, ...fields } = poll;
    const input = { borrower, ...fields, client: this.caller.name };
    const request = { name: "cache.poll", route: routes["cache.poll"], input };
    const reply = (await node.send(request, timeoutMs)) as Output<"cache.poll">;
    const { borrower: clientId, recalled, recalls, lease_ms: leaseMs, barred_ms: barredMs } = reply;
    const refreshed = reply.refreshed?.map(({ key, data, version, expires_in_ms: expiresInMs }) => {
      return { key, json: data.text, version, expiresInMs };
    });
    this.copies.polled(tracker, poll, sentAt, { clientId, recalled, recalls, leaseMs, barredMs, refreshed });
    return reply;
  }

  private wasSlow(): void {
    this.slowPeriods++;
    warnOnce("this process was too slow to drop a copy, which delayed a write. Its near cache rests for a minute.");
  }

  private close(): Promise<unknown> {
    this.isClosed = true;
    return Promise.allSettled(Array.from(this.sources.values(), (source) => this.poll(source, "leaving", GOODBYE_MS)));
  }
}
