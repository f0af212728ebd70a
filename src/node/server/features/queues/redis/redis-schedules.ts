import { decodeRecord, encodeRecord } from "./records.ts";
import type { ShardCommand } from "../../../../../core/shard/commands.ts";
import type { ShardResult } from "../../../../../core/shard/results.ts";
import type { Schedule } from "../../../../../core/queue/types.ts";
import type { ScheduleState } from "../../../../../core/queue/views.ts";
import type { FiredShard } from "../embedded/schedule-firer.ts";
import { limitReached } from "../../../../../core/machine/types.ts";
import { isQueueFull } from "../embedded/shard-messages.ts";
import type { QueueCalls } from "./queue-calls.ts";
import type { QueueIndex } from "./queue-index.ts";

/**
 * The size of the two times (when the schedule was set and when it last fired) that the script prepends to the output
 * of {@link encodeSchedule}.
 */
const TIMES_BYTES = 16;
/** The size of an encoded schedule's header: the message's delay and the length of its record. */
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
 * This node's copy of all schedules in Redis. Every node proposes to fire each due time, and Redis fires it only once
 * (rule T3), so no leader is needed.
 */
export class RedisSchedules implements FiredShard {
  private known: readonly { readonly queue: string; readonly schedules: readonly ScheduleState[] }[] = [];
  /** Redis's clock minus this node's. In a Cluster the slowest primary counts, so that no schedule fires early. */
  private aheadMs = 0;
  private loading: Promise<void> | undefined;
  private isStale = false;
  /** The last reload has failed, at least for some queue. */
  private hasGap = false;

  constructor(
    private readonly calls: QueueCalls,
    private readonly index: QueueIndex,
    private readonly wallMs: () => number,
  ) {}

  readonly machine = { queues: { allSchedules: () => this.all() } };
  readonly client = { submit: (command: ShardCommand) => this.fire(command) };

  leads(): boolean {
    return this.calls.router.primaries.some(({ isUsable }) => isUsable);
  }

  /** An estimate of Redis's clock. */
  get nowMs(): number {
    return this.wallMs() + this.aheadMs;
  }

  /** A queue's schedules, sorted by id. */
  async of(queue: string): Promise<ScheduleState[]> {
    const { router, keys } = this.calls;
    const found = await router.query(keys.one(queue, "schedules"), (redis, key) => redis.hgetallBuffer(key));
    const schedules = Object.entries(found).map(([id, kept]) => decodeSchedule(id, kept));
    return schedules.sort((a, b) => (a.schedule.id < b.schedule.id ? -1 : 1));
  }

  /** Adds the queue to the set of queues that may have schedules. */
  async list(queue: string): Promise<void> {
    const { router, keys } = this.calls;
    await router.query(keys.scheduled, (redis, key) => redis.sadd(key, queue), router.replicas ? "kept" : "read");
  }

  /** Reloads all schedules. Never rejects: after a failure, {@link fillGap} retries the reload. */
  async load(): Promise<void> {
    this.isStale = true;
    this.loading ??= this.readStale()
      .catch(() => void (this.hasGap = true))
      .finally(() => (this.loading = undefined));
    await this.loading;
  }

  fillGap(): void {
    if (this.hasGap && this.loading === undefined) void this.load();
  }

  private *all() {
    for (const each of this.known) if (this.calls.isUsable(each.queue, "kept")) yield each;
  }

  private async fire(command: ShardCommand): Promise<ShardResult> {
    let count: unknown;
    try {
      count = await this.runScheduleScript(command);
    } catch (error) {
      if (!isQueueFull(error)) throw error;
      return limitReached("queueMaxMessages");
    }
    // Reload the schedules, or this node would send the same correction again until the next periodic reload.
    if (command.type === "correctSchedule") await this.load();
    return { type: "counted", count: Number(count) };
  }

  private runScheduleScript(command: ShardCommand): Promise<unknown> {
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
      this.isStale = this.hasGap = false;
      await this.readClock();
      await this.readAll();
    }
  }

  private async readClock(): Promise<void> {
    const usable = this.calls.router.primaries.filter(({ isUsable }) => isUsable);
    const clocks = usable.map(async ({ redis }) => {
      const requestedAtMs = this.wallMs();
      const [seconds, micros] = await redis.time();
      return Number(seconds) * 1_000 + Number(micros) / 1_000 - (requestedAtMs + this.wallMs()) / 2;
    });
    if (clocks.length > 0) this.aheadMs = Math.min(...(await Promise.all(clocks)));
  }

  /**
   * Reads the schedules of all listed queues, and of those already known, because a failover may have dropped one from
   * the set. Redis shards that are down are skipped, because their return triggers a reload.
   */
  private async readAll(): Promise<void> {
    const { calls } = this;
    const { router, keys } = calls;
    const before = new Map(this.known.map(({ queue, schedules }) => [queue, schedules]));
    const hasSet = router.isUsable(keys.scheduled);
    const listed = new Set(hasSet ? await router.query(keys.scheduled, (redis, key) => redis.smembers(key)) : []);
    const read = [...new Set([...listed, ...before.keys()])].map(async (queue) => {
      const found = calls.isUsable(queue) ? await this.of(queue).catch(() => void (this.hasGap = true)) : undefined;
      return { queue, schedules: found ?? before.get(queue) ?? [], isRead: found !== undefined };
    });
    const all = await Promise.all(read);
    this.known = all.filter(({ schedules }) => schedules.length > 0);
    for (const { queue, schedules, isRead } of hasSet ? all : []) {
      if (!isRead || listed.has(queue) === schedules.length > 0) continue;
      if (listed.has(queue)) await router.query(keys.scheduled, (redis, key) => redis.srem(key, queue));
      // Do this even if the queue was just removed from the set of scheduled queues, because a schedule may have been
      // added since the queue was read.
      await this.index.enterIfScheduled(queue);
    }
  }
}
