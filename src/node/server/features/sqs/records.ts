/**
 * Reads, writes and briefly caches each queue's SQS *record*, which holds its SQS attributes. SQS clients see only
 * queues that have one.
 */
import { isDeepStrictEqual } from "node:util";
import type { JsonBytes } from "../../../../api/json-text.ts";
import { invalidValue } from "../../../../api/sqs/errors.ts";
import { isFifo, noSuchQueue } from "../../../../api/sqs/fields.ts";
import type { GivenPolicies, QueueAttributes } from "../../../../api/sqs/queue-attributes.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { QueueSettings } from "../../../../core/queue/queue-settings.ts";
import { utf8Length } from "../../../../core/kernel/utf8.ts";
import type { Delivery, NewMessage, Published, QueueRecord, QueueStatistics } from "../../../../core/queue/types.ts";
import type { ChangeOptions, QueryOptions, QueueRecords, ReceiveRequest } from "../queues/backend.ts";
import { recordsFor } from "../queues/capabilities.ts";
import type { QueueStore } from "../queues/operations/store.ts";

/**
 * The content of a queue's SQS record, which is stored as JSON. It omits the attributes that the store keeps itself.
 */
interface Content {
  readonly attributes: QueueAttributes;
  readonly policies?: GivenPolicies;
  readonly tags: Readonly<Record<string, string>>;
  readonly createdAtMs: number;
  readonly modifiedAtMs: number;
}

/** A queue as SQS sees it. `attributes` holds every attribute that has a value, including defaults. */
export interface SqsQueue extends Content {
  readonly name: string;
  /** The version of the queue's SQS record. 0 if there is none, in which case SQS clients do not see the queue. */
  readonly version: number;
  /** Whether the queue has been used, through SQS or the native API. */
  readonly isUsed: boolean;
  readonly statistics: QueueStatistics;
  /**
   * The id of the original cluster, if this cluster was restored or recovered. MessageIds then derive from it instead
   * of the current cluster's id.
   */
  readonly firstClusterId: string | undefined;
  /** The `Mufakat…` attributes, which show native settings and states that keep messages from receivers. */
  readonly obstacles: Readonly<Record<string, number | boolean | undefined>>;
}

/** A change of a queue. `tags` replaces all tags, whereas `attributes` is merged with the existing attributes. */
export interface QueueChange {
  readonly attributes?: QueueAttributes;
  readonly policies?: GivenPolicies;
  readonly tags?: Content["tags"];
}

/**
 * The stored visibility timeout that represents SQS's timeout of 0. The store does not allow 0, so this is its minimum.
 */
export const NO_VISIBILITY_MS: number = limits.minVisibilityMs;
const DEFAULT_RETENTION_SECONDS = 345_600;
const CACHE_MS = 1_000;

const DEFAULTS: QueueAttributes = {
  DelaySeconds: 0,
  MaximumMessageSize: limits.maxBodyBytes,
  ReceiveMessageWaitTimeSeconds: 0,
  SqsManagedSseEnabled: false,
};
const FIFO_DEFAULTS: QueueAttributes = {
  ...DEFAULTS,
  FifoQueue: true,
  ContentBasedDeduplication: false,
  DeduplicationScope: "queue",
  FifoThroughputLimit: "perQueue",
};

export class SqsQueues {
  private cache = new Map<string, SqsQueue>();
  private cacheEndMs = 0;

  constructor(readonly store: Pick<QueueStore, "backend" | "wallMs">) {}

  /** @throws {ApiError} if the queues are in Redis */
  get records(): QueueRecords {
    return recordsFor(this.store.backend, "SQS");
  }

  /** Reads the queue's current state, even if it has no SQS record. */
  async read(name: string): Promise<SqsQueue> {
    const { record, isUsed, settings, statistics, firstClusterId } = await this.records.describe(name);
    const nowMs = this.store.wallMs();
    const content: Content =
      record === undefined
        ? { attributes: {}, tags: {}, createdAtMs: nowMs, modifiedAtMs: nowMs }
        : (JSON.parse(record.content) as Content);
    const defaults = isFifo(name) ? FIFO_DEFAULTS : DEFAULTS;
    const attributes = { ...defaults, ...content.attributes, ...storeAttributes(settings, record) };
    const obstacles = obstaclesOf(settings, statistics, record);
    const version = record?.version ?? 0;
    return { ...content, attributes, name, version, isUsed, statistics, firstClusterId, obstacles };
  }

  /** @throws {ApiError} if the queue has no SQS record */
  async existing(name: string): Promise<SqsQueue> {
    const queue = await this.read(name);
    if (queue.version === 0) throw noSuchQueue(name);
    return queue;
  }

  /** Like {@link existing}, but it may miss a change that another node made within the last second. */
  async recent(name: string): Promise<SqsQueue> {
    if (performance.now() >= this.cacheEndMs) this.forget();
    // A change replaces `this.cache`. Holding the old map keeps a read that overlaps the change out of the new one.
    const { cache } = this;
    const known = cache.get(name);
    if (known !== undefined) return known;
    const queue = await this.existing(name);
    cache.set(name, queue);
    return queue;
  }

