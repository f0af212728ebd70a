import { Redis } from "ioredis";
import type { Delivery, MessageState, NewMessage } from "../../src/queue/types.ts";
import type { RedisQueues } from "../../src/server/queues/redis/redis-queues.ts";
import { openRedisQueues } from "../../test/support/redis/redis-queues.ts";
import { has } from "../../test/support/needs.ts";
import { RedisServer } from "../../test/support/redis/redis-server.ts";

/**
 * Measures each queue operation's execution time in Redis, from SLOWLOG, with 1,000 and 100,000 messages waiting in one
 * group. The ratio in the last column should stay below 1.5: a backlog must not slow an operation down.
 *
 * `--sizes 1000,10000` sets other sizes.
 */

const GROUP = "one";
const HOUR_MS = 3_600_000;
/** Messages that expire together, few enough for one Redis call. */
const EXPIRING = 100;
/** Connection upkeep commands, which are not measured. */
const HOUSEKEEPING = new Set(["ping", "info", "config", "slowlog", "hello", "client", "subscribe", "acl"]);

/** A queue with a backlog in one group, and one in which everything is delayed. */
class Subject {
  private readonly ready: string;
  private readonly delayed: string;
  private taken: Delivery | undefined;
  private middle: string | undefined;

  constructor(
    private readonly queues: RedisQueues,
    readonly size: number,
  ) {
    this.ready = `ready-${size}`;
    this.delayed = `delayed-${size}`;
  }

  async prepare(): Promise<void> {
    await this.fill(this.ready, this.size);
    await this.fill(this.delayed, this.size, { delayMs: HOUR_MS });
    this.middle = (await this.queues.browse(this.ready, page("ready", undefined))).at(-1)?.id;
  }

  publish = () => this.fill(this.ready, 1);
  publishDelayed = () => this.fill(this.delayed, 1, { delayMs: HOUR_MS });

  /** A group has one message in flight at a time, so return the previous one first. */
  take = async () => {
    await this.putBack();
    await this.receive();
  };

  putBack = async () => {
    if (this.taken !== undefined) await this.nack();
  };

  receive = async () => {
    [this.taken] = await this.queues.receive(this.ready, { max: 1, waitMs: 0, visibilityMs: HOUR_MS });
  };

  ack = () => this.settle({ type: "ack" });
  nack = () => this.settle({ type: "nack", delayMs: 0 });
  statistics = () => this.queues.statistics(this.ready);
  browse = () => this.queues.browse(this.ready, page("ready", undefined));
  browseFurther = () => this.queues.browse(this.ready, page("ready", this.middle));
  browseDelayed = () => this.queues.browse(this.delayed, page("delayed", undefined));
  redrive = () => this.queues.redrive(this.ready, 1);
  purge = () => this.queues.purge(this.ready, "live");
  refill = () => this.fill(this.ready, this.size);

  /** Appends messages after the backlog and lets them expire. */
  expiring = async () => {
    await this.fill(this.ready, EXPIRING, { expiresMs: 50 });
    await Bun.sleep(60);
  };

  private async settle(settlement: { type: "ack" } | { type: "nack"; delayMs: number }): Promise<void> {
    if (this.taken === undefined) throw new Error("the queue should have had a message");
    const { receipt } = this.taken;
    this.taken = undefined;
    await this.queues.settle(this.ready, [receipt], settlement);
  }

  private async fill(queue: string, count: number, options: Partial<NewMessage> = {}): Promise<void> {
    const plain = { delayMs: 0, priority: 0, dedupeId: undefined, groupKey: GROUP, expiresMs: 0 };
    const message = { ...plain, ...options, body: new Uint8Array(100).fill(65) };
    for (let left = count; left > 0; left -= 1_000) {
      await this.queues.publish(
        queue,
        Array.from({ length: Math.min(left, 1_000) }, () => message),
      );
    }
  }
}

function page(state: MessageState, after: string | undefined) {
  return { state, after, limit: 10 };
}

