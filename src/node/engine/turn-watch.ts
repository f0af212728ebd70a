import { DurationHistogram } from "./duration-histogram.ts";

/**
 * The phases of a turn. `inbox`: peer messages and finished flushes. `pump`: ticks, proposals and effects. `send`:
 * frames to peers. `flush`: the log write and its fdatasync. `apply`: the state machines and replies.
 */
export const turnPhases = ["inbox", "pump", "send", "flush", "apply"] as const;
export type TurnPhase = (typeof turnPhases)[number];

/** A turn should take no longer than this, because heartbeats and requests wait for it (rule D10). */
export const TURN_BUDGET_MS = 20;

/** Describes a turn that exceeded the budget, for the operator's log. */
export interface LongTurn {
  readonly durationMs: number;
  /** The longest of its phases. */
  readonly phase: TurnPhase;
  readonly phaseMs: number;
  /** The work done in the turn. */
  readonly messages: number;
  readonly flushedEntries: number;
  readonly appliedEntries: number;
}

const TURN_BOUNDS_MS = [0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 50, 100, 250, 1000];

/** Times every turn and its phases, with one clock read per phase and no allocation. */
export class TurnWatch {
  readonly durationMs = new DurationHistogram(TURN_BOUNDS_MS);
  /** The longest turn since the start, in ms. */
  longestMs = 0;
  /** Whether a turn has begun and not yet ended. */
  isRunning = false;
  /** The number of turns that exceeded `TURN_BUDGET_MS`, counted under their longest phase. */
  readonly overBudget: Record<TurnPhase, number> = { inbox: 0, pump: 0, send: 0, flush: 0, apply: 0 };
  private readonly spentMs: Record<TurnPhase, number> = { inbox: 0, pump: 0, send: 0, flush: 0, apply: 0 };
  private startMs = 0;
  private lapMs = 0;

  constructor(private readonly nowMs: () => number) {}

  begin(nowMs: number): void {
    this.isRunning = true;
    this.startMs = nowMs;
    this.lapMs = nowMs;
    for (const phase of turnPhases) this.spentMs[phase] = 0;
  }

  /** Attributes the time since the last lap to `phase`. */
  lap(phase: TurnPhase): void {
    const nowMs = this.nowMs();
    this.spentMs[phase] += nowMs - this.lapMs;
    this.lapMs = nowMs;
  }

  /** Call after the last lap. @returns the turn, if it exceeded the budget */
  end(): Pick<LongTurn, "durationMs" | "phase" | "phaseMs"> | undefined {
    this.isRunning = false;
    const durationMs = this.lapMs - this.startMs;
    this.durationMs.observe(durationMs);
    if (durationMs > this.longestMs) this.longestMs = durationMs;
    if (durationMs <= TURN_BUDGET_MS) return undefined;
    let longest: TurnPhase = "inbox";
    for (const phase of turnPhases) if (this.spentMs[phase] > this.spentMs[longest]) longest = phase;
    this.overBudget[longest]++;
    return { durationMs, phase: longest, phaseMs: this.spentMs[longest] };
  }
}
