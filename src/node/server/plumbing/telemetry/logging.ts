import { CONTROL_GROUP } from "../../../../core/raft/types.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import type { LongTurn } from "../../../engine/turn-watch.ts";

export interface LeaderChange {
  readonly group: number;
  readonly term: number;
  /** Undefined if no leader is known. */
  readonly leader: string | undefined;
  /** The previous leader started a leadership transfer. */
  readonly wasHandedOver: boolean;
}

/** How long a leadership transfer may leave a group without a leader before a warning. It normally takes a few ms. */
const HAND_OVER_MS = 1_000;

/**
 * Logs leader changes. Losing a leader is a warning, unless a transfer completes promptly or this node is stopping. A
 * new leader is logged at `info` if it ends a warning or if this node now leads the control group, otherwise at
 * `debug`.
 */
export class LeaderChangeLogger {
  private readonly leaders = new Map<number, string | undefined>();
  private readonly warned = new Set<number>();
  private readonly timers = new Map<number, ReturnType<typeof setTimeout>>();
  private isStopping = false;

  constructor(
    private readonly log: Logger,
    private readonly self: string,
    private readonly handOverMs = HAND_OVER_MS,
  ) {}

  changed({ group, term, leader, wasHandedOver }: LeaderChange): void {
    const lost = this.leaders.get(group);
    this.leaders.set(group, leader);
    if (leader !== undefined) {
      clearTimeout(this.timers.get(group));
      const leads = leader === this.self;
      const isNotable = this.warned.delete(group) || (leads && group === CONTROL_GROUP);
      this.log[isNotable ? "info" : "debug"]({ group, term, leader }, leads ? "leading" : "following");
      // A term change with no leader before or after is only an election round, and is not logged.
    } else if (lost !== undefined && !this.isStopping) {
      if (wasHandedOver) this.warnUnlessLed(group, term, lost);
      else this.warn(group, term, lost);
    }
  }

  /** Suppresses further warnings, because a stopping node expects to lose contact. */
  stop(): void {
    this.isStopping = true;
    for (const timer of this.timers.values()) clearTimeout(timer);
  }

  private warnUnlessLed(group: number, term: number, lost: string): void {
    clearTimeout(this.timers.get(group));
    const timer = setTimeout(() => this.warn(group, term, lost), this.handOverMs);
    timer.unref();
    this.timers.set(group, timer);
  }

  private warn(group: number, term: number, lost: string): void {
    this.warned.add(group);
    this.log.warn({ group, term, lost }, "no leader");
  }
}

/** The minimum interval between warnings, since a slow disk makes every turn slow. */
const PAUSE_MS = 10_000;

/** Logs rate-limited warnings about long turns (rule D10). The `unsaid` field counts suppressed warnings. */
export class TurnWarnings {
  private warnedMs = Number.NEGATIVE_INFINITY;
  private unsaid = 0;

  constructor(
    private readonly log: Logger,
    private readonly nowMs: () => number,
  ) {}

  warn(turn: LongTurn): void {
    const nowMs = this.nowMs();
    if (nowMs - this.warnedMs < PAUSE_MS) {
      this.unsaid++;
      return;
    }
    const { durationMs, phase, phaseMs, messages, flushedEntries, appliedEntries } = turn;
    const ms = { durationMs: Math.round(durationMs), phase, phaseMs: Math.round(phaseMs) };
    const sizes = { messages, flushedEntries, appliedEntries };
    this.log.warn(
      { ...ms, ...sizes, ...(this.unsaid > 0 && { unsaid: this.unsaid }) },
      "a turn of the loop took too long",
    );
    this.warnedMs = nowMs;
    this.unsaid = 0;
  }
}

/** Demotes peer events to `debug` during shutdown, when disconnects are expected. */
export function whileRunning(log: Logger, isStopping: () => boolean): Logger {
  const unlessStopping =
    (level: "info" | "warn") =>
    (fields: object, message: string): void =>
      log[isStopping() ? "debug" : level](fields, message);
  return {
    debug: (fields, message) => log.debug(fields, message),
    info: unlessStopping("info"),
    warn: unlessStopping("warn"),
    error: (fields, message) => log.error(fields, message),
  };
}

export function logInternalError(log: Logger): (error: unknown, route?: string, traceId?: string) => void {
  return (error, route = "", traceId) =>
    log.error({ error: String(error), route, trace_id: traceId }, "internal error");
}