interface MeasuredStep {
  readonly name: string;
  readonly rounds: number;
  /** Untimed setup. */
  readonly before?: (subject: Subject) => Promise<unknown>;
  readonly work: (subject: Subject) => Promise<unknown>;
  /** Messages handled per round. */
  readonly share?: number;
}

const operations: readonly MeasuredStep[] = [
  { name: "publish", rounds: 300, work: (subject) => subject.publish() },
  { name: "publish with a delay", rounds: 300, work: (subject) => subject.publishDelayed() },
  {
    name: "receive",
    rounds: 300,
    work: (subject) => subject.receive(),
    before: (subject) => subject.putBack(),
  },
  { name: "nack", rounds: 300, before: (subject) => subject.take(), work: (subject) => subject.nack() },
  { name: "ack", rounds: 300, before: (subject) => subject.take(), work: (subject) => subject.ack() },
  { name: "statistics", rounds: 300, work: (subject) => subject.statistics() },
  { name: "browse the first 10", rounds: 100, work: (subject) => subject.browse() },
  { name: "browse the next 10", rounds: 100, work: (subject) => subject.browseFurther() },
  { name: "browse delayed messages", rounds: 100, work: (subject) => subject.browseDelayed() },
  {
    name: "expire one message",
    rounds: 60,
    before: (subject) => subject.expiring(),
    work: (subject) => subject.statistics(),
    share: EXPIRING,
  },
  { name: "redrive one message", rounds: 300, work: (subject) => subject.redrive() },
  { name: "purge", rounds: 9, before: (subject) => subject.refill(), work: (subject) => subject.purge() },
];

/** Redis's execution time for the commands that `work` sends, in µs. */
async function costOf(redis: Redis, work: () => Promise<unknown>): Promise<number> {
  await redis.slowlog("RESET");
  await work();
  const entries = (await redis.slowlog("GET", "-1")) as [number, number, number, string[]][];
  return entries
    .filter(([, , , [command = ""]]) => !HOUSEKEEPING.has(command.toLowerCase()))
    .reduce((sum, [, , micros]) => sum + micros, 0);
}

/**
 * Returns the cost for each backlog size, measured in alternation. Uses the lower quartile, because noise only adds
 * time.
 */
async function measure(redis: Redis, subjects: readonly Subject[], operation: MeasuredStep): Promise<number[]> {
  const costs = subjects.map((): number[] => []);
  for (let round = 0; round < operation.rounds; round++) {
    for (const [i, subject] of subjects.entries()) {
      await operation.before?.(subject);
      costs[i]?.push((await costOf(redis, () => operation.work(subject))) / (operation.share ?? 1));
    }
  }
  return costs.map((own) => own.sort((a, b) => a - b)[Math.floor(own.length / 4)] ?? 0);
}

if (has("redis-server")) {
  const flag = process.argv.indexOf("--sizes");
  const sizes = (flag < 0 ? "1000,100000" : (process.argv[flag + 1] ?? "")).split(",").map(Number);
  await using server = await RedisServer.start();
  const { queues } = await openRedisQueues(server.url);
  const redis = new Redis(server.port, "127.0.0.1");
  await redis.config("SET", "slowlog-max-len", "100000");
  await redis.config("SET", "slowlog-log-slower-than", "0");
  const subjects = sizes.map((size) => new Subject(queues, size));
  for (const subject of subjects) await subject.prepare();
  console.log(`µs in Redis, by size of the group's backlog\n`);
  const rows: Record<string, Record<string, number>> = {};
  for (const operation of operations) {
    const figures = await measure(redis, subjects, operation);
    const growth = (figures.at(-1) ?? 0) / (figures[0] ?? 1);
    rows[operation.name] = Object.fromEntries([
      ...sizes.map((size, i) => [`${size} `, Math.round((figures[i] ?? 0) * 10) / 10]),
      ["growth", Math.round(growth * 100) / 100],
    ]);
  }
  console.table(rows);
  redis.disconnect();
  await queues.close();
}
