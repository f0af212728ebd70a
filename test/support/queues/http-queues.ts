import { decodeAckToken, encodeAckToken } from "../../../src/api/ack-token.ts";
import { ApiError, type ErrorBody } from "../../../src/api/errors.ts";
import { type JsonBytes, JsonText, printJson } from "../../../src/api/json-text.ts";
import type { Operation, OperationOutput } from "../../../src/api/operation.ts";
import {
  changeDefaults,
  changeSettings,
  readDefaults,
  pauseQueue,
  purgeQueue,
  readSettings,
  redriveQueue,
  resumeQueue,
} from "../../../src/api/queues/control.ts";
import {
  publishBatch,
  publishMessage,
  receiveBatch,
  receiveMessage,
  subscribe,
} from "../../../src/api/queues/messages.ts";
import { listSchedules, removeSchedule, setSchedule } from "../../../src/api/queues/schedules.ts";
import { dropMessage, redriveMessage, showMessage } from "../../../src/api/queues/single-messages.ts";
import { ackMessages, extendMessages, nackMessages } from "../../../src/api/queues/settlements.ts";
import {
  browseMessages,
  deadMessages,
  listQueues,
  listWorkers,
  queueStatistics,
} from "../../../src/api/queues/views.ts";
import type {
  QueryOptions,
  BrowseRequest,
  ChangeOptions,
  Durability,
  QueueBackend,
  ReceiveRequest,
  Subscribed,
  SubscribeRequest,
} from "../../../src/node/server/features/queues/backend.ts";
import { QueueError, type QueueFailure } from "../../../src/node/server/plumbing/shards/errors.ts";
import { JsonSplit } from "../../../src/api/text/json-split.ts";
import type { QueueSettings } from "../../../src/core/queue/queue-settings.ts";
import type {
  Delivery,
  DropResult,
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
} from "../../../src/core/queue/types.ts";
import { intervalMsOf } from "../../../src/core/queue/intervals.ts";
import { query, segment } from "../cluster/node-client.ts";
import { unlessLate } from "../late-refusals.ts";

interface HttpCall extends ChangeOptions {
  readonly fields?: object;
  readonly body?: unknown;
}

interface Answer<O extends Operation> {
  readonly output: OperationOutput<O>;
  readonly bytes: Uint8Array;
}

/**
 * Implements the queue backend contract over a cluster's HTTP API, round-robin across the nodes. Replies are validated
 * against their operation's schema, and message bodies are extracted byte for byte.
 */
export class HttpQueues implements QueueBackend {
  readonly capabilities = { level: Infinity };
  private requests = 0;

  /** @param durability the durability that every reply must report */
  constructor(
    private readonly urls: readonly string[],
    readonly durability: Durability,
  ) {}

  async publish(queue: string, messages: readonly NewMessage[], options?: ChangeOptions): Promise<Published[]> {
    const [only] = messages;
    if (only !== undefined && messages.length === 1) {
      const request = { ...options, fields: messageFields(only), body: new JsonText(only.body as JsonBytes) };
      const { output } = await this.ask(publishMessage, "POST", path(queue), request);
      return [{ id: output.id, duplicate: output.duplicate }];
    }
    const body = {
      messages: messages.map((message) => ({
        data: new JsonText(message.body as JsonBytes),
        ...messageFields(message),
      })),
    };
    const { output } = await this.ask(publishBatch, "POST", path(queue, "batch"), { ...options, body });
    return output.ids.map((id, place) => ({ id, duplicate: output.duplicates.includes(place) }));
  }

  async receive(queue: string, request: ReceiveRequest, options?: QueryOptions): Promise<Delivery[]> {
    const { max, waitMs, visibilityMs } = request;
    const fields = { wait: seconds(waitMs), visibility: seconds(visibilityMs), with_failures: true };
    if (max === 1) {
      const { output, bytes } = await this.ask(receiveMessage, "GET", path(queue), { ...options, fields });
      return output.status === "empty" ? [] : [deliveryOf(output, bodyIn(bytes))];
    }
    const body = { max, ...fields };
    const { output, bytes } = await this.ask(receiveBatch, "POST", path(queue, "receive"), { ...options, body });
    const slices = bodiesIn(bytes, "messages");
    return output.messages.map((message, i) => deliveryOf(message, slices[i]));
  }

