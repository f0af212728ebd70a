import type {
  AskOptions,
  BrowseRequest,
  ChangeOptions,
  QueueBackend,
  ReceiveRequest,
  Subscribed,
  SubscribeOptions,
  SubscribeRequest,
} from "../backend.ts";
import { ApiError } from "../../../api/errors.ts";
import { assert } from "../../../kernel/assert.ts";
import type {
  BasicCommand,
  DeliveryId,
  QueueResult,
  StoredMessageView,
  TakenMessage,
} from "../../../queue/commands.ts";
import type {
  Delivery,
  DropResult,
  MessageView,
  NewMessage,
  Published,
  QueueSettings,
  QueueStatistics,
  Receipt,
  RedriveResult,
  Schedule,
  ScheduleView,
  Settlement,
  SettlementResult,
} from "../../../queue/types.ts";
import { ageMs, type QueueView } from "../../../queue/views.ts";
import { ask, endsOf, look, type QueueShard, takesCorrections } from "./shard-client.ts";

export interface EmbeddedQueuesOptions {
  /** At least one. */
  readonly shards: readonly QueueShard[];
  /** Maps a queue to an index into `shards`. */
  readonly shardOf: (queue: string) => number;
  /** A cryptographically random integer in 0…2⁴⁸−1, for receipts. */
  readonly nonce: () => number;
  readonly wallMs: () => number;
}

const SUBSCRIBE_RESULTS = ["received", "partlyAcked"] as const;

/** The queue backend on the cluster's own Raft shards. A confirmed change is on disk on a majority of replicas. */
export class EmbeddedQueues implements QueueBackend {
  readonly durability = "majority_disk";

  constructor(private readonly options: EmbeddedQueuesOptions) {}

  async publish(
    queue: string,
    messages: readonly NewMessage[],
    options: ChangeOptions = {},
  ): Promise<readonly Published[]> {
    const shard = this.shard(queue);
    const command = { type: "publish", queue, wallMs: this.options.wallMs(), messages } as const;
    const published = await change(shard, command, "published", options);
    return published.messages.map(({ message, duplicate }) => ({ id: idOf(shard, message), duplicate }));
  }

  async receive(queue: string, request: ReceiveRequest, { signal }: AskOptions = {}): Promise<readonly Delivery[]> {
    const shard = this.shard(queue);
    const { max, waitMs, visibilityMs } = request;
    const command = { type: "receive", queue, max, waitMs, visibilityMs, nonce: this.options.nonce() } as const;
    const received = await ask(shard, command, "received", { signal });
    return received.messages.map((taken) => deliveryOf(shard, queue, taken, received.visibilityMs));
  }

  async subscribe(queue: string, request: SubscribeRequest, options?: SubscribeOptions): Promise<Subscribed> {
    const shard = this.shard(queue);
    const { subscription, epoch, max, visibilityMs } = request;
    const isOwn = (receipt: Receipt): boolean => receipt.queue === queue && receipt.shard === shard.group;
    const acks = request.acks.filter(isOwn);
    const held = request.held?.filter(isOwn);
    const waitMs = acks.length === request.acks.length ? request.waitMs : 0;
    const nonce = this.options.nonce();
    const command = {
      type: "subscribe",
      queue,
      subscription,
      epoch,
      max,
      waitMs,
      visibilityMs,
      nonce,
      acks,
      held,
    } as const;
    const result = await ask(shard, command, SUBSCRIBE_RESULTS, options);
    return {
      ends: endsOf(request.acks, isOwn, result.type === "partlyAcked" ? result.ends : acks.map(() => "done")),
      deliveries: result.messages.map((taken) => deliveryOf(shard, queue, taken, result.visibilityMs)),
    };
  }

  async giveBack(receipts: readonly Receipt[]): Promise<void> {
    for (const [queue, ofQueue] of Map.groupBy(receipts, (receipt) => receipt.queue)) {
      const shard = this.shard(queue);
      const own = ofQueue.filter((receipt) => receipt.shard === shard.group).map(deliveryId);
      if (own.length > 0) await ask(shard, { type: "giveBack", queue, receipts: own }, "done");
    }
  }

