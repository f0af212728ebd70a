import type { CancelSignal } from "../../../../../core/kernel/interrupt.ts";
import type {
  QueryOptions,
  BrowseRequest,
  ChangeOptions,
  Durability,
  QueueBackend,
  QueueCapabilities,
  ReceiveRequest,
  Subscribed,
  SubscribeOptions,
  SubscribeRequest,
} from "../backend.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import type { RedisArgument } from "../../../../io/redis/connection.ts";
import type { RedisRouter } from "../../../../io/redis/router.ts";
import { encodeRecord } from "./records.ts";
import type { QueueBounds } from "../../../../../core/queue/bounds.ts";
import type { BasicCommand } from "../../../../../core/queue/commands.ts";
import { COUNTERS, type QueueCounters } from "../../../../../core/queue/queue.ts";
import { DEFAULT_SETTINGS } from "../../../../../core/queue/settings.ts";
import type { QueueSettings } from "../../../../../core/queue/queue-settings.ts";
import type {
  Delivery,
  DropResult,
  MessageState,
  MessageView,
  NewMessage,
  Published,
  QueueStatistics,
  Receipt,
  RedriveResult,
  Schedule,
  ScheduleView,
  Settlement,
  SettlementResult,
  WorkerView,
} from "../../../../../core/queue/types.ts";
import { viewSchedule } from "../../../../../core/queue/views.ts";
import { checkAttributes, checkSettings } from "../capabilities.ts";
import { endsOf } from "../embedded/shard-messages.ts";
import { browse, lookAt } from "./browse.ts";
import { dropOne } from "./drop.ts";
import { searchRedis } from "./search.ts";
import { SCRIPTS_LEVEL, SETTING_NAMES } from "./functions.ts";
import { INSTANCE, messageId, messageNumber } from "./message-ids.ts";
import { decodeEnds, isReceiptOf, receiptInputs } from "./receipts.ts";
import { NO_WAITERS } from "./reception.ts";
import { RedisParts, type RedisQueuesDependencies } from "./redis-parts.ts";
import { encodeSchedule } from "./redis-schedules.ts";
import { subscribe } from "./subscribe.ts";
import { left } from "./upkeep.ts";
import { listWorkers } from "./workers.ts";

/**
 * Queues stored in Redis, with the same semantics as the embedded queues. Each operation is an atomic Lua script
 * that uses Redis's clock, so any node can serve any queue. Nodes hold no queue state except their waiting receivers.
 */
export class RedisQueues implements QueueBackend {
  readonly capabilities: QueueCapabilities = {
    level: SCRIPTS_LEVEL,
    search: async (queue) => searchRedis(this.parts.calls, queue),
  };

  constructor(private readonly parts: RedisParts) {}

  get durability(): Durability {
    return this.router.durability;
  }

  get replicas(): number | undefined {
    return this.router.replicas;
  }

  get router(): RedisRouter {
    return this.parts.router;
  }

  async publish(
    queue: string,
    messages: readonly NewMessage[],
    options: ChangeOptions = {},
  ): Promise<readonly Published[]> {
    checkAttributes(this.capabilities, messages);
    const { keys, calls } = this.parts;
    const places = messages.flatMap(({ dedupeId }) => (dedupeId === undefined ? [] : [keys.dedupe(queue, dedupeId)]));
    const inputs = messages.flatMap((message) => [
      encodeRecord(message),
      message.delayMs,
      message.dedupeId === undefined ? 0 : 1,
    ]);
    const command = { type: "publish", queue, wallMs: 0, messages } as const;
    const reply = await calls.call("publish", queue, inputs, { keys: places, idempotency: { options, command } });
    const numbers = reply as readonly number[];
    return messages.map((_, index) => ({
      id: messageId(queue, numbers[2 * index] ?? 0),
      duplicate: numbers[2 * index + 1] === 1,
    }));
  }

  async receive(queue: string, request: ReceiveRequest, { signal }: QueryOptions = {}): Promise<readonly Delivery[]> {
    if (signal?.aborted === true) throw new QueueError("aborted");
    const { max, waitMs, visibilityMs } = request;
    const deliveries =
      waitMs > 0
        ? await this.parts.receivers.receive(queue, request, signal)
        : (await this.parts.reception.take(queue, { max, visibilityMs, receivers: NO_WAITERS })).deliveries;
    // The cast undoes type narrowing: the signal may have been aborted during the await.
    if ((signal as CancelSignal | undefined)?.aborted !== true) return deliveries;
    await this.giveBack(deliveries.map(({ receipt }) => receipt));
    throw new QueueError("aborted");
  }

