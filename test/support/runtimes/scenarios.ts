/** What the runtimes suite runs inside each runtime. It uses the built package, and only standard interfaces. */
import { type Cluster, connect, type ConnectOptions, MufakatError } from "mufakat";

export interface Target extends Pick<ConnectOptions, "ca" | "timeoutMs"> {
  readonly url: string;
  readonly transport?: "http" | "connection";
  /** The name of the lock, queue or key. */
  readonly key: string;
}

const clients: Cluster[] = [];

function clientOf({ url, key: _, ...options }: Target): Cluster {
  return connect(url, { ...options, discover: false });
}

async function withClient<Result>(target: Target, use: (cluster: Cluster) => Promise<Result>): Promise<Result> {
  const cluster = clientOf(target);
  try {
    return await use(cluster);
  } finally {
    await cluster.close();
  }
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "done",
    (error: unknown) => (error instanceof MufakatError ? error.outcome : String(error)),
  );
}

const content = (base64: string) => ({ type: "text/plain", base64 });

/** One change for each HTTP method, and one without a body. */
export const changes = {
  post: (cluster: Cluster, key: string) => cluster.cache(key).set("mine"),
  put: (cluster: Cluster, key: string) => cluster.call("cache.writeContent", { key, content: content("bWluZQ==") }),
  emptyPut: (cluster: Cluster, key: string) => cluster.call("cache.writeContent", { key, content: content("") }),
  delete: (cluster: Cluster, key: string) => cluster.cache(key).delete(),
  get: (cluster: Cluster, queue: string) => cluster.call("queues.receive", { queue, wait: 0 }),
  publish: (cluster: Cluster, queue: string) => cluster.queue(queue).publish("mine"),
  addJob: (cluster: Cluster, queue: string) => cluster.jobQueue(queue).add("mine", {}),
};

export const scenarios = {
  tour: (target: Target) =>
    withClient(target, async (cluster) => {
      const { key } = target;
      const isExclusive = await cluster.withLock(key, async () => (await cluster.tryLock(key)) === undefined);
      const queue = cluster.queue<number>(key);
      await queue.publish(1, { group: "g" });
      await Promise.all([2, 3].map((data) => queue.publish(data, { group: "g" })));
      const handled: number[] = [];
      await new Promise<void>((resolve) => queue.work((data) => void (handled.push(data) === 3 && resolve())));
      const entry = cluster.cache(key);
      const loaded = await entry.getOrLoad(() => "loaded");
      await entry.set("set");
      const cached = [loaded, await entry.get(), await entry.delete(), (await entry.get()) ?? null];
      const pages = cluster.cacheNamespace(key);
      const long = "/".repeat(1_000);
      await pages.getOrLoad(long, (_, addTags) => (addTags("learned"), "page"), { tags: "known" });
      const tagged = [await pages.get(long), (await pages.invalidate("learned").then(() => pages.get(long))) ?? null];
      return { isExclusive, handled, cached, tagged };
    }),

  store: (target: Target) =>
    withClient(target, async (cluster) => {
      const store = cluster.store<number>(target.key);
      const isDone = Promise.withResolvers<void>();
      const listener = await store.listen(() => listener.values.has("total") && isDone.resolve());
      const written = await Promise.all([
        store.increment("n", 2),
        store.update("n", (n = 0) => 10 * n),
        store.get("n"),
      ]);
      const queue = cluster.queue<number>(target.key);
      queue.work((amount, job) => store.transaction().increment("total", amount).ack(job).commit());
      await store.transaction().delete("n").publish(queue, 7).commit();
      await isDone.promise;
      const listed = (await Array.fromAsync(store.list())).map(({ key, text }) => [key, text]);
      return { written, copy: [...listener.values], listed };
    }),

  /** Another client completes the job. */
  job: (target: Target) =>
    withClient(target, async (cluster) => {
      const jobs = cluster.jobQueue<{ to: string }, string>(target.key);
      const added = await jobs.add("welcome", { to: "ani" });
      const result = await jobs.result(added);
      const found: string[] = [];
      for await (const { name } of jobs.search({ field: "to", value: "ani" })) found.push(name);
      return { result, found, state: (await jobs.get(added.id))?.state };
    }),

  /** The first calls leave a connection for the change to reuse. */
  change: (target: Target, change: keyof typeof changes) =>
    withClient(target, async (cluster) => {
      await cluster.status({ timeoutMs: 30_000 });
      await cluster.status({ timeoutMs: 30_000 });
      return outcomeOf(changes[change](cluster, target.key));
    }),

  /** The relay stops after the reply that holds `lastWord`, so the write finds its node gone. */
  writeAfterFailure: (target: Target, lastWord: string) =>
    withClient(target, async (cluster) => {
      await cluster.call("locks.inspect", { lock_name: lastWord });
      return outcomeOf(cluster.cache(target.key).set("mine"));
    }),

  name: (target: Target) => withClient(target, async ({ name }) => name),

  /**
   * Opens a client that lives until `closeAll`, and starts a call that may never end. With several addresses, it also
   * starts a worker.
   */
  async keep(target: Target, isAwaited: boolean): Promise<void> {
    const cluster = clientOf(target);
    clients.push(cluster);
    if (target.url.includes(",")) cluster.queue("idle").work(() => {}, { onError: () => {} });
    const call = outcomeOf(cluster.status());
    await (isAwaited ? call : new Promise((resolve) => setTimeout(resolve, 100)));
  },

  /** Closes all kept clients while each has a call under way. */
  async closeAll(): Promise<void> {
    for (const cluster of clients) void outcomeOf(cluster.status());
    await new Promise((resolve) => setTimeout(resolve, 50));
    await Promise.all(clients.map((cluster) => cluster.close()));
  },
};

/** Runs the scenario that a request's body names, and returns the body of the reply. */
export async function answer(body: string): Promise<string> {
  const [name, ...args] = JSON.parse(body) as [keyof typeof scenarios, ...unknown[]];
  const run = scenarios[name] as (...args: unknown[]) => Promise<unknown>;
  return JSON.stringify(
    await run(...args).then(
      (result) => ({ result }),
      (error: Error) => ({ error: error.stack }),
    ),
  );
}
