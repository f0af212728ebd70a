import { inspect } from "node:util";
import type { FailureRecord, History } from "./history.ts";

/** Records whatever would otherwise end a run without a verdict: an exception, an endless wait or an uncaught error. */
export class Supervisor implements Disposable {
  private readonly late = Promise.withResolvers<string>();
  private timer: ReturnType<typeof setTimeout> | undefined;
  private phase = "the start";

  constructor(private readonly history: Pick<History, "add" | "nowUs">) {
    // The clients run in this process, so an error in one of their callbacks would end it.
    process.on("uncaughtException", this.onUncaught);
    process.on("unhandledRejection", this.onUncaught);
  }

  /** Begins a phase, whose deadline replaces that of the last one. */
  begin(phase: string, deadlineMs: number): void {
    this.phase = phase;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.late.resolve(`${phase} did not end within ${deadlineMs / 1_000} s`), deadlineMs);
  }

  /** Resolves when the work has ended or failed, or a phase has missed its deadline. */
  async watch(work: Promise<void>): Promise<void> {
    const ended = work.then(
      () => undefined,
      (error: unknown) => `${this.phase} failed: ${inspect(error)}`,
    );
    const failure = await Promise.race([ended, this.late.promise]);
    if (failure !== undefined) this.record(failure);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.timer);
    process.removeListener("uncaughtException", this.onUncaught);
    process.removeListener("unhandledRejection", this.onUncaught);
  }

  private readonly onUncaught = (error: unknown): void => {
    this.record(`nothing caught an error during ${this.phase}: ${inspect(error)}`);
  };

  private record(what: string): void {
    this.history.add<FailureRecord>({ type: "failure", what, at_us: this.history.nowUs() });
  }
}
