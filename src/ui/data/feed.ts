import { Caller } from "../../library/client/caller.ts";
import { systemClock as clock } from "../../library/client/clock.ts";
import type { MufakatError } from "../../library/client/errors.ts";
import type { Output } from "../../library/client/operations.ts";
import { socketTransport } from "../../library/client/socket-transport.ts";
import type { Transport } from "../../library/client/transport.ts";
import { type Rates, ratesBetween } from "../../core/kernel/rates.ts";
import type { Figures } from "./rates.ts";
import { Track } from "./track.ts";

/**
 * The options of a poll. It is not retried, because the next poll follows soon. After a timeout, the page drops that
 * node's figures.
 */
export const POLL = { timeoutMs: 3_000, retryMs: 0 } as const;
/** The options for larger replies, such as a history or a page of a listing, which need a longer timeout. */
export const HISTORY_READ = { timeoutMs: 10_000, retryMs: 0 } as const;
/** The shortest interval over which a rate is computed. Over a shorter one, the rates would fluctuate. */
const MIN_RATE_MS = 450;

/** The page's connection to one node. It holds that node's current figures, or none, as after a failed poll. */
export class Feed {
  readonly caller: Caller;
  readonly track: Track;
  /** The node's id and the cluster's id are kept after a failed poll. */
  nodeId: string | undefined;
  clusterId: Figures["cluster"]["cluster_id"] | undefined;
  figures: Figures | undefined;
  /** When `figures` arrived, by `Date.now`. */
  readAtMs = 0;
  rates: Rates | undefined;
  rights: Output<"node.rights"> | undefined;
  error: MufakatError | undefined;
  private baseline: Figures | undefined;
  private state: "idle" | "polling" | "outdated" = "idle";

  /** @param onNews is called when the node announces other leaders, or the connection breaks */
  constructor(
    url: string,
    token: string | undefined,
    private readonly onChange: () => void,
    onNews: () => void,
    onHistory: () => void,
  ) {
    const open = socketTransport({ clock, WebSocket, token });
    const transport: Transport = (address, events) =>
      open(address, {
        signal: events.signal,
        onView: (view) => {
          events.onView(view);
          onNews();
        },
        onBroken: (why) => {
          events.onBroken(why);
          if (this.figures === undefined) return;
          this.forget();
          onNews();
        },
      });
    this.caller = new Caller({ urls: [url], clock, transport, discover: false, followLeaders: false });
    this.track = new Track(
      async () => this.caller.call("node.history", {}, HISTORY_READ),
      () => {
        onHistory();
        onChange();
      },
    );
  }

  /** Polls the node. If a poll is already in flight, one more follows when it ends. */
  poll(): void {
    // Stop polling after a 401. The token would be refused again, and the audit log would count each denial.
    if (this.error?.status === 401) return;
    const wasIdle = this.state === "idle";
    this.state = wasIdle ? "polling" : "outdated";
    if (wasIdle) void this.read();
  }

  private async read(): Promise<void> {
    try {
      const [figures, rights] = await Promise.all([
        this.caller.call("node.figures", {}, POLL),
        this.rights ?? this.caller.call("node.rights", {}, POLL),
      ]);
      this.rights = rights;
      this.accept(figures);
    } catch (error) {
      this.error = error as MufakatError;
      this.forget();
    }
    const isOutdated = this.state === "outdated";
    this.state = "idle";
    if (isOutdated && this.error === undefined) this.poll();
  }

  private accept(figures: Figures): void {
    const { baseline } = this;
    this.figures = figures;
    this.readAtMs = Date.now();
    if (this.nodeId !== figures.cluster.node_id) this.track.clear();
    this.nodeId = figures.cluster.node_id;
    this.clusterId = figures.cluster.cluster_id;
    this.error = undefined;
    if (baseline === undefined || Math.abs(figures.uptime_ms - baseline.uptime_ms) >= MIN_RATE_MS) {
      this.rates = baseline && ratesBetween(baseline, figures);
      this.baseline = figures;
    }
    this.track.add(figures);
    this.onChange();
  }

  private forget(): void {
    this.figures = this.rates = this.baseline = this.rights = undefined;
    this.track.interrupt();
    this.onChange();
  }
}
