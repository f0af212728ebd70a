import type {
  BrowseRequest,
  ChangeOptions,
  QueryOptions,
  QueueBackend,
  QueueCapabilities,
  QueueCommands,
  QueueRecords,
  ReceiveRequest,
  Subscribed,
  SubscribeOptions,
  SubscribeRequest,
} from "../backend.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import { type Batch, readPage } from "../paging.ts";
import { ApiError } from "../../../../../api/errors.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import { capability } from "../../../../../core/kernel/feature-level.ts";
import type { QueueBounds } from "../../../../../core/queue/bounds.ts";
import { withAttributes } from "../../../../../core/queue/message-attributes.ts";
import { configure, pause, setDefaultBounds } from "../../../../../core/queue/configure.ts";
import { deleteQueue, purgeAll } from "../../../../../core/queue/delete.ts";
import { endMoveTask, ONE_TASK, startMoveTask } from "../../../../../core/queue/move-tasks.ts";
import { publish, send } from "../../../../../core/queue/publish.ts";
import { purge, redrive } from "../../../../../core/queue/purge.ts";
import { setRecord } from "../../../../../core/queue/queue-record.ts";
import { receive, receiveSqs } from "../../../../../core/queue/receive.ts";
import { removeSchedule, setSchedule } from "../../../../../core/queue/schedules.ts";
import { giveBack, settle } from "../../../../../core/queue/settle.ts";
import { ackLate, dropMessage, dropMessageIn, redriveMessage } from "../../../../../core/queue/single.ts";
import { subscribe, subscribeWithReport } from "../../../../../core/queue/subscribe.ts";
import type { TakenMessage } from "../../../../../core/queue/results.ts";
import { ageMs, type QueueView, viewSchedule } from "../../../../../core/queue/views.ts";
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
import { endsOf, idOf, numberOf, viewOf } from "./shard-messages.ts";
import { hasLevel, queryShard, type QueueShard, submit } from "../../../plumbing/shards/shard-client.ts";
import { searchShard } from "./shard-search.ts";

export interface EmbeddedQueuesDependencies {
  /** The queue shards. There is at least one. */
  readonly shards: readonly QueueShard[];
  /** Maps a queue to an index into `shards`. */
  readonly shardOf: (queue: string) => number;
  /** A cryptographically random integer in 0…2⁴⁸−1, for receipts. */
  readonly nonce: () => number;
  readonly wallMs: () => number;
  /** Throws if the nodes have no memory or disk space for further messages. */
  readonly admit?: () => void;
}

/** The queue backend on the cluster's own Raft shards. A confirmed change is on disk on a majority of replicas. */
export class EmbeddedQueues implements QueueBackend {
  readonly durability = "majority_disk";
  private readonly commands: QueueCommands = {
    execute: (declared, fields, options = {}) => {
      const shard = this.shard((fields as unknown as { queue: string }).queue);
      // The abort signal is left out on purpose: a change is never cancelled.
      const { idempotencyKey, requestId, sender } = options;
      return submit(
        shard,
        declared,
        fields,
        requestId === undefined ? { idempotencyKey, sender } : { sender },
        requestId,
      );
    },
    query: (query, answer) => queryShard(this.shard(query.queue), query, answer),
    messageNumber: (queue, id) => numberOf(this.shard(queue), id),
  };
  private readonly records: QueueRecords = {
    describe: async (queue) => {
      const { record, isUsed, firstClusterId, view } = await this.commands.query({ type: "record", queue }, "record");
      return { record, isUsed, firstClusterId, settings: view.settings, statistics: this.statisticsOf(view) };
    },
    setRecord: async (queue, version, record, changes, options) =>
      (await this.commands.execute(setRecord, { queue, version, record, changes }, options)).count > 0,
    names: async ({ prefix, after, limit, deadLetterQueue }) => {
      const query = { type: "recorded", prefix, after, limit, deadLetterQueue } as const;
      const replies = this.deps.shards.map(async (shard) => (await queryShard(shard, query, "names")).names);
      return (await Promise.all(replies)).flat().sort().slice(0, limit);
    },
    send: (queue, messages) => this.put(send, queue, messages),
    startMoveTask: async (queue, terms, options) => {
      try {
        const { count: id } = await this.commands.execute(
          startMoveTask,
          { queue, wallMs: this.deps.wallMs(), terms },
          options,
        );
        return id === 0 ? undefined : id;
      } catch (error) {
        if (error instanceof ApiError && error.details?.["limit"] === ONE_TASK) return undefined;
        throw error;
      }
    },
    cancelMoveTask: async (queue, task) =>
      (await this.commands.execute(endMoveTask, { queue, task, end: "cancelled" })).count > 0,
    moveTasks: async (queue) => (await this.commands.query({ type: "moveTasks", queue }, "moveTasks")).tasks,
    purgeAll: async (queue, options) => (await this.commands.execute(purgeAll, { queue }, options)).count,
    delete: async (queue, options) => (await this.commands.execute(deleteQueue, { queue }, options)).count,
    receiveSqs: (queue, request, options) => this.take(receiveSqs, queue, request, options),
    ackLate: async (queue, receipts) => {
      const isOwn = ownedBy(this.shard(queue), queue);
      const own = receipts.filter(isOwn);
      const ends = own.length === 0 ? [] : (await this.commands.execute(ackLate, { queue, receipts: own })).ends;
      return endsOf(receipts, isOwn, ends);
    },
  };
  readonly capabilities: QueueCapabilities = {
    level: Infinity,
    commands: this.commands,
    records: this.records,
    search: (queue) => searchShard(this.shard(queue), queue, this.deps),
  };

