import { type BackendFactory, Queue, type RedisQueueBackend, Worker } from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { callOnce } from "../../support/cluster/node-client.ts";
import { eventually } from "../../support/eventually.ts";
import { RESUME_US } from "../checks/progress.ts";
import type { ProgressRecord } from "../history.ts";
import type { Load } from "./kinds.ts";
import { LIBRARY_PREFIX } from "./names.ts";
import { SECRET } from "./pushes/endpoint.ts";
import { Programs, type Service, type ServiceContext } from "./service.ts";

/** Several names, so that a round needs several shards or homes. */
const NAMES = ["pulse-a", "pulse-b", "pulse-c", "pulse-d"];
const BETWEEN_ROUNDS_MS = 2_000;
const ARRIVAL = { deadlineMs: 5_000, intervalMs: 100, what: "the work to arrive" };
/** The work of a killed program returns after this time. */
const LEASE_MS = 2_000;

/** Does a load's work once, from end to end. `mark` is new for each round. @throws if the work is not done */
type Round = (mark: number) => Promise<unknown>;

interface Tools extends ServiceContext {
  readonly cluster: Cluster;
  /** The marks that the endpoint of the pushes has got, as `QUEUE MARK`. */
  readonly pushed: ReadonlySet<string>;
  /** Closes what the program has opened, when it ends. */
  readonly closers: (() => Promise<unknown>)[];
}

/** The pipelines and the Python clients have no pulse: their own recovery shows that their work resumes. */
const pulses: Readonly<Partial<Record<Load, (tools: Tools) => Round>>> = {
  locks({ cluster }) {
    return () => cluster.withLock(`${LIBRARY_PREFIX}pulse`, () => {}, { ttlMs: LEASE_MS, waitMs: 2 * LEASE_MS });
  },
  queues({ cluster }) {
    const acked = new Set<string>();
    for (const name of NAMES) {
      const onCompleted = (mark: number) => acked.add(`${name} ${mark}`);
      cluster.queue<number>(name).work(() => {}, { concurrency: 5, visibilityMs: LEASE_MS, onCompleted, onError() {} });
    }
    return forEachName(async (name, mark) => {
      await cluster.queue(name).publish(mark);
      await eventually(() => acked.has(`${name} ${mark}`), ARRIVAL);
    });
  },
  drain({ cluster }) {
    return forEachName(async (name, mark) => {
      const queue = cluster.queue<number>(`drained-${name}`);
      const acked = new Set<number>();
      await queue.publish(mark);
      await queue.drain(() => {}, { timeoutMs: 10_000, onCompleted: (each) => acked.add(each), onError() {} });
      if (!acked.has(mark)) throw new Error("The message was not drained.");
    });
  },
  push({ cluster, pushed }) {
    return forEachName(async (name, mark) => {
      await cluster.queue(`pushed-${name}`).publish(`${name} ${mark}`);
      await eventually(() => pushed.has(`${name} ${mark}`), ARRIVAL);
    });
  },
  jobs({ cluster, closers }) {
    // With type arguments, BullMQ's classes accept only a factory that has the type of their default.
    const factory = backend(cluster) as BackendFactory<RedisQueueBackend>;
    const options = { connection: {}, prefix: "pulse" };
    const queue = new Queue("pulse", options, factory);
    const settings = { ...options, concurrency: 5, lockDuration: LEASE_MS, stalledInterval: LEASE_MS };
    const worker = new Worker<number, void>("pulse", async () => {}, settings, factory);
    const completed = new Set<number>();
    worker.on("completed", ({ data }) => completed.add(data)).on("error", () => {});
    queue.on("error", () => {});
    closers.push(
      () => worker.close(true),
      () => queue.close(),
    );
    return async (mark) => {
      await queue.add("pulse", mark, { removeOnComplete: true });
      await eventually(() => completed.has(mark), ARRIVAL);
    };
  },
  sqs({ urls, prng }) {
    return async (mark) => {
      const url = prng.pick(urls);
      const { QueueUrl } = await askSqs<{ QueueUrl: string }>(url, "CreateQueue", { QueueName: "sqs-pulse" });
      await askSqs(url, "SendMessage", { QueueUrl, MessageBody: String(mark) });
      await eventually(async () => {
        type Reply = { Messages?: { Body: string; ReceiptHandle: string }[] };
        const { Messages = [] } = await askSqs<Reply>(url, "ReceiveMessage", { QueueUrl, MaxNumberOfMessages: 10 });
        await Promise.all(
          Messages.map(({ ReceiptHandle }) => askSqs(url, "DeleteMessage", { QueueUrl, ReceiptHandle })),
        );
        return Messages.some(({ Body }) => Body === String(mark));
      }, ARRIVAL);
    };
  },
  cache({ cluster }) {
    return forEachName(async (name, mark) => {
      await cluster.cache(name).set(mark);
      if ((await cluster.cache(name).get()) !== mark) throw new Error("The value was not kept.");
    });
  },
  tags({ cluster }) {
    const namespace = cluster.cacheNamespace<number>("pulse");
    return forEachName(async (name, mark) => {
      await namespace.invalidate([name]);
      await namespace.getOrLoad(name, () => mark, { tags: name, leaseMs: LEASE_MS, failOpen: false });
      if ((await namespace.get(name, { failOpen: false })) !== mark) throw new Error("The value was not kept.");
    });
  },
  topics({ cluster }) {
    const arrived = new Set<string>();
    const listening = new Set<string>();
    const confirmed = new Map<string, number>();
    const arrivalOf = (name: string) => {
      const places = ["heard", "copied"].map((place) => `${place} ${name} ${confirmed.get(name)}`);
      return eventually(() => !confirmed.has(name) || places.every((place) => arrived.has(place)), ARRIVAL);
    };
    for (const name of NAMES) {
      const options = { concurrency: 5, visibilityMs: LEASE_MS, onError() {} };
      cluster.queue<number>(`copied-${name}`).work((mark) => arrived.add(`copied ${name} ${mark}`), options);
    }
    return forEachName(async (name, mark) => {
      const topic = cluster.topic<number>(name);
      if (!listening.has(name)) {
        await topic.subscribe(`copied-${name}`);
        await topic.listen((each) => arrived.add(`heard ${name} ${each}`), { onError() {}, onGap() {} });
        listening.add(name);
      }
      // A further event would wake a subscription or a listener that has stalled, and hide the stall.
      await arrivalOf(name);
      await topic.publish(mark);
      confirmed.set(name, mark);
      await arrivalOf(name);
    });
  },
  stores({ cluster }) {
    const arrived = new Set<string>();
    const listening = new Set<string>();
    for (const name of NAMES) {
      const options = { concurrency: 5, visibilityMs: LEASE_MS, onError() {} };
      cluster.queue<number>(`effects-${name}`).work((mark) => arrived.add(`entered ${name} ${mark}`), options);
    }
    return forEachName(async (name, mark) => {
      const store = cluster.store<number>(name);
      if (!listening.has(name)) {
        await store.listen((changes) => changes.map(({ value }) => arrived.add(`heard ${name} ${value}`)), {
          onError() {},
        });
        listening.add(name);
      }
      await store
        .transaction()
        .set("mark", mark)
        .publish(cluster.queue(`effects-${name}`), mark)
        .commit();
      await eventually(() => arrived.has(`heard ${name} ${mark}`) && arrived.has(`entered ${name} ${mark}`), ARRIVAL);
    });
  },
  "rate-limits"({ cluster }) {
    return forEachName((name) => cluster.rateLimit("pulse", { limit: 1, windowMs: 1 }).take(name));
  },
};

