import { countSettings, limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { MufakatError } from "./errors.ts";
import type { Output } from "./operations.ts";
import type { Job } from "./queue/delivery.ts";
import { type BatchMessage, messageInput, type MessageOptions, type Published, seconds } from "./queue/messages.ts";
import { Publisher } from "./queue/publisher.ts";
import { QueueWorker, type Worker, type WorkOptions } from "./queue/worker.ts";

type CamelCase<Name> = Name extends `${infer Head}_${infer Rest}` ? `${Head}${Capitalize<CamelCase<Rest>>}` : Name;
/** A reply's own fields, under the client's names. */
type Fields<Reply> = {
  readonly [Name in keyof Reply as CamelCase<Exclude<Name, "queue" | "node" | "durability">>]: Reply[Name];
};

export type QueueStats = Fields<Output<"queues.stats">>;
export type QueueSettings = Fields<Output<"queues.settings">>;
export type DeadLetter<Data> = Fields<Omit<Output<"queues.dead">["messages"][number], "data">> & {
  /** Undefined if `parse` rejects the message. */
  readonly data: Data | undefined;
  readonly raw: string;
};

export interface ScheduleOptions<Data> extends Omit<BatchMessage<Data>, "dedupeId">, RequestOptions {
  /** Five fields, or six with seconds first. */
  readonly cron: string;
  /** An IANA time zone. Defaults to UTC. */
  readonly zone?: string | undefined;
  /** Whether the times missed in an outage fire once in total, which is the default, or not at all. */
  readonly missed?: "once" | "skip" | undefined;
}

export interface Queue<Data = unknown> {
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
   * const worker = cluster.queue("mails").work((mail, job) => console.log(mail, job.attempt), { concurrency: 20 });
   * await worker.stop();
   * ```
   */
  work(handler: (data: Data, job: Job) => unknown, options?: WorkOptions<Data>): Worker;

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
   * Lists the dead letters, fetching a page at a time.
   *
   * @example
   * ```ts
   * for await (const { id, reason } of cluster.queue("mails").deadLetters()) console.log(id, reason);
   * ```
   */
  deadLetters(options?: RequestOptions): AsyncIterable<DeadLetter<Data>>;

  /**
   * Requeues the oldest dead letters, up to 1,000, and returns their number.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").redrive({ max: 10 });
   * ```
   */
  redrive(options?: RequestOptions & { readonly max?: number }): Promise<number>;

  /**
   * Publishes a message on a cron schedule. It replaces any schedule with that name.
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
  const publisher = new Publisher(caller);
  return { queue: (name) => queueOf(caller, publisher, name) };
}

function queueOf<Data>(caller: Caller, publisher: Publisher, queue: string): Queue<Data> {
  return {
    name: queue,
    publish: async (data, options) => (await publisher.publish(queue, [{ ...options, data }], options))[0] as Published,
    publishBatch: (messages, options) => publisher.publish(queue, messages, options),
    work: (handler, options) => new QueueWorker(caller, queue, handler, options),
    stats: async (options) => fieldsOf(await caller.call("queues.stats", { queue }, options)),
    configure: async (settings, options) =>
      fieldsOf(await caller.call("queues.configure", { ...settingsInput(settings), queue }, options)),
    pause: async (options) => void (await caller.call("queues.pause", { queue }, options)),
    resume: async (options) => void (await caller.call("queues.resume", { queue }, options)),
    purge: async (options) => (await caller.call("queues.purge", { queue, part: options?.part }, options)).purged,
    redrive: async (options) => (await caller.call("queues.redrive", { queue, max: options?.max }, options)).redriven,
    deadLetters: (options) => deadLetters(caller, queue, options),
    async schedule(schedule, options) {
      const { cron, zone, missed, data } = options;
      const input = { ...messageInput(caller, data, options), queue, schedule, cron, zone, missed };
      return { nextAtMs: (await caller.call("schedules.set", input, options)).next_at_ms };
    },
    unschedule: (schedule, options) =>
      caller.call("schedules.remove", { queue, schedule }, options).then(
        () => true,
        (error: MufakatError) => (error.code === "not_found" ? false : Promise.reject(error)),
      ),
  };
}

const DEAD_LETTERS_PER_PAGE = 50;

async function* deadLetters<Data>(
  caller: Caller,
  queue: string,
  options?: RequestOptions,
): AsyncIterable<DeadLetter<Data>> {
  const read = (after?: string) => caller.call("queues.dead", { queue, after, limit: DEAD_LETTERS_PER_PAGE }, options);
  let page: Output<"queues.dead"> | undefined = await read();
  while (page !== undefined) {
    const { messages, next }: Output<"queues.dead"> = page;
    // Read ahead, because the cursor is a message that the caller may drop or redrive.
    page = next === undefined ? undefined : await read(next);
    for (const message of messages) {
      let data: Data | undefined;
      try {
        data = caller.parse(message.data) as Data;
      } catch {
        // Messages that cannot be parsed become dead letters, and must not hide the others.
      }
      yield { ...fieldsOf(message), data, raw: message.data.text };
    }
  }
}

function fieldsOf<Reply extends object>(reply: Reply): Fields<Reply> {
  const fields = Object.entries(reply)
    .filter(([name]) => !/^(queue|node|durability)$/.test(name))
    .map(([name, value]) => [name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()), value]);
  return Object.fromEntries(fields) as Fields<Reply>;
}

/** The node checks each setting's own range, and refuses unknown names. */
function settingsInput(settings: Partial<QueueSettings>): Record<string, number | undefined> {
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => {
      // The node would read BullMQ's `backoff: 1000` as seconds.
      if (!name.endsWith("Ms") && !countSettings.includes(name)) {
        throw new MufakatError("bad_request", `There is no setting ${name}. Durations end in Ms.`);
      }
      const field = name.replace(/Ms$/, "").replace(/[A-Z]/g, "_$&").toLowerCase();
      return [field, name.endsWith("Ms") ? seconds(name, value, 0, limits.maxExpiresMs) : value];
    }),
  );
}
