import { limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import type { MufakatError } from "./errors.ts";
import { camelCase, toFields } from "./field-names.ts";
import type { Input, Output } from "./operations.ts";
import { type OptionReaders, readIteratorOptions, readOptions, refuseOptions, requestOptions } from "./options.ts";
import { type BatchDelivery, workBatch, type WorkBatchOptions } from "./queue/batches.ts";
import type { Job } from "./queue/delivery.ts";
import { drain, type Drained, type DrainOptions } from "./queue/drain.ts";
import {
  type BatchMessage,
  messageInput,
  type MessageOptions,
  messageOptions,
  type Published,
  queueDestination,
  seconds,
} from "./queue/messages.ts";
import { Publisher } from "./queue/publisher.ts";
import { type PushMethods, pushMethods } from "./queue/push.ts";
import type { Worker, WorkOptions } from "./queue/worker-types.ts";
import { QueueWorker } from "./queue/worker.ts";
import { keepAsGiven, readForHandle, readLimit, readList, readNumber, readObject, readText } from "./values.ts";

type CamelCase<Name> = Name extends `${infer Head}_${infer Rest}` ? `${Head}${Capitalize<CamelCase<Rest>>}` : Name;
/** A reply's own fields, under the client's names. */
export type Fields<Reply> = {
  readonly [Name in keyof Reply as CamelCase<Exclude<Name, "queue" | "node" | "durability">>]: Reply[Name];
};

export type QueueStats = Fields<Output<"queues.stats">>;
export type QueueSettings = Fields<Output<"queues.configure">>;
export type QueueWorkerInfo = Fields<Output<"queues.workers">["workers"][number]>;
export type DeadLetter<Data> = Fields<Omit<Output<"queues.dead">["messages"][number], "data">> & {
  /** Undefined if `parse` rejects the message. */
  readonly data: Data | undefined;
  readonly raw: string;
};

export interface ScheduleOptions<Data> extends Omit<BatchMessage<Data>, "dedupeId">, RequestOptions {
  /** Five fields, or six with seconds first. Give either this or `everyMs`. */
  readonly cron?: string | undefined;
  /** An interval of at least 500. It fires at the multiples of the interval since the Unix epoch. */
  readonly everyMs?: number | undefined;
  /** "skip" skips a tick while the schedule's last message still waits or runs. Defaults to "allow". */
  readonly overlap?: "allow" | "skip" | undefined;
  /** An IANA time zone for `cron`. Defaults to UTC. */
  readonly zone?: string | undefined;
  /** Whether the times missed in an outage fire once in total, which is the default, or not at all. */
  readonly missed?: "once" | "skip" | undefined;
}

export interface Queue<Data = unknown> extends PushMethods {
  readonly name: string;

  /**
   * Publishes one message, exactly once in spite of retries. The publishes of one turn share a request.
   *
   * @example
   * ```ts
   * const { id } = await cluster.queue("mails").publish({ to: "ani" }, { delayMs: 60_000 });
   * console.log(id);
   * ```
   */
  publish(data: Data, options?: MessageOptions & RequestOptions): Promise<Published>;

  /**
   * Publishes messages in order, in atomic parts of up to 1,000 messages and about 1 MB. After a failure,
   * `details.published` lists the confirmed messages, and the next `details.uncertain` may have been published.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").publishBatch([{ data: "hello" }, { data: "urgent", priority: 9 }]);
   * ```
   */
  publishBatch(messages: readonly BatchMessage<Data>[], options?: RequestOptions): Promise<Published[]>;

  /**
   * Starts a worker. It extends each message while the handler runs, acks it if the handler returns, and nacks it if
   * the handler throws.
   *
   * @example
   * ```ts
   * const mails = cluster.queue("mails");
   * const worker = mails.work((mail, delivery) => console.log(mail, delivery.attempt), { concurrency: 20 });
   * await worker.stop();
   * ```
   */
  work(handler: (data: Data, delivery: Job) => unknown, options?: WorkOptions<Data>): Worker;

  /**
   * Starts a worker like `work`, whose handler gets up to `size` messages at once. If the handler throws, all of them
   * fail. A batch has at most one message of each group. Stopping the worker starts a partial batch at once.
   *
   * @example
   * ```ts
   * const worker = cluster.queue<{ to?: string }>("mails").workBatch(
   *   (mails) => {
   *     for (const mail of mails) if (!mail.data.to) mail.fail(new DeadLetterError("The mail has no address."));
   *   },
   *   { size: 50, waitMs: 1_000 },
   * );
   * await worker.stop();
   * ```
   */
  workBatch(handler: (batch: BatchDelivery<Data>[]) => unknown, options: WorkBatchOptions<Data>): Worker;

  /**
   * Handles messages like `work`, and resolves when the queue has nothing ready or the time is over.
   *
   * @example
   * ```ts
   * const { completed } = await cluster.queue("mails").drain((mail) => console.log(mail), { timeoutMs: 10_000 });
   * console.log(completed);
   * ```
   */
  drain(handler: (data: Data, delivery: Job) => unknown, options?: DrainOptions<Data>): Promise<Drained>;

  /**
   * Lists the queue's workers in all processes, up to 1,000, by the names of their clients.
   *
   * @example
   * ```ts
   * for (const { name, inFlight } of await cluster.queue("mails").workers()) console.log(name, inFlight);
   * ```
   */
  workers(options?: RequestOptions): Promise<QueueWorkerInfo[]>;

  /**
   * Returns the queue's sizes and counters.
   *
   * @example
   * ```ts
   * const { ready, inFlight } = await cluster.queue("mails").stats();
   * console.log(ready + inFlight);
   * ```
   */
  stats(options?: RequestOptions): Promise<QueueStats>;

  /**
   * Changes the given settings and returns all settings.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").configure({ maxDeliveries: 3, backoffMs: 500 });
   * ```
   */
  configure(settings: Partial<QueueSettings>, options?: RequestOptions): Promise<QueueSettings>;

  /**
   * Stops deliveries to all workers. Publishing still works.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").pause();
   * ```
   */
  pause(options?: RequestOptions): Promise<void>;

  /**
   * Resumes deliveries.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").resume();
   * ```
   */
  resume(options?: RequestOptions): Promise<void>;

  /**
   * Drops the ready and delayed messages, or the dead letters, and returns their number.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").purge({ part: "dead" });
   * ```
   */
  purge(options?: RequestOptions & { readonly part?: "live" | "dead" }): Promise<number>;

  /**
   * Lists the dead letters, fetching a page at a time. You may redrive or drop them as you go. If another client does
   * so meanwhile, a message can be listed twice.
   *
   * @example
   * ```ts
   * for await (const { id, reason } of cluster.queue("mails").deadLetters()) console.log(id, reason);
   * ```
   */
  deadLetters(options?: RequestOptions): AsyncIterable<DeadLetter<Data>>;

  /**
   * Requeues the oldest dead letters, up to 1,000, and returns their number. On an SQS queue or on its dead-letter
   * queue, it moves them back.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").redrive({ max: 10 });
   * ```
   */
  redrive(options?: RequestOptions & { readonly max?: number }): Promise<number>;

  /**
   * Publishes a message on a cron schedule or at an interval. It replaces any schedule with that name.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").schedule("nightly", { cron: "0 3 * * *", zone: "Asia/Jakarta", data: "report" });
   * ```
   */
  schedule(name: string, options: ScheduleOptions<Data>): Promise<{ readonly nextAtMs: number }>;

  /**
   * Removes a schedule, and returns whether it existed.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").unschedule("nightly");
   * ```
   */
  unschedule(name: string, options?: RequestOptions): Promise<boolean>;
}

export interface QueueMethods {
  /**
   * Returns a handle on a queue, without a request. A queue exists from its first use.
   *
   * @example
   * ```ts
   * const orders = cluster.queue<{ id: number }>("orders");
   * await orders.publish({ id: 7 });
   * ```
   */
  queue<Data = unknown>(name: string): Queue<Data>;
}

export function queueMethods(caller: Caller): QueueMethods {
  const publisher = new Publisher(caller, queueDestination(caller));
  return {
    queue(name, extra?: unknown) {
      refuseOptions("queue", extra);
      return queueOf(caller, publisher, name);
    },
  };
}

/** The operations whose only input is the queue's name. */
type WholeQueueOperation = "queues.workers" | "queues.stats" | "queues.pause" | "queues.resume";

const publishOptions = { ...messageOptions, ...requestOptions };
const batchMessage = { ...messageOptions, data: keepAsGiven };
const scheduleOptions: OptionReaders<ScheduleOptions<unknown>> = {
  ...requestOptions,
  data: keepAsGiven,
  delayMs: messageOptions.delayMs,
  priority: messageOptions.priority,
  group: messageOptions.group,
  expiresMs: messageOptions.expiresMs,
  cron: readText,
  everyMs: readNumber,
  zone: readText,
  missed: readText,
  overlap: readText,
};
const purgeOptions = { ...requestOptions, part: readText };
const redriveOptions = { ...requestOptions, max: readLimit };

type MessagePublisher = Pick<Publisher<BatchMessage<unknown>, unknown, Published>, "publish">;

export function queuePublishing<Data>(
  publisher: MessagePublisher,
  queue: () => string,
): Pick<Queue<Data>, "publish" | "publishBatch"> {
  return {
    async publish(data, given, next?: unknown) {
      const options = readOptions("queue.publish", given, publishOptions, next);
      return (await publisher.publish(queue(), [{ ...options, data }], options))[0] as Published;
    },
    publishBatch: async (messages, options, next?: unknown) =>
      publisher.publish(
        queue(),
        readList(messages, "messages").map(readMessage),
        checked("publishBatch", options, next),
      ),
  };
}

function queueOf<Data>(caller: Caller, publisher: MessagePublisher, givenName: string): Queue<Data> {
  const queue = readForHandle(readText, givenName, "The queue's name");
  const callQueue = async <Name extends WholeQueueOperation>(name: Name, method: string, options?: RequestOptions) =>
    caller.call(name, { queue: queue() } as Input<Name>, checked(method, options));
  return {
    name: nameOrGiven(queue, givenName),
    ...pushMethods(caller, queue),
    ...queuePublishing(publisher, queue),
    work: (handler, options) => new QueueWorker<Data>(caller, queue(), handler, options),
    workBatch: (handler, options) => workBatch(caller, queue(), handler, options),
    drain: async (handler, options) => drain(caller, queue(), handler, options),
    async workers(options) {
      return (await callQueue("queues.workers", "workers", options)).workers.map(fieldsOf);
    },
    stats: async (options) => fieldsOf(await callQueue("queues.stats", "stats", options)),
    async configure(settings, options) {
      const fields = settingsInput(settings);
      return fieldsOf(
        await caller.call("queues.configure", { ...fields, queue: queue() }, checked("configure", options)),
      );
    },
    pause: async (options) => void (await callQueue("queues.pause", "pause", options)),
    resume: async (options) => void (await callQueue("queues.resume", "resume", options)),
    async purge(given) {
      const options = readOptions("queue.purge", given, purgeOptions);
      return (await caller.call("queues.purge", { queue: queue(), part: options.part }, options)).purged;
    },
    async redrive(given) {
      const options = readOptions("queue.redrive", given, redriveOptions);
      const max = options.max === Infinity ? undefined : options.max;
      return (await caller.call("queues.redrive", { queue: queue(), max }, options)).redriven;
    },
    deadLetters(given) {
      const options = readIteratorOptions("queue.deadLetters", given, requestOptions);
      return (async function* () {
        yield* deadLetters<Data>(caller, queue(), options());
      })();
    },
    schedule: async (name, options) =>
      setSchedule(caller, queue(), readScheduleName(name), readOptions("queue.schedule", options, scheduleOptions)),
    async unschedule(name, options, next?: unknown) {
      const input = { queue: queue(), schedule: readScheduleName(name) };
      return caller.call("schedules.remove", input, checked("unschedule", options, next)).then(
        () => true,
        (error: MufakatError) => (error.code === "not_found" ? false : Promise.reject(error)),
      );
    },
  };
}

export function nameOrGiven(queue: () => string, given: string): string {
  try {
    return queue();
  } catch {
    return given;
  }
}

function readMessage(message: unknown): BatchMessage<unknown> {
  const name = "A message of publishBatch";
  return readOptions(name, readObject(message, name) as unknown as BatchMessage<unknown>, batchMessage);
}

function readScheduleName(name: unknown): string {
  return readText(name, "The schedule's name");
}

async function setSchedule(
  caller: Caller,
  queue: string,
  schedule: string,
  options: ScheduleOptions<unknown>,
): Promise<{ nextAtMs: number }> {
  const { cron, zone, missed, overlap, data } = options;
  const every = seconds("everyMs", options.everyMs, limits.minScheduleIntervalMs, limits.maxScheduleIntervalMs);
  const input = { ...messageInput(caller, data, options), queue, schedule, cron, every, zone, missed, overlap };
  return { nextAtMs: (await caller.call("schedules.set", input, options)).next_at_ms };
}

function checked(method: string, options: RequestOptions | undefined, next?: unknown): RequestOptions {
  return readOptions(`queue.${method}`, options, requestOptions, next);
}

const DEAD_LETTERS_PER_PAGE = 50;

async function* deadLetters<Data>(
  caller: Caller,
  queue: string,
  options?: RequestOptions,
): AsyncIterable<DeadLetter<Data>> {
  let after: string | undefined;
  do {
    const { messages, next } = await caller.call(
      "queues.dead",
      { queue, after, limit: DEAD_LETTERS_PER_PAGE },
      options,
    );
    after = next;
    for (const message of messages) {
      let data: Data | undefined;
      try {
        data = caller.parse(message.data) as Data;
      } catch {
        // Messages that cannot be parsed become dead letters, and must not hide the others.
      }
      yield { ...fieldsOf(message), data, raw: message.data.text };
    }
  } while (after !== undefined);
}

export function fieldsOf<Reply extends object>(reply: Reply): Fields<Reply> {
  const fields = Object.entries(reply)
    .filter(([name]) => !/^(queue|node|durability)$/.test(name))
    .map(([name, value]) => [camelCase(name), value]);
  return Object.fromEntries(fields) as Fields<Reply>;
}

const settingReaders: OptionReaders<QueueSettings> = {
  visibilityMs: readNumber,
  maxDeliveries: readLimit,
  backoffMs: readNumber,
  maxBackoffMs: readNumber,
  dedupeWindowMs: readNumber,
  maxInFlight: readLimit,
  rateLimit: readLimit,
  rateIntervalMs: readNumber,
  expiresMs: readNumber,
  maxMessages: readLimit,
  maxBytes: readLimit,
};

/** What `Infinity` becomes for these settings. Other counts use 0 for no limit, but here 0 is the cluster's default. */
const unbounded: Readonly<Record<string, number>> = {
  maxMessages: limits.maxMessages,
  maxBytes: limits.maxQueuedBytes,
};

/** The node checks each setting's own range. */
function settingsInput(given: Partial<QueueSettings>): Record<string, unknown> {
  const settings = readOptions("queue.configure", given ?? readObject(given, "The settings"), settingReaders);
  const finite = Object.entries(settings).map(([name, value]) => [
    name,
    value === Infinity ? (unbounded[name] ?? 0) : value,
  ]);
  return toFields(Object.fromEntries(finite) as object);
}
