import { type Cluster, connect, MufakatError } from "../../../../src/library/client/index.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { shardOf } from "../../../../src/core/ring/shard-of.ts";
import { emptied } from "../../checks/pushes/pushed-queue.ts";
import type { PushRecord, ShardRecord } from "../../history.ts";
import type { Recovery } from "../../recovery.ts";
import { clientError, liveMessages, Programs, type Service, type ServiceContext } from "../service.ts";
import { Endpoint, SECRET } from "./endpoint.ts";
import { type Data, type Profile, profilesOf } from "./profiles.ts";

const GROUPS = 5;
const POISON_CHANCE = 0.06;
/** Publishers hold back at these numbers, so that the work that is left after the faults has a bound. */
const MAX_POISONS = 3;
const MAX_LIVE = 60;
/** The time for sorting the messages out, after one more time limit. Poisonous messages that meet can wait for the longest delay. */
const SORTING_MS = { poisoned: limits.maxPushPauseMs, plain: 180_000 };
/** Faults excuse much, so the endpoints of a simulated run keep misbehaving for this long after them. */
const AFTER_FAULTS_MS = 25_000;
const TRICKLE_MS = 500;

/** Serverless applications that publish, and whose endpoints go down, hang, throttle, fail and crash. */
export class PushApplication implements Service {
  private readonly publishers: Programs;
  private readonly watchers: Programs;
  private readonly queues: readonly PushedQueue[];

  private constructor(
    private readonly context: ServiceContext,
    profiles: readonly Profile[],
  ) {
    this.publishers = new Programs(context);
    this.watchers = new Programs(context);
    this.queues = profiles.map((profile) => new PushedQueue(profile, context));
  }

  static async start(context: ServiceContext, profiles = profilesOf(context)): Promise<PushApplication> {
    const application = new PushApplication(context, profiles);
    const { queues, publishers, watchers } = application;
    await using operator = connect([...context.urls]);
    for (const queue of queues) await queue.setUp(operator);
    for (const queue of queues) void queue.endpoint.misbehave();
    publishers.start("publisher", async (cluster) => {
      await Promise.all(queues.map((queue) => queue.produce(cluster, publishers)));
    });
    watchers.watch((get) => application.look(get));
    return application;
  }

  async finish(recovery: Pick<Recovery, "demand">): Promise<void> {
    if (this.context.isSimulated) await Bun.sleep(AFTER_FAULTS_MS);
    for (const { endpoint } of this.queues) endpoint.calmDown();
    await this.publishers.stop();
    await using operator = connect([...this.context.urls]);
    const finishing = this.queues.map(async (queue) => {
      const name = queue.profile.queue;
      await recovery.demand(emptied(name), () => queue.empty(operator));
      await recovery.demand(`the dead letters of ${name} can be listed`, () => queue.showDead(operator));
    });
    await Promise.all(finishing);
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { endpoint } of this.queues) endpoint.close();
    await Promise.all([this.publishers.stop(), this.watchers.stop()]);
  }

  /** Reads the terms after the queues, so that the node knows of the leaders that have confirmed those reads. */
  private async look(get: <Body>(path: string) => Promise<Body>): Promise<void> {
    const { history } = this.context;
    const from_us = history.nowUs();
    type Counts = Record<"ready" | "delayed" | "in_flight" | "dead", number>;
    const all = await Promise.all(this.queues.map(({ profile }) => get<Counts>(`/queue/${profile.queue}/stats`)));
    const { groups } = await get<{ groups: { group: number; term: number }[] }>("/cluster?consistency=local");
    const shards = groups.filter(({ group }) => group > 0);
    for (const [at, pushed] of this.queues.entries()) {
      const { ready, delayed, in_flight, dead } = all[at]!;
      const { queue } = pushed.profile;
      pushed.counts = { live: ready + delayed + in_flight, dead };
      const { term } = shards[shardOf(queue, shards.length)]!;
      history.add<ShardRecord>({ type: "shard", queue, term, from_us, to_us: history.nowUs() });
    }
  }
}

class PushedQueue {
  readonly endpoint: Endpoint;
  counts = { live: 0, dead: 0 };
  private numbers = 0;
  private poisons = 0;

  constructor(
    readonly profile: Profile,
    private readonly context: ServiceContext,
  ) {
    this.endpoint = new Endpoint(profile, context);
  }

  async setUp(cluster: Cluster): Promise<void> {
    const { queue: name, maxDeliveries, rateLimit, concurrency, timeoutMs, freeMisses } = this.profile;
    const queue = cluster.queue(name);
    await queue.configure({ maxDeliveries, backoffMs: 20, maxBackoffMs: 100, rateLimit, rateIntervalMs: 1_000 });
    await queue.push({ url: this.endpoint.url, secret: SECRET, concurrency, timeoutMs, freeMisses });
  }

  async produce(cluster: Cluster, programs: Programs): Promise<void> {
    const { prng } = this.context;
    const { poisons, groupChance, quietChance, thinkMs, timeoutMs } = this.profile;
    while (!programs.isStopping) {
      const group = prng.chance(groupChance) ? `g${prng.int(GROUPS)}` : undefined;
      const mayPoison = poisons.length > 0 && this.poisons - this.counts.dead < MAX_POISONS;
      const poison = mayPoison && prng.chance(POISON_CHANCE) ? prng.pick(poisons) : undefined;
      if (this.counts.live < MAX_LIVE) await this.publish(cluster, { group, poison });
      await programs.sleep(prng.next() * (prng.chance(quietChance) ? 4 * timeoutMs : thinkMs));
    }
  }

  /** Keeps publishing good messages meanwhile, because on a quiet queue a poisonous one looks like an outage. */
  async empty(cluster: Cluster): Promise<void> {
    const { history } = this.context;
    const { queue, timeoutMs, poisons } = this.profile;
    const deadlineUs = history.nowUs() + (timeoutMs + SORTING_MS[poisons.length > 0 ? "poisoned" : "plain"]) * 1_000;
    for (;;) {
      const live = await liveMessages(cluster.queue(queue)).catch(clientError);
      if (live === 0) return;
      if (history.nowUs() > deadlineUs) throw new Error(`left: ${String(live)}`);
      if (poisons.length > 0 && this.counts.live < MAX_LIVE) await this.publish(cluster, { group: undefined });
      await Bun.sleep(TRICKLE_MS);
    }
  }

  async showDead(cluster: Cluster): Promise<void> {
    const { history } = this.context;
    const { queue, maxDeliveries: max_deliveries } = this.profile;
    const from_us = history.nowUs();
    for await (const { data, id, attempt, failures } of cluster.queue<Data>(queue).deadLetters()) {
      const letter = { queue, group: data!.group, number: data!.number, id, attempt, failures, max_deliveries };
      history.add<PushRecord>({ type: "push", event: "dead", ...letter, from_us, to_us: history.nowUs() });
    }
  }

  private async publish(cluster: Cluster, { group, poison }: Omit<Data, "number">): Promise<void> {
    const { history } = this.context;
    const { queue } = this.profile;
    const number = ++this.numbers;
    const from_us = history.nowUs();
    const result = await cluster.queue<Data>(queue).publish({ group, number, poison }, { group }).catch(clientError);
    // After an error the message may or may not exist, so only a confirmed one is recorded.
    if (result instanceof MufakatError) return;
    if (poison !== undefined) this.poisons++;
    history.add<PushRecord>({
      type: "push",
      event: "published",
      queue,
      group,
      number,
      from_us,
      to_us: history.nowUs(),
    });
  }
}
