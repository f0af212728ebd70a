import { CORRECTIONS_LEVEL } from "../../../kernel/feature-level.ts";
import { decodeRecord, encodeRecord } from "./records.ts";
import type { QueueCommand } from "../../../queue/commands.ts";
import type { QueueResult } from "../../../queue/results.ts";
import type { Schedule } from "../../../queue/types.ts";
import type { ScheduleState } from "../../../queue/views.ts";
import type { FiredShard } from "../embedded/schedule-firer.ts";
import type { QueueCalls } from "./queue-calls.ts";

/** The set and last-fired times, which the script prepends to the output of {@link encodeSchedule}. */
const TIMES_BYTES = 16;
/** The delay and the record's length. */
const HEAD_BYTES = 12;

/** The JSON at the end of a stored schedule. With `overlap`, lua/fire-schedule.lua adds `last` and `skipped`. */
interface Timing extends Omit<Schedule, "id" | "message"> {
  readonly last?: string;
  readonly skipped?: number;
}

/** Encodes a schedule with its message, which lua/fire-schedule.lua publishes. */
export function encodeSchedule({ message, cron, zone, missed, overlap }: Schedule): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  const record = encodeRecord(message);
  head.writeDoubleLE(message.delayMs, 0);
  head.writeUInt32LE(record.length, 8);
  return Buffer.concat([head, record, Buffer.from(JSON.stringify({ cron, zone, missed, overlap }))]);
}

function decodeSchedule(id: string, kept: Buffer): ScheduleState {
  const delayMs = kept.readDoubleLE(TIMES_BYTES);
  const recordAt = TIMES_BYTES + HEAD_BYTES;
  const endsAt = recordAt + kept.readUInt32LE(TIMES_BYTES + 8);
  const { last: _last, skipped = 0, ...when } = JSON.parse(kept.toString("utf8", endsAt)) as Timing;
  const message = { ...decodeRecord(kept.subarray(recordAt, endsAt)), delayMs };
  const schedule = { id, ...when, message };
  return { schedule, setAtMs: kept.readDoubleLE(0), firedAtMs: kept.readDoubleLE(8), skipped };
}

/**
 * This node's copy of all schedules in Redis. Every node proposes due instants and Redis fires each one once (rule T3),
 * so no leader is needed.
 */
export class RedisSchedules implements FiredShard {
  private known: readonly { readonly queue: string; readonly schedules: readonly ScheduleState[] }[] = [];
  /** Redis's clock minus this node's. */
  private aheadMs = 0;
  private loading: Promise<void> | undefined;
  private isStale = false;

  constructor(
    private readonly calls: QueueCalls,
    private readonly wallMs: () => number,
  ) {}

  readonly machine = { allSchedules: () => this.all(), featureLevel: CORRECTIONS_LEVEL };
  readonly client = { submit: (command: QueueCommand) => this.fire(command) };

  leads(): boolean {
    return this.calls.connection.isUsable;
  }

  /** An estimate of Redis's clock. */
  get nowMs(): number {
    return this.wallMs() + this.aheadMs;
  }

  /** A queue's schedules, sorted by id. */
  async of(queue: string): Promise<ScheduleState[]> {
    const { connection, keys } = this.calls;
    const found = await connection.query((redis) => redis.hgetallBuffer(keys.one(queue, "schedules")));
    const schedules = Object.entries(found).map(([id, kept]) => decodeSchedule(id, kept));
    return schedules.sort((a, b) => (a.schedule.id < b.schedule.id ? -1 : 1));
  }

  /** Adds the queue to the set of queues that may have schedules. */
  async list(queue: string): Promise<void> {
    const { connection, keys } = this.calls;
    await connection.query((redis) => redis.sadd(keys.scheduled, queue));
  }

  /** Notifies all nodes, including this one. The periodic reload covers missed notifications. */
  async changed(): Promise<void> {
    const { connection, keys } = this.calls;
    await connection.query((redis) => redis.publish(keys.news, keys.scheduled)).catch(() => {});
  }

  /** Reloads all schedules. Never rejects: after an outage they are reloaded on reconnect. */
  async load(): Promise<void> {
    this.isStale = true;
    this.loading ??= this.readStale()
      .catch(() => {})
      .finally(() => (this.loading = undefined));
    await this.loading;
  }

  private *all() {
    yield* this.known;
  }

  private async fire(command: QueueCommand): Promise<QueueResult> {
    const count = await this.countOf(command);
    // Reload, or the correction would repeat until the next periodic reload.
    if (command.type === "correctSchedule") await this.load();
    return { type: "counted", count: Number(count) };
  }

  private countOf(command: QueueCommand): Promise<unknown> {
    switch (command.type) {
      case "fireSchedule":
        return this.calls.call("fireSchedule", command.queue, [command.id, command.instantMs]);
      case "correctSchedule":
        return this.calls.call("correctSchedule", command.queue, [command.id, command.firedAtMs, command.lastMs]);
      default:
        throw new TypeError(`${command.type} is not a schedule command`);
    }
  }

  private async readStale(): Promise<void> {
    while (this.isStale) {
      this.isStale = false;
      await this.readClock();
      await this.readAll();
    }
  }

  private async readClock(): Promise<void> {
    const askedAtMs = this.wallMs();
    const [seconds, micros] = await this.calls.connection.query((redis) => redis.time());
    const betweenMs = (askedAtMs + this.wallMs()) / 2;
    this.aheadMs = Number(seconds) * 1_000 + Number(micros) / 1_000 - betweenMs;
  }

  private async readAll(): Promise<void> {
    const { connection, keys } = this.calls;
    const queues = await connection.query((redis) => redis.smembers(keys.scheduled));
    const read = queues.map(async (queue) => ({ queue, schedules: await this.of(queue) }));
    this.known = await Promise.all(read);
    for (const { queue, schedules } of this.known) if (schedules.length === 0) await this.forget(queue);
  }

  /** Checks again after unlisting, because a schedule may be set between the first check and the removal. */
  private async forget(queue: string): Promise<void> {
    const { connection, keys } = this.calls;
    await connection.query(async (redis) => {
      await redis.srem(keys.scheduled, queue);
      if ((await redis.exists(keys.one(queue, "schedules"))) === 1) await redis.sadd(keys.scheduled, queue);
    });
  }
}
