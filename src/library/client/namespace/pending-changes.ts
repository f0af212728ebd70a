import { settles, systemClock } from "../clock.ts";

/**
 * How long a pending write or removal may hold up a read. After that the cache is probably down, and the read must not
 * wait for it.
 */
const MAX_WAIT_MS = 1_000;

type Change = () => Promise<boolean>;

/** A write or removal that is queued and has not begun. */
interface Waiting {
  run: Change;
  readonly result: Promise<boolean>;
  readonly resolve: (result: Promise<boolean>) => void;
}

/** One key's running change, and what follows it: at most one removal, and then at most one write. */
interface Lane {
  begunAtMs: number;
  removal?: Waiting | undefined;
  write?: Waiting | undefined;
  /** The result of the change that will run last. */
  last?: Promise<boolean>;
}

/**
 * Runs the changes of one key in order, for frameworks that do not await them. A namespace's `set` takes two round
 * trips, so a later call could overtake it. A queued change that a later one supersedes is skipped, and shares that
 * one's result.
 */
export class PendingChanges {
  private readonly lanes = new Map<string, Lane>();

  write(key: string, run: Change): Promise<boolean> {
    return this.add(key, (lane) => Object.assign((lane.write ??= waiting(run)), { run }));
  }

  remove(key: string, run: Change): Promise<boolean> {
    return this.add(key, (lane) => {
      const removal = (lane.removal ??= waiting(run));
      lane.write?.resolve(removal.result.then(() => true));
      lane.write = undefined;
      return removal;
    });
  }

  has(key: string): boolean {
    return this.lanes.has(key);
  }

  /** Waits for the key's pending writes and removals. @returns false if they take too long */
  async settled(key: string): Promise<boolean> {
    const lane = this.lanes.get(key);
    if (lane?.last === undefined) return true;
    const leftMs = lane.begunAtMs + MAX_WAIT_MS - systemClock.monotonicMs();
    return leftMs > 0 && settles(systemClock, lane.last, leftMs);
  }

  /** Waits for the pending writes and removals of all keys, unless they take too long. */
  async allSettled(): Promise<void> {
    await Promise.all(Array.from(this.lanes.keys(), (key) => this.settled(key)));
  }

  private add(key: string, enqueue: (lane: Lane) => Waiting): Promise<boolean> {
    const running = this.lanes.get(key);
    const lane = running ?? { begunAtMs: 0 };
    const { result } = enqueue(lane);
    lane.last = result;
    if (running === undefined) void this.runLane(key, lane);
    return result;
  }

  private async runLane(key: string, lane: Lane): Promise<void> {
    this.lanes.set(key, lane);
    for (let next = lane.removal ?? lane.write; next !== undefined; next = lane.removal ?? lane.write) {
      lane[next === lane.removal ? "removal" : "write"] = undefined;
      lane.begunAtMs = systemClock.monotonicMs();
      const running = next.run();
      next.resolve(running);
      await running.catch(() => {});
    }
    this.lanes.delete(key);
  }
}

function waiting(run: Change): Waiting {
  let resolve: Waiting["resolve"] = () => {};
  const result = new Promise<boolean>((settle) => (resolve = settle));
  return { run, result, resolve };
}
