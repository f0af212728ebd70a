import { messageOf } from "../../core/kernel/thrown.ts";
import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import type { Clock } from "./clock.ts";
import { abortError, connectionError, MufakatError } from "./errors.ts";
import { routes } from "./operations.ts";
import { NumberedItems } from "./numbered-items.ts";
import type { Attempt, ClusterView, Link, Route, Transport } from "./transport.ts";

const TICK_MS = 1_000;
/**
 * A node is probed after two timer ticks without a reply, and its link is dropped after this many. Counting ticks
 * instead of time keeps a blocked event loop in this process from being blamed on the node.
 */
const MAX_SILENT_TICKS = 5;
/** How long other nodes are preferred after a failure. */
const AVOID_MS = 5_000;
/**
 * A link that was idle for this long is dropped. A node closes the connection of a frozen process, and on waking that
 * process would send on the closed connection. The margin is there because the node's timer is coarse.
 */
const MAX_IDLE_MS = limits.connectionIdleMs - 6_000;

/** An unanswered attempt, or the opening of the link. */
interface Pending {
  readonly fail: (error: MufakatError) => void;
  readonly route: Route | undefined;
  readonly timeoutMs: number;
  /** The deadline, on the monotonic clock. */
  readonly dueMs: number;
  slot: number;
  stopTimer: (() => void) | undefined;
}

/** The client's side of one node: it opens the link, times out attempts, and notices when the node falls silent. */
export class RemoteNode {
  /** The cluster view (members and leaders) that the node last reported. Undefined until it has answered. */
  view: ClusterView | undefined;
  /** Why the last link could not be opened. */
  failure: MufakatError | undefined;
  readonly pending = new NumberedItems<Pending>();
  private link: Link | undefined;
  private opening: Promise<void> | undefined;
  private avoidUntilMs = Number.NEGATIVE_INFINITY;
  private silentTicks = 0;
  /**
   * When the link was last used. It is wall clock time, because the monotonic one may stop while the process is frozen.
   */
  private usedAtMs = 0;
  private stopTicking: (() => void) | undefined;

  /** @param admit learns from a view, or throws if the node belongs to another cluster */
  constructor(
    readonly url: string,
    public id: string | undefined,
    private readonly transport: Transport,
    private readonly clock: Clock,
    private readonly admit: (node: RemoteNode, view: ClusterView) => void,
    private readonly onOpenFailed: (node: RemoteNode, failure: MufakatError) => void,
  ) {}

  get isOpen(): boolean {
    return this.link !== undefined;
  }

  /** The link is a WebSocket, which always reaches the same process. */
  get isConnection(): boolean {
    return this.isOpen && !this.link?.refresh;
  }

  /** Whether any request is unanswered, apart from the link's own health probe. */
  get hasRequests(): boolean {
    return this.pending.items.some((pending) => pending && pending.route !== routes["node.health"]);
  }

  get isAvoided(): boolean {
    return this.avoidUntilMs > Number.NEGATIVE_INFINITY && this.clock.monotonicMs() < this.avoidUntilMs;
  }

  avoid(): void {
    this.avoidUntilMs = this.clock.monotonicMs() + AVOID_MS;
  }

  /** Drops a link that the node may have closed, because a write that is sent on it would have an unknown outcome. */
  dropIfIdle(wallMs: number): void {
    if (this.isOpen && wallMs - this.usedAtMs > MAX_IDLE_MS && !this.link?.isInMemory) {
      this.drop(connectionError(this.url, "the connection was idle for too long", "unknown"));
    }
  }

  refresh(): void {
    this.link?.refresh?.();
  }

  flush(): void {
    this.link?.flush?.();
  }

  /** Resolves when the link is open or has failed. */
  open(): Promise<void> {
    if (this.isOpen) return Promise.resolve();
    return (this.opening ??= this.openLink().finally(() => (this.opening = undefined)));
  }

