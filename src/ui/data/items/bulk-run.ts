import { messageOf } from "../../../core/kernel/thrown.ts";
import type { Caller } from "../../../library/client/caller.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import { count, plural, visible } from "../../format.ts";
import type { BulkPlan, Planner } from "./bulk.ts";

export interface BulkWords {
  readonly noun: string;
  readonly pastTense: string;
}

/** Counts the items of a bulk action, runs its steps, and says what has happened. */
export class BulkRun {
  phase: "counting" | "counted" | "running" | "failed" | "ended" = "counting";
  plan: BulkPlan = { total: 0 };
  changed = 0;
  skipped = 0;
  failure = "";
  private awaited = 0;
  private skipReason = "";
  private isStopped = false;
  private isUncertain = false;
  private hasStepped = false;

  /** @param onEnd gets the outcome, unless the run is stopped before it has begun */
  constructor(
    private readonly words: BulkWords,
    private readonly onChange: () => void,
    private readonly onEnd: (outcome: string) => void,
  ) {}

  get canStart(): boolean {
    return (this.phase === "counted" || this.phase === "failed") && this.plan.step !== undefined && this.plan.total > 0;
  }

  async count(planner: Planner, caller: Caller | undefined): Promise<void> {
    try {
      for await (const plan of planner(connected(caller))) {
        if (this.isStopped) return;
        this.plan = plan;
        this.onChange();
      }
    } catch (error) {
      this.failure = `${visible(messageOf(error))} Nothing was changed.`;
    }
    this.phase = "counted";
    this.onChange();
  }

  /**
   * Starts the run, or resumes it after a failure. @param caller returns the client of a node that currently answers
   */
  async start(caller: () => Caller | undefined): Promise<void> {
    const { step } = this.plan;
    if (!this.canStart || step === undefined) return;
    this.phase = "running";
    this.failure = "";
    try {
      if (!this.hasStepped && (await this.hasGrown(connected(caller())))) return;
      this.hasStepped = true;
      for (let isLast = false; !isLast;) {
        if (this.isStopped) return this.end("Stopped. ");
        this.onChange();
        const done = await step(connected(caller()));
        this.changed += done.changed;
        this.skipped += done.skipped ?? 0;
        this.awaited += done.awaited ?? 0;
        if (done.skipped) this.skipReason = done.skipReason ?? "";
        ({ isLast } = done);
      }
      this.end("");
    } catch (error) {
      this.isUncertain ||= !(error instanceof MufakatError && error.outcome === "definite");
      this.failure = visible(messageOf(error));
      this.phase = "failed";
      if (this.isStopped) this.stop();
      this.onChange();
    }
  }

  /** Stops after the current step. A step in flight still takes effect, and its items are counted. */
  stop(): void {
    this.isStopped = true;
    if (this.phase === "failed") this.end(`${this.failure} `);
  }

  /**
   * Counts the matches again, and returns whether there are more than the user confirmed. If so, the user must confirm
   * again.
   */
  private async hasGrown(caller: Caller): Promise<boolean> {
    this.onChange();
    const total = (await this.plan.recount?.(caller)) ?? 0;
    if (total <= this.plan.total) return false;
    this.plan = { ...this.plan, total };
    this.failure = `By now, ${plural(total, this.words.noun)} match. Nothing was changed.`;
    this.phase = "counted";
    this.onChange();
    return true;
  }

  private end(preface: string): void {
    const { changed, awaited, plan, words } = this;
    const skipped = this.skipped - awaited;
    const portion =
      changed < plan.total ? `${count(changed)} of ${plural(plan.total, words.noun)}` : plural(changed, words.noun);
    const doubt = this.isUncertain ? " One step is unconfirmed, so it may be more." : "";
    const rest = skipped === 0 ? "" : ` Skipped ${count(skipped)}. ${visible(this.skipReason)}`;
    const left = awaited === 0 ? "" : ` Left ${awaitedText(awaited)}`;
    this.phase = "ended";
    this.onEnd(`${preface}${words.pastTense} ${portion}.${doubt}${left}${rest}`);
  }
}

/** Completes a sentence that begins with "Left" or "This leaves". */
export function awaitedText(jobs: number): string {
  return `${plural(jobs, "job")} for which a parent waits, and without which it would run. Remove the parents instead, or decide on each job's page.`;
}

function connected(caller: Caller | undefined): Caller {
  if (caller === undefined) throw new MufakatError("no_connection", "No node answers.");
  return caller;
}
