import { ApiError } from "../../../../api/errors.ts";
import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import { setClock } from "../../../../core/shard/commands.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { Observers } from "../groups/observers.ts";
import type { HostedShard } from "./hosted-shard.ts";
import { submit } from "./shard-client.ts";

/**
 * A node without a replica of the shard applies no entries that could wake a read, so it polls the leader this often.
 */
const POLL_MS = 100;
/**
 * A waiting read makes a linearizable read this often. Otherwise listeners would keep waiting on a partitioned node
 * that gets no more events.
 */
const CONFIRM_MS = 2_000;

interface PositionedPage {
  /** The position after which the next read begins. */
  readonly next: number;
  /** Something may be missing before this page. */
  readonly hasGap: boolean;
  readonly isLast: boolean;
}

/** One listener's read of a topic's events or a store's changes. Both have the positions of the shard's topics. */
export interface WaitingRead<Page extends PositionedPage> {
  readonly shard: HostedShard;
  /** The name under which {@link WaitingReader.changed} reports news. */
  readonly name: string;
  /** The listener's position, unless it has none yet. */
  readonly after: number | undefined;
  /** A linearizable read. @returns undefined if the shard must first be told the wall time */
  query(after: number | undefined): Promise<Page | undefined>;
  readLocally(after: number): Page;
  isEmpty(page: Page): boolean;
  /** The position of the name's latest news in the local replica. */
  lastPosition(): number;
  /** Spares the read the news that does not concern it. @returns undefined if all news of the name must wake it */
  watch?(after: number): NarrowWatch | undefined;
}

export interface NarrowWatch {
  /** The name under which {@link WaitingReader.changed} reports news for this read alone. */
  readonly name: string;
  /** Ends the watch. @returns the position up to which the read has missed nothing */
  end(): number;
}

/** Serves long polls. A waiting read is woken when this node applies a log entry for its name. */
export class WaitingReader {
  private isClosed = false;
  private readonly watched = new Map<string, { revision: number; readonly listener: () => void }>();
  private readonly observers: Observers;

  constructor(private readonly clock: NodeClock) {
    const observe = (name: string, listener: () => void): (() => void) => {
      this.watched.set(name, { revision: 0, listener });
      return () => void this.watched.delete(name);
    };
    this.observers = new Observers({ revision: (name) => this.revisionOf(name), observe }, clock);
  }

  get waitingCount(): number {
    return this.observers.count;
  }

  changed(name: string): void {
    const watch = this.watched.get(name);
    if (watch === undefined) return;
    watch.revision++;
    watch.listener();
  }

  /**
   * Reads until a page has content or a gap, or the wait is over.
   * @throws {QueueError}
   */
  async wait<Page extends PositionedPage>(
    read: WaitingRead<Page>,
    waitMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Page> {
    const { shard, after } = read;
    const untilMs = this.clock.monotonicMs() + waitMs;
    const isContinued = waitMs > 0 && after !== undefined;
    let page = (isContinued ? readLocally(read, after) : undefined) ?? (await this.readCurrent(read, after));
    let confirmAtMs = this.clock.monotonicMs() + CONFIRM_MS;
    while (read.isEmpty(page) && !page.hasGap && !this.isClosed && this.clock.monotonicMs() < untilMs) {
      // An entry may have been applied after the page was read but before this read began to observe the name. Nothing
      // would wake the read for it.
      const isBehind = !page.isLast || (!shard.isElsewhere() && read.lastPosition() > page.next);
      if (isBehind) await new Promise<void>((resolve) => this.clock.defer(resolve));
      else {
        const pollAtMs = shard.isElsewhere() ? this.clock.monotonicMs() + POLL_MS : Infinity;
        const restMs = Math.ceil(Math.min(untilMs, confirmAtMs, pollAtMs) - this.clock.monotonicMs());
        const watch = shard.isElsewhere() ? undefined : read.watch?.(page.next);
        const name = watch?.name ?? read.name;
        try {
          await this.observers.wait(name, { after: this.revisionOf(name), waitMs: restMs, signal });
        } finally {
          if (watch !== undefined) page = { ...page, next: watch.end() };
        }
      }
      if (this.isClosed) break;
      const { next } = page;
      const isUnconfirmed = this.clock.monotonicMs() >= Math.min(confirmAtMs, untilMs);
      page = (isUnconfirmed ? undefined : readLocally(read, next)) ?? (await this.readCurrent(read, next));
      if (isUnconfirmed) confirmAtMs = this.clock.monotonicMs() + CONFIRM_MS;
    }
    return page;
  }

  /** Ends all waits. */
  close(): void {
    this.isClosed = true;
    this.observers.close();
  }

  /** The page reflects everything that was confirmed before the call (rule R4). */
  private async readCurrent<Page extends PositionedPage>(
    read: WaitingRead<Page>,
    after: number | undefined,
  ): Promise<Page> {
    for (;;) {
      const page = await read.query(after);
      if (page !== undefined) return page;
      await submit(read.shard, setClock, { wallMs: this.clock.wallMs() }).catch(asReadError);
    }
  }

  private revisionOf(name: string): number {
    return this.watched.get(name)?.revision ?? 0;
  }
}

/**
 * Reads from the local replica without a read barrier. That is safe once the replica has reached the listener's
 * position, because all that it has applied is committed.
 *
 * @returns undefined if this node has no such replica
 */
function readLocally<Page extends PositionedPage>(read: WaitingRead<Page>, after: number): Page | undefined {
  const { topics } = read.shard.machine;
  const isBehind = topics.isInterrupted || topics.lastPosition < after;
  return read.shard.isElsewhere() || isBehind ? undefined : read.readLocally(after);
}

/**
 * Turns `outcome_unknown` into a definite error. The clock update that a read may submit has no effect that the client
 * needs to know of.
 */
function asReadError(error: unknown): never {
  throw (error as { readonly code?: string }).code === "outcome_unknown" ? new ApiError("no_leader") : error;
}