  async settle(
    queue: string,
    receipts: readonly Receipt[],
    settlement: Settlement,
    options: ChangeOptions = {},
  ): Promise<readonly SettlementResult[]> {
    const shard = this.shard(queue);
    const isOwn = (receipt: Receipt): boolean => receipt.queue === queue && receipt.shard === shard.group;
    const own = receipts.filter(isOwn).map(deliveryId);
    if (own.length === 0) return receipts.map(() => "unknown_receipt");
    const hasReason = settlement.type === "nack" && settlement.reason !== undefined;
    // Drop the reason if the shard's feature level cannot store it yet.
    const dropsReason = hasReason && options.requestId === undefined && !(await takesCorrections(shard));
    const taken = dropsReason ? { ...settlement, reason: undefined } : settlement;
    const command = { type: "settle", queue, receipts: own, settlement: taken } as const;
    const { ends } = await change(shard, command, "settled", options);
    return endsOf(receipts, isOwn, ends);
  }

  async browse(queue: string, { state, after, limit }: BrowseRequest): Promise<readonly MessageView[]> {
    const shard = this.shard(queue);
    const found: MessageView[] = [];
    let last = after === undefined ? 0 : numberOf(shard, after);
    for (let isCut = true; isCut && found.length < limit;) {
      const page = { after: last, limit: limit - found.length };
      const question = { type: "messages", queue, state, ...page, withReasons: true } as const;
      const answer = await look(shard, question, "messages");
      for (const stored of answer.messages) {
        found.push(viewOf(shard, stored, answer.nowMs));
        last = stored.message;
      }
      isCut = answer.isCut;
    }
    return found;
  }

  async statistics(queue: string): Promise<QueueStatistics> {
    return this.statisticsOf(await this.view(queue));
  }

  async list(request: { prefix: string; after: string; limit: number }): Promise<QueueStatistics[]> {
    const question = { type: "queues", ...request } as const;
    const answers = await Promise.all(this.options.shards.map((shard) => look(shard, question, "queues")));
    const views = answers.flatMap(({ queues }) => queues);
    views.sort((a, b) => (a.queue < b.queue ? -1 : 1));
    return views.slice(0, request.limit).map((view) => this.statisticsOf(view));
  }

  async settings(queue: string): Promise<QueueSettings> {
    return (await this.view(queue)).settings;
  }

  async configure(queue: string, changes: Partial<QueueSettings>, options: ChangeOptions = {}): Promise<QueueSettings> {
    const command = { type: "configure", queue, changes } as const;
    return (await change(this.shard(queue), command, "configured", options)).settings;
  }

  async pause(queue: string, paused: boolean, options: ChangeOptions = {}): Promise<void> {
    await change(this.shard(queue), { type: "pause", queue, paused }, "done", options);
  }

  async purge(queue: string, part: "live" | "dead", options: ChangeOptions = {}): Promise<number> {
    return (await change(this.shard(queue), { type: "purge", queue, part }, "counted", options)).count;
  }

  async redrive(queue: string, max: number, options: ChangeOptions = {}): Promise<number> {
    return (await change(this.shard(queue), { type: "redrive", queue, max }, "counted", options)).count;
  }

  async message(queue: string, id: string): Promise<MessageView | undefined> {
    const shard = this.shard(queue);
    const message = numberOf(shard, id);
    if (message === 0) return undefined;
    const { messages, nowMs } = await look(shard, { type: "message", queue, message }, "messages");
    return messages.map((stored) => viewOf(shard, stored, nowMs))[0];
  }

  async dropMessage(queue: string, id: string, options: ChangeOptions = {}): Promise<DropResult> {
    const end = await this.askOne("dropMessage", queue, id, options);
    assert(end !== "not_dead", "a message can be dropped in any state");
    return end;
  }

  async redriveMessage(queue: string, id: string, options: ChangeOptions = {}): Promise<RedriveResult> {
    const end = await this.askOne("redriveMessage", queue, id, options);
    assert(end !== "in_flight", "a message in flight is not dead");
    return end;
  }

