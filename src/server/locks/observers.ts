import { ApiError } from "../../api/errors.ts";
import { type NodeClock, systemClock } from "../../io/clocks.ts";
import { limits } from "../../kernel/limits.ts";
import { GroupError, type ObserveOptions } from "../cluster/control-group.ts";

interface Observer {
  readonly after: number;
  /** Removes the observer and settles its promise. */
  readonly end: () => void;
}

/** The lock table of this node. */
interface ObservedLocks {
  /** 0 while the lock is free. */
  revision(lock: string): number;
  /** Calls `listener` after each change of the lock's revision. @returns a function that unsubscribes */
  observe(lock: string, listener: () => void): () => void;
}

/** The observers of one lock. */
interface Watch {
  readonly observers: Set<Observer>;
  readonly stopListening: () => void;
}

/** The maximum number of observers checked per event loop turn (rule D10). */
const PER_TURN = 256;

/**
 * Long-poll requests that wait for a lock to change. Locally applied entries wake them, so an observer needs no log
 * entry, survives a leader change and works on any node.
 */
export class LockObservers {
  /** Invariant: each lock has an observer. */
  private readonly watches = new Map<string, Watch>();
  /** Locks whose observers need checking. */
  private readonly changedLocks = new Set<string>();
  /** The pass over `changedLocks` that is in progress. */
  private pass: Iterator<unknown> | undefined;
  private observerCount = 0;
  private closed = false;
  private broken = false;

  constructor(
    private readonly locks: ObservedLocks,
    private readonly clock: NodeClock = systemClock,
  ) {}

  /** The number of observers. Invariant: ≤ limits.maxObservers. */
  get count(): number {
    return this.observerCount;
  }

  /**
   * Resolves when the lock's revision differs from `after`, the wait times out, or the node stops.
   *
   * @throws {ApiError} `limit`
   * @throws {GroupError} `aborted`, or `no_leader` after {@link break}
   */
  wait(lock: string, { after, waitMs, signal }: ObserveOptions): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    if (signal?.aborted === true) reject(new GroupError("aborted"));
    else if (this.broken) reject(new GroupError("no_leader"));
    else if (this.closed || waitMs <= 0 || this.locks.revision(lock) !== after) resolve();
    else if (this.observerCount >= limits.maxObservers) reject(tooMany());
    else {
      const aborted = (): void => {
        leave();
        reject(new GroupError("aborted"));
      };
      const end = (): void => {
        leave();
        if (this.broken) reject(new GroupError("no_leader"));
        else resolve();
      };
      const observer: Observer = { after, end };
      const stopTimer = this.clock.after(waitMs, end);
      const leave = (): void => {
        stopTimer();
        signal?.removeEventListener("abort", aborted);
        this.remove(lock, observer);
      };
      signal?.addEventListener("abort", aborted, { once: true });
      this.add(lock, observer);
    }
    return promise;
  }

  /** Wakes all observers. Later waits return immediately. */
  close(): void {
    this.closed = true;
    for (const lock of this.watches.keys()) this.changedLocks.add(lock);
    this.schedule();
  }

  /** Fails all observers, because an entry may be half applied and the locks must not be read. */
  break(): void {
    this.broken = true;
    this.close();
  }

  private changed(lock: string): void {
    this.changedLocks.add(lock);
    this.schedule();
  }

  private schedule(): void {
    if (this.pass !== undefined || this.changedLocks.size === 0) return;
    this.pass = this.overChangedLocks();
    this.clock.defer(this.continuePass);
  }

  private readonly continuePass = (): void => {
    for (let looked = 0; looked < PER_TURN; looked++) {
      if (this.pass?.next().done !== true) continue;
      this.pass = undefined;
      this.schedule();
      return;
    }
    this.clock.defer(this.continuePass);
  };

  /** Yields after each observer. Each step sees the changes made since the previous one. */
  private *overChangedLocks(): Generator<void> {
    for (const lock of this.changedLocks) {
      this.changedLocks.delete(lock);
      for (const observer of this.watches.get(lock)?.observers ?? []) {
        // A free lock may have been acquired and released in the meantime, which leaves its revision at 0.
        if (this.closed || this.locks.revision(lock) !== observer.after) observer.end();
        yield;
      }
    }
  }

  private add(lock: string, observer: Observer): void {
    let watch = this.watches.get(lock);
    if (watch === undefined) {
      const stopListening = this.locks.observe(lock, () => this.changed(lock));
      this.watches.set(lock, (watch = { observers: new Set(), stopListening }));
    }
    watch.observers.add(observer);
    this.observerCount++;
  }

  private remove(lock: string, observer: Observer): void {
    const watch = this.watches.get(lock);
    if (watch?.observers.delete(observer) !== true) return;
    this.observerCount--;
    if (watch.observers.size > 0) return;
    watch.stopListening();
    this.watches.delete(lock);
  }
}

function tooMany(): ApiError {
  return new ApiError("limit", {
    message: "Too many requests on this node are waiting for a lock to change: retry later, or try another node.",
    details: { limit: "maxObservers" },
  });
}