  /** HTTP has no `onWaiting`, so a request with acks never waits. */
  async subscribe(queue: string, request: SubscribeRequest, options?: QueryOptions): Promise<Subscribed> {
    const { subscription, epoch, max, waitMs, visibilityMs, acks, held, report } = request;
    const body = {
      subscription,
      epoch,
      credit: max,
      wait: seconds(waitMs),
      visibility: seconds(visibilityMs),
      ack_tokens: acks.map(encodeAckToken),
      held: held?.map(encodeAckToken),
      with_failures: true,
      worker: report && { name: report.name, capacity: report.capacity, stopping: report.isStopping },
    };
    const { output, bytes } = await this.ask(subscribe, "POST", path(queue, "subscribe"), { ...options, body });
    const slices = bodiesIn(bytes, "messages");
    const deliveries = output.messages.map((message, i) => deliveryOf(message, slices[i]));
    return { ends: output.results.map(endOf), deliveries };
  }

  async giveBack(receipts: readonly Receipt[]): Promise<Receipt[]> {
    const body = { ack_tokens: receipts.map(encodeAckToken), unstarted: true };
    const { output } = await this.ask(nackMessages, "POST", "/queue/nack", { body });
    return receipts.filter((_, place) => "results" in output && output.results[place] === "dead_lettered");
  }

  async settle(
    queue: string,
    receipts: readonly Receipt[],
    settlement: Settlement,
    options?: ChangeOptions,
  ): Promise<SettlementResult[]> {
    // A token names its queue. A receipt from another queue becomes a forged token, which the node must reject.
    const tokens = receipts.map((receipt) => encodeAckToken({ ...receipt, queue }));
    const [only] = tokens;
    const body = tokens.length === 1 ? { ack_token: only } : { ack_tokens: tokens };
    const request = { ...options, body: { ...body, ...settlementFields(settlement) } };
    const verb = settlement.type === "deadLetter" ? "nack" : settlement.type;
    const operation = { ack: ackMessages, nack: nackMessages, extend: extendMessages }[verb];
    try {
      const { output } = await this.ask<Operation>(operation, "POST", `/queue/${verb}`, request);
      const { status, results = [status] } = output as { status: string; results?: readonly string[] };
      return results.map(endOf);
    } catch (error) {
      if (error instanceof ApiError && isEnd(error.code)) return [error.code];
      throw error;
    }
  }

  async browse(queue: string, { state, after, limit }: BrowseRequest, options?: QueryOptions): Promise<MessageView[]> {
    const page = { after, limit };
    const { output, bytes } =
      state === "dead"
        ? await this.ask(deadMessages, "GET", path(queue, "dead"), { ...options, fields: page })
        : await this.ask(browseMessages, "GET", path(queue, "browse"), { ...options, fields: { state, ...page } });
    const slices = bodiesIn(bytes, "messages");
    return output.messages.map((message, i) => viewOf({ ...message, state: output.state }, slices[i]));
  }

  async message(queue: string, id: string, options?: QueryOptions): Promise<MessageView | undefined> {
    const found = await this.unlessMissing(this.ask(showMessage, "GET", path(queue, "messages", id), options));
    return found === undefined ? undefined : viewOf(found.output, bodyIn(found.bytes));
  }

  async dropMessage(queue: string, id: string, options?: ChangeOptions): Promise<DropResult> {
    try {
      const dropped = this.ask(dropMessage, "DELETE", path(queue, "messages", id), options);
      return (await this.unlessMissing(dropped)) === undefined ? "not_found" : "done";
    } catch (error) {
      if (error instanceof ApiError && error.code === "message_in_flight") return "in_flight";
      throw error;
    }
  }

