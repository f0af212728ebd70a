import type { DurationHistogram } from "../../../../engine/duration-histogram.ts";
import { currentTrace, type RequestTrace, type Step } from "./trace.ts";

/**
 * Times one command for the replication histogram and for its request's trace. A command *replicates* until its entry
 * is committed and applied. It may then *wait* in the state machine, which does not count as replication.
 */
export class CommandTimer {
  private readonly trace: RequestTrace | undefined = currentTrace();
  private step: Step | undefined;
  private isApplied = false;

  constructor(
    private readonly replicationMs: DurationHistogram,
    private readonly group: number,
    readonly startMs: number,
  ) {
    this.step = this.trace?.step("raft.replicate", group);
  }

  /** Marks each attempt to reach the leader. Undefined unless the request is sampled. */
  get onProposed(): (() => void) | undefined {
    return this.step && (() => this.step?.event("proposed"));
  }

  waiting(nowMs: number): void {
    this.succeeded(nowMs);
    this.step = this.trace?.step("wait", this.group);
  }

  succeeded(nowMs: number): void {
    if (!this.isApplied) this.replicationMs.observe(nowMs - this.startMs);
    this.isApplied = true;
    this.step?.event("applied");
    this.step?.end();
  }

  failed(errorCode: string): void {
    this.step?.end(errorCode);
  }
}