  /** @param nowMs the monotonic time, if the caller has just read it */
  send(
    request: Omit<Attempt, "resolve" | "reject">,
    timeoutMs: number,
    signal?: AbortSignal,
    nowMs?: number,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.link === undefined) throw connectionError(this.url, "the connection closed", "definite");
      if (signal?.aborted) throw abortError(signal);
      // Mark the link as used, or the next call could drop it as idle and so fail this request.
      if (this.pending.size === 0) this.usedAtMs = this.clock.wallMs();
      const end = (): boolean => {
        pending.stopTimer?.();
        stopListening?.();
        return this.pending.delete(pending.slot, pending);
      };
      const giveUp = (error: MufakatError): void => {
        end();
        withdraw();
        reject(error);
      };
      const { name, route, input, idempotencyKey, traceparent, tracestate, onWaiting } = request;
      const withdraw = this.link.send({
        name,
        route,
        input,
        idempotencyKey,
        traceparent,
        tracestate,
        onWaiting,
        resolve: (output) => {
          end();
          this.heard();
          // A node that is cut off from the others still passes a health check.
          if (name !== "node.health") this.avoidUntilMs = Number.NEGATIVE_INFINITY;
          resolve(output);
        },
        reject: (error) => {
          const isCurrent = end();
          reject(error);
          if (error.status !== undefined) this.heard();
          // A failed connection may mean that the node's process is gone. Drop the link, so that whichever process
          // answers there next has its cluster identity checked again.
          else if (isCurrent && error.code === "no_connection") this.failed(error);
        },
      });
      const stopListening = signal && onAbort(signal, () => giveUp(abortError(signal, "unknown")));
      const pending = this.watch(giveUp, timeoutMs, route, nowMs);
    });
  }

  /** Closes the link and fails the unanswered attempts. */
  drop(error: MufakatError): void {
    const { link } = this;
    this.link = undefined;
    link?.close(error.retryable);
    for (const pending of this.pending.items) pending?.fail(error);
    this.stopTicking?.();
    this.stopTicking = undefined;
  }

  private heard(): void {
    // Update `usedAtMs` at most once per tick, to save clock reads. If the link was not ticking, `send` has just set
    // it.
    if (this.silentTicks > 0) this.usedAtMs = this.clock.wallMs();
    this.silentTicks = 0;
  }

  /** Drops the link only once no attempt is pending, because each remaining HTTP request reports its own outcome. */
  private failed(error: MufakatError): void {
    if (this.pending.size === 0) this.drop(error);
  }

  private async openLink(): Promise<void> {
    const abandoned = new AbortController();
    const { signal } = abandoned;
    let link: Link | undefined;
    const onBroken = (why: string): void => {
      if (link === this.link) this.drop(connectionError(this.url, why, "unknown"));
    };
    const onView = (view: ClusterView): void => {
      if (link === undefined || link !== this.link) return;
      try {
        this.admit(this, view);
      } catch {
        onBroken("another cluster has taken its address");
      }
    };
    this.silentTicks = 0;
    const pending = this.watch((error) => abandoned.abort(error), Infinity);
    try {
      link = await new Promise<Link>((resolve, reject) => {
        signal.addEventListener("abort", () => reject(signal.reason as Error));
        this.transport(this.url, { signal, onView, onBroken }).then(resolve, reject);
      });
      signal.throwIfAborted();
      this.admit(this, link.view);
      this.link = link;
      this.failure = undefined;
      this.silentTicks = 0;
      this.usedAtMs = this.clock.wallMs();
      this.avoidUntilMs = Number.NEGATIVE_INFINITY;
    } catch (error) {
      link?.close(false);
      this.failure = error instanceof MufakatError ? error : connectionError(this.url, messageOf(error), "definite");
      this.avoid();
      this.onOpenFailed(this, this.failure);
    } finally {
      this.pending.delete(pending.slot, pending);
    }
  }

  private watch(fail: Pending["fail"], timeoutMs: number, route?: Route, nowMs = this.clock.monotonicMs()): Pending {
    const pending = { fail, route, timeoutMs, dueMs: nowMs + timeoutMs, slot: 0, stopTimer: undefined };
    pending.slot = this.pending.add(pending);
    this.timeIfDue(pending, nowMs);
    this.stopTicking ??= this.clock.after(TICK_MS, this.tick, true);
    return pending;
  }

  /**
   * An attempt gets its own timer only in the last tick before its deadline. Most never need one, and creating a timer
   * costs more than a whole cache read.
   */
  private timeIfDue(pending: Pending, nowMs: number): void {
    if (pending.dueMs - nowMs > TICK_MS) return;
    pending.stopTimer ??= this.clock.after(Math.max(0, pending.dueMs - nowMs), () =>
      pending.fail(connectionError(this.url, `no reply within ${Math.round(pending.timeoutMs)} ms`, "unknown")),
    );
  }

  private readonly tick = (): void => {
    const nowMs = this.clock.monotonicMs();
    const isWatched = this.pending.size > 0 && !this.link?.isInMemory;
    if (isWatched) for (const pending of this.pending.items) if (pending) this.timeIfDue(pending, nowMs);
    this.stopTicking = this.pending.size === 0 ? undefined : this.clock.after(TICK_MS, this.tick, true);
    this.silentTicks = isWatched ? this.silentTicks + 1 : 0;
    if (this.silentTicks >= MAX_SILENT_TICKS) {
      this.avoid();
      this.drop(connectionError(this.url, `it was silent for ${MAX_SILENT_TICKS} s`, "unknown"));
    } else if (this.silentTicks === 2 && this.isOpen) {
      const probe = { name: "node.health", route: routes["node.health"], input: {} };
      // Ignore the result: any reply resets `silentTicks`, and later ticks drop the link if none comes.
      this.send(probe, MAX_SILENT_TICKS * TICK_MS).catch(() => {});
    }
  };
}