  subscribe(queue: string, request: SubscribeRequest, options: SubscribeOptions = {}): Promise<Subscribed> {
    return subscribe(this.parts, queue, request, options);
  }

  /** Retried in the background if Redis is unavailable. */
  giveBack(receipts: readonly Receipt[]): Promise<readonly Receipt[]> {
    return this.parts.giveBack(receipts.filter(({ shard }) => shard === INSTANCE));
  }

  async settle(
    queue: string,
    receipts: readonly Receipt[],
    settlement: Settlement,
    options: ChangeOptions = {},
  ): Promise<readonly SettlementResult[]> {
    const isOwn = (receipt: Receipt): boolean => isReceiptOf(receipt, queue);
    const own = receipts.filter(isOwn);
    if (own.length === 0) return receipts.map(() => "unknown_receipt");
    const reason = "reason" in settlement ? settlement.reason : undefined;
    const inputs = [settlement.type, valueOf(settlement), reason ?? "", ...receiptInputs(own)];
    const command = { type: "settle", queue, receipts: own, settlement } as const;
    const ends = (await this.change("settle", queue, inputs, options, command)) as readonly number[];
    return endsOf(receipts, isOwn, decodeEnds(ends));
  }

  async browse(queue: string, request: BrowseRequest): Promise<readonly MessageView[]> {
    return browse(this.parts.calls, queue, request);
  }

  async statistics(queue: string): Promise<QueueStatistics> {
    const reply = await this.parts.calls.call("statistics", queue, [], { isRead: true, needs: left.due });
    return statisticsOf(queue, reply as readonly number[]);
  }

  workers(queue: string): Promise<readonly WorkerView[]> {
    return listWorkers(this.parts.calls, queue);
  }

  /** Lists queues. In a Redis Cluster, it omits those on a Redis shard that is down or in a hash slot that is stuck. */
  async list(request: { prefix: string; after: string; limit: number }): Promise<QueueStatistics[]> {
    const { index, calls, router } = this.parts;
    const read = async (name: string): Promise<QueueStatistics[]> => {
      try {
        return router.isCluster && !calls.isUsable(name) ? [] : [await this.statistics(name)];
      } catch (error) {
        if (router.isCluster && error instanceof QueueError && error.code === "store_unavailable") return [];
        throw error;
      }
    };
    const found: QueueStatistics[] = [];
    for (let after: string | undefined = request.after; after !== undefined && found.length < request.limit;) {
      const names: string[] = await index.page({ ...request, after });
      found.push(...(await Promise.all(names.map(read))).flat());
      after = names[request.limit - 1];
    }
    return found.slice(0, request.limit);
  }

  async settings(queue: string): Promise<QueueSettings> {
    return settingsOf(await this.parts.calls.call("configure", queue, [], { isRead: true }));
  }

  async configure(queue: string, changes: Partial<QueueSettings>, options: ChangeOptions = {}): Promise<QueueSettings> {
    checkSettings(this.capabilities, changes);
    const inputs = Object.entries(changes).flat();
    return settingsOf(await this.change("configure", queue, inputs, options, { type: "configure", queue, changes }));
  }

  async defaultBounds(): Promise<readonly QueueBounds[]> {
    return [await this.parts.calls.defaultBounds.read()];
  }

  setDefaultBounds(changes: Partial<QueueBounds>): Promise<void> {
    return this.parts.calls.defaultBounds.write(changes);
  }

  async pause(queue: string, paused: boolean, options: ChangeOptions = {}): Promise<void> {
    await this.change("pause", queue, [paused ? 1 : 0], options, { type: "pause", queue, paused });
  }

  async purge(queue: string, part: "live" | "dead", options: ChangeOptions = {}): Promise<number> {
    const { calls, keys } = this.parts;
    const command = { type: "purge", queue, part } as const;
    const call = { keys: [keys.dropped(queue)], idempotency: { options, command } };
    try {
      return Number(await calls.call("purge", queue, [part, ""], call));
    } catch (error) {
      if (!(error instanceof Error) || !error.message.startsWith("PAGES")) throw error;
      // The reply for an idempotent retry is stored only after the last page, so a retry that arrives before then
      // continues the purge.
      const purged = await this.purgePages(queue);
      // The purge has taken effect, so omit `sender`: this last call must not be refused for arriving late.
      const last = { ...call, idempotency: { options: { ...options, sender: undefined }, command } };
      return Number(await calls.call("purge", queue, [part, purged], last));
    }
  }

  async redrive(queue: string, max: number, options: ChangeOptions = {}): Promise<number> {
    return Number(await this.change("redrive", queue, [max], options, { type: "redrive", queue, max }));
  }

  async message(queue: string, id: string): Promise<MessageView | undefined> {
    return lookAt(this.parts.calls, queue, id);
  }