  /** Creates or changes the queue's SQS record. @returns false if the record has changed since `queue` was read */
  async write(
    queue: SqsQueue,
    { attributes: given, policies, tags = queue.tags }: QueueChange,
    options: ChangeOptions,
  ): Promise<boolean> {
    const isNew = queue.version === 0 && !queue.isUsed;
    // Only a new queue gets the defaults of SQS. A queue that was already in use through the native API keeps its
    // retention and delivery limit.
    const changes = isNew
      ? { MessageRetentionPeriod: DEFAULT_RETENTION_SECONDS, RedrivePolicy: null, ...given }
      : given;
    const all = { ...queue.attributes, ...changes };
    const { VisibilityTimeout: _, MessageRetentionPeriod = 0, RedrivePolicy, ...attributes } = all;
    const modifiedAtMs = given === undefined ? queue.modifiedAtMs : this.store.wallMs();
    const content = JSON.stringify({
      attributes,
      policies: { ...queue.policies, ...policies },
      tags,
      createdAtMs: queue.createdAtMs,
      modifiedAtMs,
    } satisfies Content);
    if (utf8Length(content) > limits.maxQueueRecordBytes) {
      throw invalidValue(`The queue's tags and attributes exceed ${limits.maxQueueRecordBytes} bytes: use fewer tags.`);
    }
    const deadLetterQueue = RedrivePolicy?.deadLetterTargetArn;
    const record = { content, retentionMs: MessageRetentionPeriod * 1000, deadLetterQueue };
    return this.records
      .setRecord(queue.name, queue.version, record, settingsOf(changes), options)
      .finally(() => this.forget());
  }

  /** @throws {ApiError} if the queue has been deleted since it was read */
  async send({ name }: SqsQueue, messages: readonly NewMessage<JsonBytes>[]): Promise<readonly Published[]> {
    const published = await this.records.send(name, messages);
    if (published.length > 0) return published;
    this.cache.delete(name);
    throw noSuchQueue(name);
  }

  receive({ name }: SqsQueue, request: ReceiveRequest, options: QueryOptions): Promise<readonly Delivery[]> {
    return this.records.receiveSqs(name, { ...request, takesRuns: isFifo(name) }, options);
  }

  async delete(name: string, options: ChangeOptions): Promise<void> {
    await this.records.delete(name, options).finally(() => this.forget());
  }

  private forget(): void {
    this.cache = new Map();
    this.cacheEndMs = performance.now() + CACHE_MS;
  }
}

export function visibilityMsOf(seconds: number): number {
  return seconds === 0 ? NO_VISIBILITY_MS : seconds * 1000;
}

/**
 * The name of the first attribute in `given` whose value differs from the queue's. An empty value equals an absent one.
 */
export function differingAttribute(queue: SqsQueue, given: QueueAttributes): string | undefined {
  const names = Object.keys(given) as (keyof QueueAttributes)[];
  return names.find((name) => !isDeepStrictEqual(given[name] || undefined, queue.attributes[name] || undefined));
}

/** The SQS attributes that map to the queue's native settings, which the native API may change too. */
function storeAttributes({ visibilityMs, maxDeliveries }: QueueSettings, record?: QueueRecord): QueueAttributes {
  const { retentionMs = 0, deadLetterQueue } = record ?? {};
  return {
    VisibilityTimeout: visibilityMs === NO_VISIBILITY_MS ? 0 : Math.ceil(visibilityMs / 1000),
    ...(retentionMs > 0 && { MessageRetentionPeriod: retentionMs / 1000 }),
    ...(deadLetterQueue !== undefined && {
      RedrivePolicy: { deadLetterTargetArn: deadLetterQueue, maxReceiveCount: maxDeliveries },
    }),
  };
}

function obstaclesOf(
  settings: QueueSettings,
  { dead, paused }: QueueStatistics,
  record?: QueueRecord,
): SqsQueue["obstacles"] {
  const keepsDeadLetters = record?.deadLetterQueue === undefined;
  return {
    MufakatDeadLetters: (keepsDeadLetters && dead) || undefined,
    MufakatMaxDeliveries: (keepsDeadLetters && settings.maxDeliveries) || undefined,
    MufakatExpires: settings.expiresMs / 1000 || undefined,
    MufakatMaxInFlight: settings.maxInFlight || undefined,
    MufakatRateLimit: settings.rateLimit || undefined,
    MufakatPaused: paused || undefined,
  };
}

function settingsOf({ VisibilityTimeout, RedrivePolicy }: QueueAttributes = {}): Partial<QueueSettings> {
  return {
    ...(VisibilityTimeout !== undefined && { visibilityMs: visibilityMsOf(VisibilityTimeout) }),
    ...(RedrivePolicy !== undefined && { maxDeliveries: RedrivePolicy?.maxReceiveCount ?? 0 }),
  };
}