  constructor(private readonly deps: EmbeddedQueuesDependencies) {}

  publish(queue: string, messages: readonly NewMessage[], options?: ChangeOptions): Promise<readonly Published[]> {
    return this.put(publish, queue, messages, options);
  }

  receive(queue: string, request: ReceiveRequest, options?: QueryOptions): Promise<readonly Delivery[]> {
    return this.take(receive, queue, request, options);
  }

  async subscribe(queue: string, request: SubscribeRequest, options?: SubscribeOptions): Promise<Subscribed> {
    const shard = this.shard(queue);
    const { subscription, epoch, max, visibilityMs, report } = request;
    const isOwn = ownedBy(shard, queue);
    const acks = request.acks.filter(isOwn);
    const held = request.held?.filter(isOwn);
    const waitMs = acks.length === request.acks.length ? request.waitMs : 0;
    const nonce = this.deps.nonce();
    const fields = { queue, subscription, epoch, max, waitMs, visibilityMs, nonce, acks, held };
    const result =
      report !== undefined
        ? await submit(shard, subscribeWithReport, { ...fields, report }, options)
        : await submit(shard, subscribe, fields, options);
    return {
      ends: endsOf(request.acks, isOwn, result.type === "partlyAcked" ? result.ends : acks.map(() => "done")),
      deliveries: result.messages.map((taken) => deliveryOf(shard, queue, taken, result.visibilityMs)),
    };
  }

  async giveBack(receipts: readonly Receipt[]): Promise<readonly Receipt[]> {
    const dead: Receipt[] = [];
    for (const [queue, ofQueue] of Map.groupBy(receipts, (receipt) => receipt.queue)) {
      const shard = this.shard(queue);
      const own = ofQueue.filter((receipt) => receipt.shard === shard.group);
      if (own.length === 0) continue;
      const result = await submit(shard, giveBack, { queue, receipts: own });
      if (result.type === "settled") dead.push(...own.filter((_, place) => result.ends[place] === "dead"));
    }
    return dead;
  }

  async settle(
    queue: string,
    receipts: readonly Receipt[],
    settlement: Settlement,
    options: ChangeOptions = {},
  ): Promise<readonly SettlementResult[]> {
    const shard = this.shard(queue);
    const isOwn = ownedBy(shard, queue);
    const own = receipts.filter(isOwn);
    if (own.length === 0) return receipts.map(() => "unknown_receipt");
    const { ends } = await this.commands.execute(settle, { queue, receipts: own, settlement }, options);
    return endsOf(receipts, isOwn, ends);
  }

