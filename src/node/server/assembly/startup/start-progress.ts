import type { Logger } from "../../../../core/kernel/logger.ts";

const REPORT_MS = 2_000;
/** How often the progress is polled. `CatchUp` needs frequent polls to measure how long a shard makes no progress. */
const LOOK_MS = 100;

/** Logs what a slow start is doing, every two seconds, and when it has ended. A quick start logs nothing. */
export class StartProgress {
  private readonly startMs = performance.now();
  private reportedMs = this.startMs;
  private hasReported = false;
  private look: () => string | undefined = () => undefined;
  private readonly timer = setInterval(() => this.tick(), LOOK_MS).unref();

  constructor(private readonly log: Logger) {}

  /** @param look says what the start is doing now, or nothing while it waits for other nodes */
  begin(look: () => string | undefined): void {
    this.tick();
    this.look = look;
  }

  end(): void {
    this.stop();
    if (this.hasReported) this.log.info({ durationMs: this.elapsedMs }, "loaded the data and caught up");
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private get elapsedMs(): number {
    return Math.round(performance.now() - this.startMs);
  }

  private tick(): void {
    const doing = this.look();
    if (doing === undefined || performance.now() - this.reportedMs < REPORT_MS) return;
    this.reportedMs = performance.now();
    this.hasReported = true;
    this.log.info({ elapsedMs: this.elapsedMs }, `not ready yet: ${doing}`);
  }
}
