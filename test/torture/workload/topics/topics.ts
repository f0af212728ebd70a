import { type Cluster, connect, MufakatError } from "../../../../src/library/client/index.ts";
import { callOnce } from "../../../support/cluster/node-client.ts";
import { eventually } from "../../../support/eventually.ts";
import type { CopyRecord, EventsRecord, SubscriptionRecord, TopicRecord } from "../../history.ts";
import type { Recovery } from "../../recovery.ts";
import { clientError, liveMessages, Programs, type Service, type ServiceContext } from "../service.ts";
import { Listeners } from "./listeners.ts";
import { type Data, FILTERS, FULL_QUEUE, GUEST_QUEUES, KEYS, QUEUES, SUBSCRIPTIONS, TOPICS } from "./plan.ts";

const PUBLISHERS = 2;
const PUBLISH_MS = 300;
/** More than a topic counts for an event's number, key and framing, and for the row of its batch. */
const OVERHEAD_BYTES = 200;
const VISIBILITY_MS = 3_000;
const FULL_QUEUE_MESSAGES = 4;
/** The longest time for which the worker of the full queue stays away. */
const AWAY_MS = 8_000;
const GUEST_MS = 5_000;
/** It outlasts most faults, because a change with an unknown outcome excuses much from then on. */
const CHANGE = { timeoutMs: 60_000 };
const DEADLINE = { deadlineMs: 45_000, intervalMs: 250 };

type Call = Omit<EventsRecord, "n" | "outcome" | "to_us">;
type Change = Omit<SubscriptionRecord, "n" | "outcome" | "to_us">;

/** The Redis store refuses topics. @returns the error's code */
export async function refusalOfTopics(url: string): Promise<string | undefined> {
  let code: string | undefined;
  const isDecided = async (): Promise<boolean> => {
    const { status, body } = await callOnce<{ error?: { code: string } }>("GET", `${url}/topics`);
    code = body.error?.code;
    return status === 200 || code === "bad_request";
  };
  await eventually(isDecided, { ...DEADLINE, what: "a list of topics" });
  return code;
}

/** Publishers, listeners, and the workers of subscribed queues. Some queues subscribe and unsubscribe meanwhile. */
export class TopicApplication implements Service {
  private readonly writers: Programs;
  private readonly workers: Programs;
  private readonly listeners: Listeners;
  /** The position of the newest confirmed event, by topic. */
  private readonly newest = new Map<string, number>();
  private numbers = 0;

  private constructor(private readonly context: ServiceContext) {
    this.writers = new Programs(context);
    this.workers = new Programs(context);
    this.listeners = new Listeners(context);
  }

  static async start(context: ServiceContext): Promise<TopicApplication> {
    const { history, urls } = context;
    await using operator = connect([...urls]);
    for (const { topic, retentionMs, maxBytes } of TOPICS) {
      await operator.topic(topic).configure({ retentionMs, maxBytes });
      history.add<TopicRecord>({ type: "topic", topic, retention_us: retentionMs * 1_000, max_bytes: maxBytes });
    }
    for (const queue of QUEUES) await operator.queue(queue).configure({ maxDeliveries: 0, backoffMs: 0 });
    await operator.queue(FULL_QUEUE).configure({ maxMessages: FULL_QUEUE_MESSAGES });
    for (const { topic, queue, filters, groupByKey } of SUBSCRIPTIONS) {
      const change = { type: "subscription", topic, queue, filters, from_us: history.nowUs() } as const;
      await operator.topic(topic).subscribe(queue, { keys: filters, groupByKey });
      history.add<SubscriptionRecord>({ ...change, outcome: "ok", to_us: history.nowUs() });
    }
    const application = new TopicApplication(context);
    for (let number = 1; number <= PUBLISHERS; number++) application.startPublisher(`topic-publisher${number}`);
    for (const name of ["topic-guests1", "topic-guests2"]) application.startGuests(name);
    application.workers.start("topic-worker", (cluster) => application.work(cluster));
    return application;
  }