  async dropMessage(queue: string, id: string, options: ChangeOptions = {}, state?: MessageState): Promise<DropResult> {
    const message = messageNumber(queue, id);
    if (message === 0) return "not_found";
    return dropOne(this.parts.calls, queue, message, options, state);
  }

  async redriveMessage(queue: string, id: string, options: ChangeOptions = {}): Promise<RedriveResult> {
    const message = messageNumber(queue, id);
    if (message === 0) return "not_found";
    const command = { type: "redriveMessage", queue, message } as const;
    const end = Number(await this.change("redrive", queue, ["", message], options, command));
    return end === 1 ? "done" : end === -1 ? "not_dead" : "not_found";
  }

  async setSchedule(queue: string, schedule: Schedule, options: ChangeOptions = {}): Promise<void> {
    checkAttributes(this.capabilities, [schedule.message]);
    const { schedules, index } = this.parts;
    const command = { type: "setSchedule", queue, wallMs: 0, schedule } as const;
    // Add the queue to the set of scheduled queues first, in case this node crashes right after the write. Add it again
    // afterwards, because another node may have found no schedule yet and removed it.
    await schedules.list(queue);
    await this.change("setSchedule", queue, [schedule.id, encodeSchedule(schedule)], options, command);
    // The schedule is set, so a definite error would be wrong (rule Q2).
    await schedules.list(queue).catch(() => Promise.reject(new QueueError("outcome_unknown")));
    await index.schedulesChanged();
  }

  async removeSchedule(queue: string, id: string, options: ChangeOptions = {}): Promise<boolean> {
    const count = await this.change("removeSchedule", queue, [id], options, { type: "removeSchedule", queue, id });
    await this.parts.index.schedulesChanged();
    return Number(count) > 0;
  }

  async schedules(queue: string): Promise<readonly ScheduleView[]> {
    return (await this.parts.schedules.of(queue)).map(viewSchedule);
  }

  async close(): Promise<void> {
    await this.parts.close();
  }

  private async purgePages(queue: string): Promise<number> {
    const { calls } = this.parts;
    // First complete the `places` index, through which the purge finds grouped and delayed messages.
    await calls.call("statistics", queue, [], { isRead: true, needs: left.places });
    let [sum, upTo] = [0, ""];
    do {
      const reply = await calls.call("purgePage", queue, [upTo]);
      const [dropped, next] = reply as [number, Buffer];
      sum += dropped;
      upTo = next.toString("latin1");
    } while (upTo !== "");
    return sum;
  }

  private change(
    name: "settle" | "configure" | "pause" | "redrive" | "setSchedule" | "removeSchedule",
    queue: string,
    inputs: readonly RedisArgument[],
    options: ChangeOptions,
    command: BasicCommand,
  ): Promise<unknown> {
    return this.parts.calls.call(name, queue, inputs, { idempotency: { options, command } });
  }
}

/** @throws {StartError} if Redis is reachable but misconfigured */
export async function openRedisQueues(deps: RedisQueuesDependencies): Promise<RedisQueues> {
  const parts = new RedisParts(deps);
  try {
    await parts.start();
    return new RedisQueues(parts);
  } catch (error) {
    await parts.close();
    throw error;
  }
}

function valueOf(settlement: Settlement): number | "" {
  switch (settlement.type) {
    case "ack":
    case "deadLetter":
      return "";
    case "nack":
      return settlement.delayMs ?? "";
    case "extend":
      return settlement.visibilityMs;
  }
}

function settingsOf(reply: unknown): QueueSettings {
  const values = reply as readonly number[];
  const found = SETTING_NAMES.slice(0, values.length).map((name, index) => [name, values[index]] as const);
  return { ...DEFAULT_SETTINGS, ...Object.fromEntries(found) };
}

function statisticsOf(queue: string, reply: readonly number[]): QueueStatistics {
  const [
    paused,
    ready = 0,
    delayed = 0,
    inFlight = 0,
    dead = 0,
    bytes = 0,
    receivers = 0,
    oldestReadyMs = -1,
    maxMessages = 0,
    maxBytes = 0,
    ...counts
  ] = reply;
  const counters = Object.fromEntries(COUNTERS.map((name, index) => [name, counts[index] ?? 0]));
  return {
    ...(counters as unknown as QueueCounters),
    queue,
    paused: paused === 1,
    ready,
    delayed,
    inFlight,
    dead,
    bytes,
    receivers,
    oldestReadyMs: oldestReadyMs < 0 ? undefined : oldestReadyMs,
    ...(maxMessages + maxBytes > 0 && { bounds: { maxMessages, maxBytes } }),
  };
}