  async redriveMessage(queue: string, id: string, options?: ChangeOptions): Promise<RedriveResult> {
    try {
      const redriven = this.ask(redriveMessage, "POST", path(queue, "messages", id, "redrive"), options);
      return (await this.unlessMissing(redriven)) === undefined ? "not_found" : "done";
    } catch (error) {
      if (error instanceof ApiError && error.code === "not_dead_letter") return "not_dead";
      throw error;
    }
  }

  async statistics(queue: string, options?: QueryOptions): Promise<QueueStatistics> {
    return statisticsOf((await this.ask(queueStatistics, "GET", path(queue, "stats"), options)).output);
  }

  async workers(queue: string, options?: QueryOptions): Promise<WorkerView[]> {
    const { output } = await this.ask(listWorkers, "GET", path(queue, "workers"), options);
    return output.workers.map(({ name, subscription, capacity, stopping, in_flight, last_seen_ms }) => ({
      name,
      subscription,
      capacity,
      isStopping: stopping,
      inFlight: in_flight,
      lastSeenMs: last_seen_ms,
    }));
  }

  async list(
    page: { prefix: string; after: string; limit: number },
    options?: QueryOptions,
  ): Promise<QueueStatistics[]> {
    const { output } = await this.ask(listQueues, "GET", "/queues", { ...options, fields: page });
    return output.queues.map(statisticsOf);
  }

  async settings(queue: string, options?: QueryOptions): Promise<QueueSettings> {
    return settingsOf((await this.ask(readSettings, "GET", path(queue, "settings"), options)).output);
  }

  async configure(queue: string, changes: Partial<QueueSettings>, options?: ChangeOptions): Promise<QueueSettings> {
    const body = {
      visibility: seconds(changes.visibilityMs),
      max_deliveries: changes.maxDeliveries,
      backoff: seconds(changes.backoffMs),
      max_backoff: seconds(changes.maxBackoffMs),
      dedupe_window: seconds(changes.dedupeWindowMs),
      max_in_flight: changes.maxInFlight,
      rate_limit: changes.rateLimit,
      rate_interval: seconds(changes.rateIntervalMs),
      expires: seconds(changes.expiresMs),
      max_messages: changes.maxMessages,
      max_bytes: changes.maxBytes,
    };
    return settingsOf((await this.ask(changeSettings, "PUT", path(queue, "settings"), { ...options, body })).output);
  }

  async defaultBounds() {
    const { output } = await this.ask(readDefaults, "GET", "/queues/defaults", {});
    return [{ maxMessages: output.max_messages, maxBytes: output.max_bytes }];
  }

  async setDefaultBounds({ maxMessages, maxBytes }: Partial<QueueSettings>): Promise<void> {
    await this.ask(changeDefaults, "PUT", "/queues/defaults", {
      body: { max_messages: maxMessages, max_bytes: maxBytes },
    });
  }

  async pause(queue: string, paused: boolean, options?: ChangeOptions): Promise<void> {
    if (paused) await this.ask(pauseQueue, "POST", path(queue, "pause"), options);
    else await this.ask(resumeQueue, "POST", path(queue, "resume"), options);
  }

  async purge(queue: string, part: "live" | "dead", options?: ChangeOptions): Promise<number> {
    return (await this.ask(purgeQueue, "POST", path(queue, "purge"), { ...options, body: { part } })).output.purged;
  }

  async redrive(queue: string, max: number, options?: ChangeOptions): Promise<number> {
    return (await this.ask(redriveQueue, "POST", path(queue, "redrive"), { ...options, body: { max } })).output
      .redriven;
  }

  async setSchedule(queue: string, { id, message, ...schedule }: Schedule, options?: ChangeOptions): Promise<void> {
    const { dedupe_id: _none, ...fields } = messageFields({ ...message, dedupeId: undefined });
    const everyMs = intervalMsOf(schedule.cron);
    const timing = everyMs === undefined ? schedule : { ...schedule, cron: undefined, every: everyMs / 1000 };
    const body = { ...timing, data: new JsonText(message.body as JsonBytes), ...fields };
    await this.ask(setSchedule, "PUT", path(queue, "schedules", id), { ...options, body });
  }

