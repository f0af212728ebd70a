import { MufakatError } from "../../../library/client/index.ts";
import { pause } from "../../support/pause.ts";
import { Latencies } from "./latencies.ts";
import type { Load, Workload } from "./workloads.ts";

/** A step can fail without any I/O. Without this pause, the loop that repeats it would starve the event loop. */
const PAUSE_AFTER_FAILURE_MS = 10;

/** Repeats a workload's step in several concurrent loops ("lanes"). The figures can be read while it runs. */
export class ClosedLoop {
  /** The latencies of the operations that succeeded. */
  readonly latencies = new Latencies();
  /** The number of failed operations, by error code. */
  readonly failures = new Map<string, number>();
  private startMs: number | undefined;

  constructor(
    private readonly workload: Workload,
    private readonly load: Load,
  ) {}

  get elapsedMs(): number {
    return this.startMs === undefined ? 0 : performance.now() - this.startMs;
  }

  /**
   * Runs the workload for the duration. It then waits for the steps in flight, so that a stall at the end shows in the
   * figures.
   *
   * @throws {MufakatError} if a first, uncounted step fails: the cluster cannot run this workload
   */
  async run(durationMs: number, signal: AbortSignal): Promise<void> {
    await this.workload.step(0);
    this.startMs = performance.now();
    const lanes = Array.from({ length: this.load.lanes }, async (_, lane) => {
      while (!signal.aborted && this.elapsedMs < durationMs) await this.step(lane);
    });
    await Promise.all(lanes);
  }

  private async step(lane: number): Promise<void> {
    const { batch } = this.load;
    const startMs = performance.now();
    try {
      await this.workload.step(lane);
      this.latencies.add(performance.now() - startMs, batch);
    } catch (error) {
      if (!(error instanceof MufakatError)) throw error;
      this.failures.set(error.code, (this.failures.get(error.code) ?? 0) + batch);
      await pause(PAUSE_AFTER_FAILURE_MS);
    }
  }
}
