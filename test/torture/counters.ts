import type { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { call } from "../support/cluster/node-client.ts";
import type { CountersRecord, History } from "./history.ts";

const INTERVAL_MS = 700;
const TIMEOUT_MS = 1_000;
/** The metrics that show what a run exercised. */
const told = /^(configuration|repairs?|snapshots)_.*total$/;
/** Distinguishes a node's processes. */
const STARTED = "process_start_time_seconds";

/** Sums the nodes' counters across restarts. Increments just before a kill may be missed. */
export class Counters {
  private readonly totals: Record<string, number> = {};
  /** Each node's last sample. */
  private readonly last = new Map<string, Readonly<Record<string, number>>>();
  private readonly running: Promise<unknown>;
  private stopping = false;

  constructor(
    private readonly cluster: Pick<ProcessCluster, "ids" | "url">,
    private readonly history: History,
  ) {
    this.running = Promise.all(cluster.ids.map((id) => this.watch(id)));
  }

  async end(): Promise<void> {
    this.stopping = true;
    await this.running;
    this.history.add<CountersRecord>({ type: "counters", totals: this.totals });
  }

  private async watch(id: string): Promise<void> {
    for (;;) {
      const isLast = this.stopping;
      const url = `${this.cluster.url(id)}/metrics?format=json`;
      const reply = await call<Record<string, unknown>>("GET", url, { timeoutMs: TIMEOUT_MS }).catch(() => undefined);
      if (reply?.status === 200) this.take(id, reply.body);
      if (isLast) return;
      await Bun.sleep(INTERVAL_MS);
    }
  }

  private take(id: string, metrics: Readonly<Record<string, unknown>>): void {
    const known = this.last.get(id) ?? {};
    // Detect restarts by start time: a new process may already have reached the old count, as with repairs.
    const before = known[STARTED] === metrics[STARTED] ? known : {};
    const now: Record<string, number> = {};
    for (const [name, value] of Object.entries(metrics)) {
      if (typeof value !== "number") continue;
      if (name === STARTED) now[name] = value;
      if (!told.test(name)) continue;
      now[name] = value;
      this.totals[name] = (this.totals[name] ?? 0) + value - (before[name] ?? 0);
    }
    this.last.set(id, now);
  }
}