  async browse(queue: string, request: BrowseRequest): Promise<readonly MessageView[]> {
    const shard = this.shard(queue);
    const read = async (id: string | undefined, limit: number): Promise<Batch> => {
      const after = numberOf(shard, id ?? "") ?? 0;
      const query = { type: "messages", queue, state: request.state, after, limit, withReasons: true } as const;
      const { messages, nowMs, isTruncated } = await queryShard(shard, query, "messages");
      return { messages: messages.map((stored) => viewOf(shard, stored, nowMs)), isTruncated };
    };
    return readPage({ read, find: (id) => this.message(queue, id) }, request);
  }

  async statistics(queue: string): Promise<QueueStatistics> {
    return this.statisticsOf(await this.view(queue));
  }

  async workers(queue: string): Promise<readonly WorkerView[]> {
    return (await this.commands.query({ type: "workers", queue }, "workers")).workers;
  }

  async list(request: { prefix: string; after: string; limit: number }): Promise<QueueStatistics[]> {
    const query = { type: "queues", ...request } as const;
    const answers = await Promise.all(this.deps.shards.map((shard) => queryShard(shard, query, "queues")));
    const views = answers.flatMap(({ queues }) => queues);
    views.sort((a, b) => (a.queue < b.queue ? -1 : 1));
    return views.slice(0, request.limit).map((view) => this.statisticsOf(view));
  }

  async settings(queue: string): Promise<QueueSettings> {
    return (await this.view(queue)).settings;
  }

  async configure(queue: string, changes: Partial<QueueSettings>, options: ChangeOptions = {}): Promise<QueueSettings> {
    return (await this.commands.execute(configure, { queue, changes }, options)).settings;
  }

  defaultBounds(): Promise<readonly QueueBounds[]> {
    const query = { type: "defaultBounds" } as const;
    const replies = this.deps.shards.map(async (shard) => (await queryShard(shard, query, "defaultBounds")).bounds);
    return Promise.all(replies);
  }

  async setDefaultBounds({ maxMessages, maxBytes }: Partial<QueueBounds>, options?: ChangeOptions): Promise<void> {
    const { shards } = this.deps;
    // Read from all shards first. If one is down, the request then fails before any shard changes.
    await this.defaultBounds();
    const ends = await Promise.allSettled(
      shards.map((shard) => submit(shard, setDefaultBounds, { maxMessages, maxBytes }, { sender: options?.sender })),
    );
    if (ends.every(({ status }) => status === "fulfilled")) return;
    throw new QueueError("outcome_unknown", "Some shards may not have the new default: repeat the request.");
  }

  async pause(queue: string, paused: boolean, options: ChangeOptions = {}): Promise<void> {
    await this.commands.execute(pause, { queue, paused }, options);
  }

  async purge(queue: string, part: "live" | "dead", options: ChangeOptions = {}): Promise<number> {
    return (await this.commands.execute(purge, { queue, part }, options)).count;
  }

  async redrive(queue: string, max: number, options: ChangeOptions = {}): Promise<number> {
    // A redrive needs memory: dead letters are stored only on disk, but a redriven message has a record in memory.
    this.deps.admit?.();
    return (await this.commands.execute(redrive, { queue, max }, options)).count;
  }

  async message(queue: string, id: string): Promise<MessageView | undefined> {
    const shard = this.shard(queue);
    const message = numberOf(shard, id);
    if (message === undefined) return undefined;
    const { messages, nowMs } = await queryShard(shard, { type: "message", queue, message }, "messages");
    return messages.map((stored) => viewOf(shard, stored, nowMs))[0];
  }

  async dropMessage(queue: string, id: string, options: ChangeOptions = {}, state?: MessageState): Promise<DropResult> {
    const message = this.commands.messageNumber(queue, id);
    if (message === undefined) return "not_found";
    const isGuarded = state !== undefined && (await hasLevel(this.shard(queue), capability.guardedDrops));
    // During an upgrade, the check is a step of its own.
    if (state !== undefined && !isGuarded && ((await this.message(queue, id))?.state ?? state) !== state)
      return "not_found";
    const { end } = await (isGuarded
      ? this.commands.execute(dropMessageIn, { queue, message, state }, options)
      : this.commands.execute(dropMessage, { queue, message }, options));
    assert(end !== "not_dead", "a message can be dropped in any state");
    return end;
  }