  async setSchedule(queue: string, schedule: Schedule, options: ChangeOptions = {}): Promise<void> {
    const command = { type: "setSchedule", queue, wallMs: this.options.wallMs(), schedule } as const;
    await change(this.shard(queue), command, "done", options);
  }

  async removeSchedule(queue: string, id: string, options: ChangeOptions = {}): Promise<boolean> {
    const command = { type: "removeSchedule", queue, id } as const;
    return (await change(this.shard(queue), command, "counted", options)).count > 0;
  }

  async schedules(queue: string): Promise<readonly ScheduleView[]> {
    const shard = this.shard(queue);
    const found: ScheduleView[] = [];
    for (let isCut = true; isCut;) {
      const question = { type: "schedules", queue, after: found.at(-1)?.id ?? "" } as const;
      const answer = await look(shard, question, "schedules");
      for (const { schedule, firedAtMs } of answer.schedules) {
        found.push({ ...schedule, firedAtMs: firedAtMs === 0 ? undefined : firedAtMs });
      }
      isCut = answer.isCut;
    }
    return found;
  }

  async close(): Promise<void> {
    for (const { client } of this.options.shards) client.close();
  }

  private async askOne(
    type: "dropMessage" | "redriveMessage",
    queue: string,
    id: string,
    options: ChangeOptions,
  ): Promise<DropResult | RedriveResult> {
    const shard = this.shard(queue);
    const message = numberOf(shard, id);
    if (message === 0) return "not_found";
    // A request id makes the command wait for a higher level anyway.
    if (options.requestId === undefined && !(await takesCorrections(shard))) throw new ApiError("feature_level");
    return (await change(shard, { type, queue, message }, "single", options)).end;
  }

  private shard(queue: string): QueueShard {
    const shard = this.options.shards[this.options.shardOf(queue)];
    if (shard === undefined) throw new RangeError(`no shard for a queue`);
    return shard;
  }

  private async view(queue: string): Promise<QueueView> {
    const { queues } = await look(this.shard(queue), { type: "queue", queue }, "queues");
    const [view] = queues;
    assert(view !== undefined, "an unknown queue is reported as empty");
    return view;
  }

  private statisticsOf({ settings: _, oldestReadyAtMs, ...view }: QueueView): QueueStatistics {
    const oldestReadyMs = ageMs(oldestReadyAtMs, this.options.wallMs());
    return { ...view, oldestReadyMs };
  }
}

/** Submits a command under its key or request id. It passes no abort signal: a change is never cancelled. */
function change<T extends Exclude<QueueResult["type"], "error">>(
  shard: QueueShard,
  command: BasicCommand,
  type: T,
  { idempotencyKey, requestId: id }: ChangeOptions,
): Promise<Extract<QueueResult, { type: T }>> {
  if (id === undefined) return ask(shard, command, type, { idempotencyKey });
  return ask(shard, { type: "numbered", id, command }, type);
}

function viewOf(shard: QueueShard, { message, dueAtMs, ...view }: StoredMessageView, nowMs: number): MessageView {
  return { ...view, id: idOf(shard, message), dueInMs: Math.max(0, dueAtMs - nowMs) };
}

/** Message numbers are unique only within a shard. */
function idOf({ group }: QueueShard, message: number): string {
  return `${group}-${message}`;
}

/** @returns 0 if the id is malformed or belongs to another shard */
function numberOf({ group }: QueueShard, id: string): number {
  const match = /^(\d{1,4})-(\d{1,16})$/.exec(id);
  const number = match !== null && Number(match[1]) === group ? Number(match[2]) : 0;
  return Number.isSafeInteger(number) ? number : 0;
}

function deliveryId({ message, attempt, nonce }: Receipt): DeliveryId {
  return { message, attempt, nonce };
}

function deliveryOf(shard: QueueShard, queue: string, taken: TakenMessage, visibilityMs: number): Delivery {
  const { message, attempt, nonce, body, priority, groupKey, publishedAtMs } = taken;
  const receipt = { shard: shard.group, queue, message, attempt, nonce };
  return { id: idOf(shard, message), body, attempt, receipt, priority, groupKey, publishedAtMs, visibilityMs };
}