  async removeSchedule(queue: string, id: string, options?: ChangeOptions): Promise<boolean> {
    try {
      await this.ask(removeSchedule, "DELETE", path(queue, "schedules", id), options);
      return true;
    } catch (error) {
      if (error instanceof ApiError && error.code === "not_found") return false;
      throw error;
    }
  }

  async schedules(queue: string, options?: QueryOptions): Promise<ScheduleView[]> {
    const { output, bytes } = await this.ask(listSchedules, "GET", path(queue, "schedules"), options);
    const slices = bodiesIn(bytes, "schedules");
    return output.schedules.map(({ schedule: id, cron, zone, missed, ...rest }, i) => ({
      id,
      cron,
      zone,
      missed,
      ...(rest.overlap !== undefined && { overlap: rest.overlap, skipped: rest.skipped ?? Number.NaN }),
      firedAtMs: rest.fired_at_ms ?? undefined,
      message: {
        body: slices[i]!,
        delayMs: rest.delay_ms,
        priority: rest.priority,
        groupKey: rest.group,
        expiresMs: rest.expires_ms,
      },
    }));
  }

  async close(): Promise<void> {}

  private async unlessMissing<Value>(asked: Promise<Value>): Promise<Value | undefined> {
    try {
      return await asked;
    } catch (error) {
      if (error instanceof ApiError && error.code === "not_found") return undefined;
      throw error;
    }
  }

  private async ask<O extends Operation>(
    operation: O,
    method: string,
    target: string,
    { fields = {}, body, signal, idempotencyKey, requestId: id }: HttpCall = {},
  ): Promise<Answer<O>> {
    const url = this.urls[(this.requests += 1) % this.urls.length];
    const numbered = { ...fields, request_id: id && `${id.client}:${id.sequence}:${id.floor}` };
    const send = async () => {
      const response = await fetch(`${url}${target}${query(numbered)}`, {
        method,
        ...(signal === undefined ? {} : { signal: signal as AbortSignal }),
        ...(body === undefined ? {} : { body: Buffer.from(printJson(body)) }),
        ...(idempotencyKey === undefined ? {} : { headers: { "idempotency-key": idempotencyKey } }),
      }).catch((error: unknown) => {
        throw signal?.aborted === true ? new QueueError("aborted") : error;
      });
      const bytes = await response.bytes();
      return { status: response.status, bytes, reply: JSON.parse(new TextDecoder().decode(bytes)) as unknown };
    };
    const { status, bytes, reply } = await unlessLate(send, (answer) => (answer.reply as Partial<ErrorBody>).error);
    if (status !== 200) throw refusal(reply as ErrorBody);
    const { durability } = reply as { durability: Durability };
    if (durability !== this.durability) throw new Error(`${operation.name} reported durability ${durability}`);
    return { output: operation.output.parse(reply) as OperationOutput<O>, bytes };
  }
}

const failures: ReadonlySet<string> = new Set<QueueFailure>([
  "no_leader",
  "store_unavailable",
  "store_full",
  "disk_full",
  "outcome_unknown",
]);

function refusal({ error: { code, message, details } }: ErrorBody): Error {
  return failures.has(code)
    ? new QueueError(code as QueueFailure, message)
    : new ApiError(code, { message, ...(details && { details }) });
}

function path(queue: string, ...rest: readonly string[]): string {
  return `/queue/${[queue, ...rest].map(segment).join("/")}`;
}

function seconds<Ms extends number | undefined>(ms: Ms): Ms {
  return (ms === undefined ? undefined : ms / 1_000) as Ms;
}

function messageFields({ delayMs, priority, dedupeId, groupKey, expiresMs }: Omit<NewMessage, "body">) {
  const durations = { delay: seconds(delayMs), expires: seconds(expiresMs) };
  return { ...durations, priority, dedupe_id: dedupeId, group: groupKey };
}

