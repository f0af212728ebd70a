import { ApiError } from "../../../../api/errors.ts";
import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import { setClock } from "../../../../core/shard/commands.ts";
import type { EventPage } from "../../../../core/topics/fields.ts";
import { readEvents, type ReadRequest } from "../../../../core/topics/read.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { Observers } from "../../plumbing/groups/observers.ts";
import { queryShard, submit } from "../../plumbing/shards/shard-client.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import type { TopicShards } from "./topic-shards.ts";

/**
 * A node without a replica of the shard applies no entries that could wake a read, so it polls the leader this often.
 */
const POLL_MS = 100;
/**
 * A waiting read makes a linearizable read this often. Otherwise listeners would keep waiting on a partitioned node
 * that gets no more events.
 */
const CONFIRM_MS = 2_000;

/** Serves the reads of topics. A waiting read is woken when this node applies a log entry for its topic. */
export class TopicReader {
  private isClosed = false;
  private readonly watched = new Map<string, { revision: number; readonly listener: () => void }>();
  private readonly observers: Observers;

  constructor(
    private readonly shards: TopicShards,
    private readonly clock: NodeClock,
  ) {
    const observe = (topic: string, listener: () => void): (() => void) => {
      this.watched.set(topic, { revision: 0, listener });
      return () => void this.watched.delete(topic);
    };
    this.observers = new Observers({ revision: (topic) => this.revisionOf(topic), observe }, clock);
  }

  get waitingCount(): number {
    return this.observers.count;
  }

  changed(topic: string): void {
    const watch = this.watched.get(topic);
    if (watch === undefined) return;
    watch.revision++;
    watch.listener();
  }

  /**
   * Reads until there is an event or a gap (a range of events that may be missing), or the wait is over.
   * @throws {QueueError}
   */
  async read(request: ReadRequest, waitMs: number, signal: CancelSignal | undefined): Promise<EventPage> {
    const { topic } = request;
    const shard = this.shards.of(topic);
    const untilMs = this.clock.monotonicMs() + waitMs;
    const isContinued = waitMs > 0 && request.from === "position";
    let page = (isContinued ? readLocally(shard, request) : undefined) ?? (await this.readCurrent(shard, request));
    let confirmAtMs = this.clock.monotonicMs() + CONFIRM_MS;
    while (page.events.length === 0 && !page.hasGap && !this.isClosed && this.clock.monotonicMs() < untilMs) {
      const rest = { ...request, from: "position", after: page.next } as const;
      // An event may have been applied after the page was read but before this read began to observe the topic. Nothing
      // would wake the read for it.
      const isBehind =
        !page.isLast || (!shard.isElsewhere() && (shard.machine.topics.find(topic)?.last ?? 0) > page.next);
      if (isBehind) await new Promise<void>((resolve) => this.clock.defer(resolve));
      else {
        const endMs = Math.min(
          untilMs,
          confirmAtMs,
          shard.isElsewhere() ? this.clock.monotonicMs() + POLL_MS : Infinity,
        );
        const restMs = Math.ceil(endMs - this.clock.monotonicMs());
        await this.observers.wait(topic, { after: this.revisionOf(topic), waitMs: restMs, signal });
      }
      if (this.isClosed) break;
      const isUnconfirmed = this.clock.monotonicMs() >= Math.min(confirmAtMs, untilMs);
      page = (isUnconfirmed ? undefined : readLocally(shard, rest)) ?? (await this.readCurrent(shard, rest));
      if (isUnconfirmed) confirmAtMs = this.clock.monotonicMs() + CONFIRM_MS;
    }
    return page;
  }

  /** Ends all waits. */
  close(): void {
    this.isClosed = true;
    this.observers.close();
  }

  /** A linearizable read: the page reflects every event that was confirmed before the call (rule R4). */
  private async readCurrent(shard: HostedShard, request: ReadRequest): Promise<EventPage> {
    for (;;) {
      const { page } = await queryShard(shard, { type: "events", ...request }, "events");
      if (page !== undefined) return page;
      await submit(shard, setClock, { wallMs: this.clock.wallMs() }).catch(asReadError);
    }
  }

  private revisionOf(topic: string): number {
    return this.watched.get(topic)?.revision ?? 0;
  }
}

/**
 * Reads from the local replica without a read barrier. That is safe once the replica has reached the listener's
 * position, because all its events are committed.
 *
 * @returns undefined if this node has no such replica
 */
function readLocally(shard: HostedShard, request: ReadRequest): EventPage | undefined {
  const { topics } = shard.machine;
  const isBehind = topics.isInterrupted || topics.lastPosition < request.after;
  return shard.isElsewhere() || isBehind ? undefined : readEvents(topics, request);
}

/**
 * Turns `outcome_unknown` into a definite error. The clock update that a read may submit has no effect that the client
 * needs to know of.
 */
function asReadError(error: unknown): never {
  throw (error as { readonly code?: string }).code === "outcome_unknown" ? new ApiError("no_leader") : error;
}