  async finish(recovery: Pick<Recovery, "demand">): Promise<void> {
    await this.writers.stop();
    await using operator = connect([...this.context.urls]);
    const isEmpty = async (): Promise<boolean> => {
      // The topics come first, because an event leaves a backlog only after it has entered its queue.
      const stats = await Promise.all(TOPICS.map(({ topic }) => operator.topic(topic).stats()));
      const live = await Promise.all(QUEUES.map((queue) => liveMessages(operator.queue(queue))));
      return stats.every(({ backlogEvents }) => backlogEvents === 0) && live.every((count) => count === 0);
    };
    await recovery.demand("the subscribed queues get their events", () =>
      eventually(isEmpty, { ...DEADLINE, what: "no backlog and no message is left" }),
    );
    await recovery.demand("the listeners reach the end of their topics", () =>
      eventually(() => this.listeners.haveReached(this.newest), { ...DEADLINE, what: "the newest position" }),
    );
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.writers.stop(), this.workers.stop(), this.listeners.stop()]);
  }

  private startPublisher(name: string): void {
    const { history, prng } = this.context;
    const open = new Set<Call>();
    let starts = 0;
    this.writers.start(name, async (cluster) => {
      const killed = { outcome: "unknown", code: "killed", to_us: history.nowUs() } as const;
      for (const call of open) history.add<EventsRecord>({ ...call, ...killed });
      open.clear();
      const client = `${name}-${++starts}`;
      const publishing = TOPICS.map(async (plan) => {
        while (!this.writers.isStopping) {
          // Calls that overlap share requests, and must keep their order.
          const calls = Array.from({ length: prng.pick([1, 1, 3]) }, async () => {
            await Bun.sleep(prng.int(2) * prng.next() * 20);
            await this.publish(cluster, plan, client, open);
          });
          await Promise.all(calls);
          await Bun.sleep(prng.next() * PUBLISH_MS);
        }
      });
      await Promise.all(publishing);
    });
  }

  /** @param open has the call until its outcome is recorded, so that a kill loses no record */
  private async publish(cluster: Cluster, plan: (typeof TOPICS)[number], client: string, open: Set<Call>) {
    const { history, prng } = this.context;
    const { topic, padBytes } = plan;
    const keys = Array.from({ length: prng.pick([1, 1, 1, 2, 6]) }, () => prng.pick(KEYS));
    const number = this.numbers + 1;
    this.numbers += keys.length;
    const pad = "x".repeat(padBytes);
    // Some calls repeat their events under dedupe ids. The checks find a repeat that the topic has not recognised.
    const isRepeated = prng.chance(0.2);
    const events = keys.map((key, at) => ({
      data: { topic, number: number + at, pad },
      key: key || undefined,
      dedupeId: isRepeated ? String(number + at) : undefined,
    }));
    const bytes = keys.length * (padBytes + OVERHEAD_BYTES);
    const call = { type: "events", topic, client, number, keys, bytes, from_us: history.nowUs() } as const;
    open.add(call);
    const result = await cluster.topic<Data>(topic).publishBatch(events).catch(clientError);
    open.delete(call);
    const to_us = history.nowUs();
    if (result instanceof MufakatError) {
      const outcome = result.outcome === "definite" ? "error" : "unknown";
      history.add<EventsRecord>({ ...call, outcome, code: result.code, to_us });
    } else {
      history.add<EventsRecord>({ ...call, outcome: "ok", position: result[0]!.position, to_us });
      this.newest.set(topic, Math.max(this.newest.get(topic) ?? 0, result.at(-1)!.position));
      if (isRepeated) await cluster.topic<Data>(topic).publishBatch(events).catch(clientError);
    }
  }

  /** Subscribes, changes the filter and unsubscribes at random. Two of these programs compete for the same queues. */
  private startGuests(name: string): void {
    const { history, prng } = this.context;
    const open = new Set<Change>();
    const end = (change: Change, outcome: "ok" | "definite" | "unknown"): void => {
      open.delete(change);
      if (outcome !== "definite") history.add<SubscriptionRecord>({ ...change, outcome, to_us: history.nowUs() });
    };
    this.writers.start(name, async (cluster) => {
      for (const change of open) end(change, "unknown");
      const changing = GUEST_QUEUES.map(async ({ topic, queue }) => {
        while (!this.writers.isStopping) {
          const filters = prng.chance(0.4) ? [] : prng.pick(FILTERS);
          const change = { type: "subscription", topic, queue, filters, from_us: history.nowUs() } as const;
          open.add(change);
          const handle = cluster.topic(topic);
          const call =
            filters.length === 0
              ? handle.unsubscribe(queue, CHANGE)
              : handle.subscribe(queue, { ...CHANGE, keys: filters });
          const result = await call.catch(clientError);
          end(change, result instanceof MufakatError ? result.outcome : "ok");
          // A change that follows at once meets the removal of the earlier subscription.
          await this.writers.sleep(prng.next() * prng.pick([100, GUEST_MS]));
        }
      });
      await Promise.all(changing);
    });
  }

  private async work(cluster: Cluster): Promise<void> {
    const { history, prng } = this.context;
    const startWorker = (queue: string) =>
      cluster.queue<Data>(queue).work(
        ({ topic, number }, { id }) => {
          const message = Number(id.split("-")[1]);
          history.add<CopyRecord>({ type: "copy", topic, queue, number, message, to_us: history.nowUs() });
        },
        { concurrency: 20, visibilityMs: VISIBILITY_MS, onError() {} },
      );
    for (const queue of QUEUES) if (queue !== FULL_QUEUE) startWorker(queue);
    while (!this.workers.isStopping) {
      await this.writers.sleep(prng.next() * AWAY_MS);
      const worker = startWorker(FULL_QUEUE);
      await this.workers.sleep(prng.next() * AWAY_MS);
      await worker.stop();
    }
  }
}
