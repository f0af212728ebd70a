import type { Logger } from "../../../../../core/kernel/logger.ts";
import type { ShardCommand } from "../../../../../core/shard/commands.ts";
import type { QueueReader } from "../../../../../core/queue/reader.ts";
import type { ScheduleState } from "../../../../../core/queue/views.ts";
import type { QueueShard } from "../../../plumbing/shards/shard-client.ts";
import { dueInstant } from "../schedules/due-instant.ts";
import { type NextInstant, nextInstantOf } from "../schedules/next-instant.ts";

export interface FiredShard {
  readonly client: Pick<QueueShard["client"], "submit">;
  readonly machine: { readonly queues: Pick<QueueReader, "allSchedules"> };
  /** Whether this node leads the shard and has applied all earlier entries. */
  leads(): boolean;
}

/** A schedule with `missed: "skip"` fires at most this late, which allows for a leader election. */
const SKIP_AFTER_MS = 10_000;
/**
 * If a schedule's stored time is further in the future than this, a wrong clock wrote it, and it is reset. If it is
 * ahead by less, the schedule waits instead, so that no due time fires twice.
 */
const AHEAD_MS = 60_000;

/**
 * The minimum and maximum delay before retrying after a limit has refused a schedule's message. Each attempt costs an
 * entry in the log.
 */
const FIRST_RETRY_MS = 250;
const LAST_RETRY_MS = 2_000;

interface Known {
  readonly cron: string;
  readonly zone: string;
  readonly next: NextInstant;
  /** The schedule's due times up to this time have been fired or skipped. */
  sinceMs: number;
  /** The schedule's next due time, cached. */
  notBeforeMs: number;
  firing: boolean;
  /** The pause after the last refusal, or 0 if the last attempt was not refused. */
  retryMs: number;
  /** The last tick in which the schedule still existed. */
  seenIn: number;
}

/**
 * Proposes the due schedules of the shards that this node leads (rule T3). The leader evaluates the calendar; the state
 * machine ensures that each due time fires once, even if two leaders propose it.
 */
export class ScheduleFirer {
  /** When the next schedule is due, as of the last tick. A schedule that is firing does not count. */
  dueAtMs: number = Number.POSITIVE_INFINITY;
  private readonly known = new Map<string, Known>();
  private ticks = 0;

  constructor(
    private readonly shards: readonly FiredShard[],
    private readonly log: Logger,
  ) {}

  tick(wallMs: number): void {
    this.dueAtMs = Number.POSITIVE_INFINITY;
    this.ticks += 1;
    for (const shard of this.shards) {
      if (!shard.leads()) continue;
      for (const { queue, schedules } of shard.machine.queues.allSchedules()) {
        for (const state of schedules) {
          const known = this.knownOf(queue, state);
          known.seenIn = this.ticks;
          this.fireIfDue(shard, queue, state, known, wallMs);
          if (!known.firing) this.dueAtMs = Math.min(this.dueAtMs, known.notBeforeMs);
        }
      }
    }
    for (const [key, { seenIn }] of this.known) if (seenIn < this.ticks) this.known.delete(key);
  }

  private fireIfDue(shard: FiredShard, queue: string, state: ScheduleState, known: Known, wallMs: number): void {
    if (known.firing) return;
    const sinceMs = Math.max(state.setAtMs, state.firedAtMs);
    if (sinceMs > wallMs + AHEAD_MS) {
      this.correct(shard, queue, state, known, wallMs);
      return;
    }
    // This node's own clock was ahead and has been set back, so discard the progress that was cached while it was
    // wrong.
    if (known.sinceMs > wallMs + AHEAD_MS) Object.assign(known, { sinceMs, notBeforeMs: 0 });
    if (wallMs < known.notBeforeMs) return;
    const due = dueInstant(known.next, known.sinceMs, wallMs);
    known.notBeforeMs = due === undefined ? (known.next(known.sinceMs) ?? Number.POSITIVE_INFINITY) : 0;
    if (due === undefined) return;
    if (state.schedule.missed === "skip" && wallMs - due > SKIP_AFTER_MS) {
      known.sinceMs = due;
      known.notBeforeMs = known.next(due) ?? Number.POSITIVE_INFINITY;
      return;
    }
    this.submit(shard, known, { type: "fireSchedule", queue, id: state.schedule.id, instantMs: due }, wallMs);
  }

  private correct(shard: FiredShard, queue: string, state: ScheduleState, known: Known, wallMs: number): void {
    const { schedule, setAtMs, firedAtMs } = state;
    const aheadMs = Math.max(setAtMs, firedAtMs) - wallMs;
    this.log.warn(
      { queue, schedule: schedule.id, aheadMs },
      "a schedule was set or fired by a clock that was ahead; resetting it to this node's clock",
    );
    const lastMs = dueInstant(known.next, 0, wallMs) ?? 0;
    this.submit(shard, known, { type: "correctSchedule", queue, id: schedule.id, firedAtMs, lastMs, wallMs }, wallMs);
  }

  private submit(
    shard: FiredShard,
    known: Known,
    command: Extract<ShardCommand, { type: "fireSchedule" | "correctSchedule" }>,
    wallMs: number,
  ): void {
    known.firing = true;
    shard.client.submit(command).then(
      (result) => {
        known.firing = false;
        if (command.type !== "fireSchedule") return;
        if (result.type !== "counted") return this.retryLater(command, known, wallMs);
        known.retryMs = 0;
        known.sinceMs = Math.max(known.sinceMs, command.instantMs);
      },
      (error: unknown) => {
        known.firing = false;
        const { queue, id } = command;
        this.log.warn({ queue, schedule: id, error: String(error) }, "a schedule could not fire; retrying");
      },
    );
  }

  /**
   * Backs off after a limit has refused a schedule's message. The retry fires for the latest due time that has passed
   * by then.
   */
  private retryLater({ queue, id }: { queue: string; id: string }, known: Known, wallMs: number): void {
    if (known.retryMs === 0)
      this.log.warn({ queue, schedule: id }, "a schedule waits, because its queue or shard is full");
    known.retryMs = Math.min(Math.max(2 * known.retryMs, FIRST_RETRY_MS), LAST_RETRY_MS);
    known.notBeforeMs = wallMs + known.retryMs;
  }

  private knownOf(queue: string, { schedule, setAtMs, firedAtMs }: ScheduleState): Known {
    const { id, cron, zone } = schedule;
    const key = `${queue}\n${id}`;
    let known = this.known.get(key);
    const sinceMs = Math.max(setAtMs, firedAtMs);
    if (known?.cron !== cron || known.zone !== zone) {
      known = { cron, zone, next: readNext(cron, zone), sinceMs, notBeforeMs: 0, firing: false, retryMs: 0, seenIn: 0 };
      this.known.set(key, known);
    }
    if (sinceMs > known.sinceMs) {
      known.sinceMs = sinceMs;
      known.notBeforeMs = 0;
    }
    return known;
  }
}

/**
 * Parses a cron expression. If another version accepted it but this one cannot parse it, the schedule never fires on
 * this node.
 */
function readNext(cron: string, zone: string): NextInstant {
  try {
    return nextInstantOf(cron, zone);
  } catch {
    return () => undefined;
  }
}