function settlementFields(settlement: Settlement): object {
  switch (settlement.type) {
    case "ack":
      return {};
    case "nack":
      return { delay: seconds(settlement.delayMs), reason: settlement.reason };
    case "deadLetter":
      return { dead_letter: true, reason: settlement.reason };
    case "extend":
      return { visibility: seconds(settlement.visibilityMs) };
  }
}

function endOf(result: string): SettlementResult {
  if (isEnd(result)) return result;
  if (result === "dead_lettered") return "dead";
  if (["acknowledged", "returned", "extended"].includes(result)) return "done";
  throw new QueueError(result as QueueFailure);
}

function isEnd(code: string): code is "stale_attempt" | "unknown_receipt" {
  return code === "stale_attempt" || code === "unknown_receipt";
}

/** The source of a reply's `data`. */
function bodyIn(bytes: Uint8Array): Uint8Array {
  return (JsonSplit.document(bytes, { data: true }).parse((body) => body) as { data: Uint8Array }).data;
}

/** The source of `data` in each element of a list. */
function bodiesIn(bytes: Uint8Array, list: string): Uint8Array[] {
  const reply = JsonSplit.document(bytes, { [list]: { data: true } }).parse((body) => body);
  return (reply as Record<string, { data: Uint8Array }[]>)[list]!.map(({ data }) => data);
}

function deliveryOf(
  message: OperationOutput<typeof receiveBatch>["messages"][number],
  bytes: Uint8Array | undefined,
): Delivery {
  const { failures: failed } = message;
  const receipt = decodeAckToken(message.ack_token);
  if (receipt === undefined) throw new Error(`invalid ack token: ${message.ack_token}`);
  return {
    id: message.id,
    body: bytes!,
    attempt: message.attempt,
    receipt,
    priority: message.priority,
    groupKey: message.group,
    publishedAtMs: message.published_at_ms,
    visibilityMs: message.visibility_ms,
    history: failed === undefined ? undefined : { failures: failed, isLastAttempt: message.last_attempt === true },
  };
}

function viewOf(
  message: Omit<OperationOutput<typeof showMessage>, "queue" | "node" | "durability">,
  bytes: Uint8Array | undefined,
): MessageView {
  return {
    id: message.id,
    state: message.state,
    body: bytes!,
    attempt: message.attempt,
    failures: message.failures,
    priority: message.priority,
    groupKey: message.group,
    publishedAtMs: message.published_at_ms,
    dueInMs: message.due_in_ms,
    deadReason: message.dead_reason,
    reason: message.reason,
  };
}

function settingsOf(output: OperationOutput<typeof readSettings>): QueueSettings {
  return {
    visibilityMs: output.visibility_ms,
    maxDeliveries: output.max_deliveries,
    backoffMs: output.backoff_ms,
    maxBackoffMs: output.max_backoff_ms,
    dedupeWindowMs: output.dedupe_window_ms,
    maxInFlight: output.max_in_flight,
    rateLimit: output.rate_limit,
    rateIntervalMs: output.rate_interval_ms,
    expiresMs: output.expires_ms,
    maxMessages: output.max_messages ?? 0,
    maxBytes: output.max_bytes ?? 0,
  };
}

function statisticsOf(output: OperationOutput<typeof listQueues>["queues"][number]): QueueStatistics {
  const { queue, paused, ready, delayed, dead, bytes, receivers } = output;
  const { published, duplicates, delivered, acked, nacked, returned, redriven, purged } = output;
  return {
    queue,
    paused,
    ready,
    delayed,
    inFlight: output.in_flight,
    dead,
    bytes,
    receivers,
    oldestReadyMs: output.oldest_ready_ms ?? undefined,
    published,
    duplicates,
    delivered,
    acked,
    nacked,
    timedOut: output.timed_out,
    returned,
    deadLettered: output.dead_lettered,
    redriven,
    purged,
    ...(output.max_messages !== undefined && {
      bounds: { maxMessages: output.max_messages, maxBytes: output.max_bytes! },
    }),
  };
}