/**
 * For each load, one client that lives through the faults and does a small round of that load's work again and again. The
 * other clients may have stopped or be waiting when the faults end, so they cannot show when work is possible again.
 */
export class Pulses implements Service {
  private readonly programs: Programs;
  private readonly pushed = new Set<string>();
  /** When the last round that succeeded began, by load. */
  private readonly workedUs = new Map<Load, number>();
  private server: Bun.Server<undefined> | undefined;
  private marks = 0;

  private constructor(private readonly context: ServiceContext) {
    this.programs = new Programs(context);
  }

  static async start(context: ServiceContext, chosen: readonly Load[]): Promise<Pulses> {
    const started = new Pulses(context);
    if (chosen.includes("push")) await started.setPushes();
    for (const load of chosen) started.startPulse(load);
    return started;
  }

  /** The check of the history reports a load that does not resume. */
  async finish(): Promise<void> {
    const sinceUs = this.context.history.nowUs();
    const haveWorked = () => this.workedUs.values().every((atUs) => atUs >= sinceUs);
    await eventually(haveWorked, { deadlineMs: RESUME_US / 1_000, intervalMs: 250, what: "a round" }).catch(() => {});
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.programs.stop();
    await this.server?.stop(true);
    this.server = undefined;
  }

  private async setPushes(): Promise<void> {
    const fetch = async (request: Request): Promise<Response> => {
      this.pushed.add((await request.json().catch(() => "")) as string);
      return new Response(null, { status: 204 });
    };
    const { url } = (this.server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch }));
    await using operator = connect([...this.context.urls]);
    for (const name of NAMES) await operator.queue(`pushed-${name}`).push({ url, secret: SECRET, timeoutMs: 1_000 });
  }

  private startPulse(load: Load): void {
    const { context, programs, pushed } = this;
    const { history, prng } = context;
    const open = pulses[load];
    if (open === undefined) return;
    const record = (event: ProgressRecord["event"], from_us: number) =>
      history.add<ProgressRecord>({ type: "progress", load, event, from_us, to_us: history.nowUs() });
    record("started", history.nowUs());
    this.workedUs.set(load, -1);
    programs.start(`pulse-${load}`, async (cluster) => {
      const closers: Tools["closers"] = [];
      const round = open({ ...context, cluster, pushed, closers });
      while (!programs.isStopping) {
        const from_us = history.nowUs();
        const isDone = await round(++this.marks).then(
          () => true,
          () => false,
        );
        if (isDone) this.workedUs.set(load, record("worked", from_us).from_us);
        await programs.sleep((0.5 + prng.next() / 2) * BETWEEN_ROUNDS_MS);
      }
      for (const close of closers) await close();
    });
  }
}

/** Waits for all names even if one fails, so that no two rounds overlap. */
function forEachName(work: (name: string, mark: number) => Promise<unknown>): Round {
  return async (mark) => {
    const all = NAMES.map((name) => work(name, mark));
    await Promise.allSettled(all);
    await Promise.all(all);
  };
}

async function askSqs<Body>(url: string, action: string, body: object): Promise<Body> {
  const headers = { "Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": `AmazonSQS.${action}` };
  const reply = await callOnce<Body>("POST", `${url}/`, { headers, body, timeoutMs: 5_000 });
  if (reply.status !== 200) throw new Error(`${action} answered ${reply.status}`);
  return reply.body;
}
