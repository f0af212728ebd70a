import { ApiError } from "../../../../api/errors.ts";
import { checkFeature } from "../../../admission.ts";
import { type NodeClock, systemClock } from "../../../io/clocks.ts";
import { GroupError, type ObserveOptions } from "./control-group.ts";

interface Observer {
  readonly after: number;
  /** Removes the observer and settles its promise. */
  readonly end: () => void;
}

/** What a long poll can observe on this node: the locks, the job queues or the topics. */
interface Observed {
  revision(name: string): number;
  /** Calls `listener` after each change of the name's revision. @returns a function that unsubscribes */
  observe(name: string, listener: () => void): () => void;
}

/** The observers of one name. */
interface Watch {
  readonly observers: Set<Observer>;
  readonly stopListening: () => void;
}

/** The maximum number of observers checked per event loop turn (rule D10). */
const PER_TURN = 256;

/**
 * Long-poll requests that wait for a lock, a job queue or a topic to change. Locally applied entries wake them, so an
 * observer needs no log entry, survives a leader change and works on any node.
 */
export class Observers {
  /** Keyed by the observed name. Invariant: every entry has at least one observer. */
  private readonly watches = new Map<string, Watch>();
  /** Names whose observers need checking. */
  private readonly changedNames = new Set<string>();
  /** The pass over `changedNames` that is in progress. */
  private pass: Iterator<unknown> | undefined;
  private observerCount = 0;
  private closed = false;
  private broken = false;

  constructor(
    private readonly observed: Observed,
    private readonly clock: NodeClock = systemClock,
  ) {}

  /** The number of observers. Invariant: ≤ nodeLimits.maxObservers. */
  get count(): number {
    return this.observerCount;
  }

  /**
   * Resolves when the name's revision differs from `after`, the wait times out, or the node stops.
   *
   * @throws {ApiError} `limit`
   * @throws {GroupError} `aborted`, or `no_leader` after {@link break}
   */
  wait(name: string, { after, waitMs, signal }: ObserveOptions): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const refusal = checkFeature("maxObservers", this.observerCount);
    if (signal?.aborted === true) reject(new GroupError("aborted"));
    else if (this.broken) reject(new GroupError("no_leader"));
    else if (this.closed || waitMs <= 0 || this.observed.revision(name) !== after) resolve();
    else if (refusal !== undefined) reject(new ApiError("limit", refusal));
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
        this.remove(name, observer);
      };
      signal?.addEventListener("abort", aborted, { once: true });
      this.add(name, observer);
    }
    return promise;
  }

  /** Wakes all observers. Later waits return immediately. */
  close(): void {
    this.closed = true;
    for (const name of this.watches.keys()) this.changedNames.add(name);
    this.schedule();
  }

  /** Fails all observers, because an entry may be half applied and the state must not be read. */
  break(): void {
    this.broken = true;
    this.close();
  }

  private changed(name: string): void {
    this.changedNames.add(name);
    this.schedule();
  }

  private schedule(): void {
    if (this.pass !== undefined || this.changedNames.size === 0) return;
    this.pass = this.overChangedNames();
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
  private *overChangedNames(): Generator<void> {
    for (const name of this.changedNames) {
      this.changedNames.delete(name);
      for (const observer of this.watches.get(name)?.observers ?? []) {
        // Compare the revision again: a free lock that was acquired and released meanwhile is back at revision 0.
        if (this.closed || this.observed.revision(name) !== observer.after) observer.end();
        yield;
      }
    }
  }

  private add(name: string, observer: Observer): void {
    let watch = this.watches.get(name);
    if (watch === undefined) {
      const stopListening = this.observed.observe(name, () => this.changed(name));
      this.watches.set(name, (watch = { observers: new Set(), stopListening }));
    }
    watch.observers.add(observer);
    this.observerCount++;
  }

  private remove(name: string, observer: Observer): void {
    const watch = this.watches.get(name);
    if (watch?.observers.delete(observer) !== true) return;
    this.observerCount--;
    if (watch.observers.size > 0) return;
    watch.stopListening();
    this.watches.delete(name);
  }
}
