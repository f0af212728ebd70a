import type { Clock } from "./clock.ts";
import type { MufakatError } from "./errors.ts";

/**
 * `connecting`: no node has answered or failed yet. `connected`: the cluster answers. `unreachable`: no node answers,
 * or the nodes have no leader. `closed`: `close()` has been called.
 */
export type ConnectionState = "connecting" | "connected" | "unreachable" | "closed";

const PROBE_EVERY_MS = 1_000;
/** The timeout of a probe. It is long enough to outlast an unresponsive node and an election. */
export const PROBE_MS = 5_000;

/**
 * Learns from calls whether the cluster is reachable. It probes the cluster only when `check` or `keepChecking` asks
 * for that.
 */
export class ConnectionWatch {
  state: ConnectionState = "connecting";
  /** Why the cluster is unreachable. */
  cause: MufakatError | undefined;
  /** Whether a call has succeeded since the last check. If so, the next check needs no probe. */
  private hasAnswered = false;
  private nextCheckMs = Number.NEGATIVE_INFINITY;
  private stopTimer: (() => void) | undefined;

  /** @param probe reports its result through {@link set} */
  constructor(
    private readonly clock: Clock,
    private readonly probe: () => Promise<unknown>,
    private readonly onChange: ((state: ConnectionState, cause?: MufakatError) => void) | undefined,
  ) {}

  set(state: ConnectionState, cause?: MufakatError): void {
    if (this.state === "closed") return;
    this.hasAnswered = state === "connected";
    this.cause = cause;
    if (state === this.state) return;
    this.state = state;
    this.onChange?.(state, cause);
    if (state === "closed") this.stopTimer?.();
    else if (this.onChange !== undefined) this.keepChecking();
  }

  /** Starts a probe if one is due. */
  check(): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < this.nextCheckMs || this.state === "closed") return;
    const { hasAnswered } = this;
    this.hasAnswered = false;
    this.nextCheckMs = nowMs + (hasAnswered ? PROBE_EVERY_MS : PROBE_MS);
    if (!hasAnswered) void this.probe().then(() => (this.nextCheckMs = nowMs + PROBE_EVERY_MS));
  }

  /** Checks until the client is closed, so that the state of an idle client stays current. */
  keepChecking(): void {
    if (this.state === "closed") return;
    const checkAgain = (): void => {
      this.stopTimer = undefined;
      this.keepChecking();
    };
    this.stopTimer ??= this.clock.after(PROBE_EVERY_MS, checkAgain, true);
    this.check();
  }
}
