import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../support/eventually.ts";
import type { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { type ClockSkew, NO_SKEW } from "../support/preloads/skewed-clock.ts";
import type { SimulatedLauncher } from "../support/simulated/launcher.ts";

/** Leases are guaranteed for clocks that drift by at most this share (rule T2, docs/concepts/guarantees.md). */
export const MAX_DRIFT = 0.01;
/** Longer than any pause, since a paused process sees a change only when it resumes. */
const SEEN_MS = 10_000;

/**
 * Steps and drifts the clocks of running nodes by replacing `performance.now` and `Date.now` in a preloaded module.
 * libfaketime works with Bun too, but moves both clocks together and leaks shared memory when a process is killed.
 */
export class Clocks {
  private readonly skews = new Map<string, ClockSkew>();

  /** @param directory holds one control file per node @param simulated has the clocks of simulated nodes */
  constructor(
    private readonly directory: string,
    private readonly simulated?: Pick<SimulatedLauncher, "clockOf">,
  ) {
    mkdirSync(directory, { recursive: true });
  }

  /** The module to preload in each node. The executable also honours `BUN_OPTIONS=--preload`. */
  static readonly preload = join(import.meta.dir, "../support/preloads/skewed-clocks.ts");

  /** Points the preloaded module at the node's control file. */
  environment(id: string): Record<string, string> {
    return { SKEWED_CLOCKS: this.file(id) };
  }

  /** Waits until the node's process, if any, has applied the change. @param change steps add to the earlier ones */
  async change(cluster: ProcessCluster, id: string, change: Partial<Omit<ClockSkew, "change">>): Promise<void> {
    const before = this.skews.get(id) ?? NO_SKEW;
    const skew: ClockSkew = {
      change: before.change + 1,
      wallMs: before.wallMs + (change.wallMs ?? 0),
      monotonicMs: before.monotonicMs + (change.monotonicMs ?? 0),
      drift: change.drift ?? before.drift,
    };
    this.skews.set(id, skew);
    if (this.simulated !== undefined) return this.simulated.clockOf(id).set(skew);
    const file = this.file(id);
    writeFileSync(`${file}.new`, JSON.stringify(skew));
    renameSync(`${file}.new`, file);
    await eventually(() => this.isSeen(cluster, id, skew.change), { deadlineMs: SEEN_MS, what: "the clock change" })
      // A stopped or starting process reads the file at startup.
      .catch(() => undefined);
  }

  private isSeen(cluster: ProcessCluster, id: string, change: number): boolean {
    const pid = cluster.node(id).process?.pid;
    const seen = `${this.file(id)}.${pid}.seen`;
    return existsSync(seen) && Number(readFileSync(seen, "utf8")) >= change;
  }

  private file(id: string): string {
    return join(this.directory, `${id}.clocks`);
  }
}