  async redriveMessage(queue: string, id: string, options: ChangeOptions = {}): Promise<RedriveResult> {
    const message = this.commands.messageNumber(queue, id);
    if (message === undefined) return "not_found";
    const { end } = await this.commands.execute(redriveMessage, { queue, message }, options);
    assert(end !== "in_flight", "a message in flight is not dead");
    return end;
  }

  async setSchedule(queue: string, schedule: Schedule, options: ChangeOptions = {}): Promise<void> {
    await this.commands.execute(setSchedule, { queue, wallMs: this.deps.wallMs(), schedule }, options);
  }

  async removeSchedule(queue: string, id: string, options: ChangeOptions = {}): Promise<boolean> {
    return (await this.commands.execute(removeSchedule, { queue, id }, options)).count > 0;
  }

  async schedules(queue: string): Promise<readonly ScheduleView[]> {
    const shard = this.shard(queue);
    const found: ScheduleView[] = [];
    for (let isTruncated = true; isTruncated;) {
      const query = { type: "schedules", queue, after: found.at(-1)?.id ?? "" } as const;
      const answer = await queryShard(shard, query, "schedules");
      found.push(...answer.schedules.map(viewSchedule));
      isTruncated = answer.isTruncated;
    }
    return found;
  }

  async close(): Promise<void> {
    for (const { client } of this.deps.shards) client.close();
  }

  private async put(
    command: typeof publish | typeof send,
    queue: string,
    messages: readonly NewMessage[],
    options: ChangeOptions = {},
  ): Promise<readonly Published[]> {
    this.deps.admit?.();
    const shard = this.shard(queue);
    const fields = { queue, wallMs: this.deps.wallMs(), messages };
    // The cast is safe: both possible commands have the same fields and the same result.
    const published = await this.commands.execute(command as typeof publish, fields, options);
    return published.messages.map(({ message, duplicate }) => ({ id: idOf(shard, message), duplicate }));
  }

  private async take(
    command: typeof receive | typeof receiveSqs,
    queue: string,
    { max, waitMs, visibilityMs, takesRuns }: ReceiveRequest & { readonly takesRuns?: boolean },
    { signal }: QueryOptions = {},
  ): Promise<readonly Delivery[]> {
    const shard = this.shard(queue);
    const fields = { queue, max, waitMs, visibilityMs, takesRuns, nonce: this.deps.nonce() };
    // The cast is safe: the possible commands have the same result and the same fields, except that only `receiveSqs`
    // encodes `takesRuns`.
    const received = await submit(shard, command as typeof receive, fields, { signal });
    return received.messages.map((taken) => deliveryOf(shard, queue, taken, received.visibilityMs));
  }

  private shard(queue: string): QueueShard {
    const shard = this.deps.shards[this.deps.shardOf(queue)];
    if (shard === undefined) throw new RangeError(`no shard for a queue`);
    return shard;
  }

  private async view(queue: string): Promise<QueueView> {
    const { queues } = await this.commands.query({ type: "queue", queue }, "queues");
    const [view] = queues;
    assert(view !== undefined, "an unknown queue is reported as empty");
    return view;
  }

  private statisticsOf({ settings: _, oldestReadyAtMs, ...view }: QueueView): QueueStatistics {
    const oldestReadyMs = ageMs(oldestReadyAtMs, this.deps.wallMs());
    return { ...view, oldestReadyMs };
  }
}

function ownedBy({ group }: QueueShard, queue: string): (receipt: Receipt) => boolean {
  return (receipt) => receipt.queue === queue && receipt.shard === group;
}

function deliveryOf(shard: QueueShard, queue: string, taken: TakenMessage, visibilityMs: number): Delivery {
  const { message, attempt, nonce, body, priority, publishedAtMs, history } = taken;
  const receipt = { shard: shard.group, queue, message, attempt, nonce };
  const id = idOf(shard, message);
  return withAttributes({ id, body, attempt, receipt, priority, publishedAtMs, visibilityMs, history }, taken);
}
