import { type Cluster, connect, handlePush, type PushedJob } from "../../../src/client/index.ts";
import type { Prng } from "../../../src/kernel/prng.ts";
import { eventually } from "../../support/eventually.ts";
import type { History, PushRecord } from "../history.ts";

const SECRET = `whsec_${btoa("the secret of the torture test")}`;
/** These belong to different shards. */
const QUEUES = ["pushed-a", "pushed-b"];
const GROUPS = 5;
const CONCURRENCY = 3;
const TIMEOUT_MS = 1_000;
const THINK_MS = 120;

interface Data {
  readonly group: string | undefined;
  /** Rises within a queue. Each publish ends before the next one begins. */
  readonly number: number;
}

/** A serverless application: it publishes, and its endpoint is slow, fails, throttles and hangs at random. */
export class PushApplication {
  private readonly client: Cluster;
  private readonly server: Bun.Server<undefined>;
  private readonly producers: Promise<void>[] = [];
  private isStopping = false;

  constructor(
    urls: readonly string[],
    private readonly history: History,
    private readonly prng: Prng,
  ) {
    this.client = connect([...urls]);
    this.server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => this.answer(request) });
  }

  async start(): Promise<this> {
    for (const name of QUEUES) {
      const queue = this.client.queue(name);
      await queue.configure({ maxDeliveries: 0, backoffMs: 20, maxBackoffMs: 100 });
      await queue.push({ url: this.server.url, secret: SECRET, concurrency: CONCURRENCY, timeoutMs: TIMEOUT_MS });
      this.producers.push(this.produce(name));
    }
    return this;
  }

  /** Stops publishing, and waits until the queues are empty. */
  async drain(deadlineMs: number): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.producers);
    let left: number[] = [];
    const isDrained = async (): Promise<boolean> => {
      const all = await Promise.all(QUEUES.map((name) => this.client.queue(name).stats()));
      left = all.map(({ ready, delayed, inFlight }) => ready + delayed + inFlight);
      return left.every((count) => count === 0);
    };
    await eventually(isDrained, { deadlineMs, intervalMs: 200, what: () => `no message left to push: ${left.join()}` });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isStopping = true;
    await this.client.close({ timeoutMs: 1_000 });
    await this.server.stop(true);
  }

  private async produce(queue: string): Promise<void> {
    const { prng, history } = this;
    for (let number = 1; !this.isStopping; number++) {
      const group = prng.chance(0.7) ? `g${prng.int(GROUPS)}` : undefined;
      const from_us = history.nowUs();
      // After an error the message may or may not exist, so only a confirmed one is recorded.
      await this.client
        .queue<Data>(queue)
        .publish({ group, number }, { group })
        .then(
          () =>
            history.add<PushRecord>({
              type: "push",
              event: "published",
              queue,
              group,
              number,
              from_us,
              to_us: history.nowUs(),
            }),
          () => {},
        );
      await Bun.sleep(prng.next() * THINK_MS);
    }
  }

  private async answer(request: Request): Promise<Response> {
    const from_us = this.history.nowUs();
    let status = 204;
    const verified = await handlePush<Data>(request, { secret: SECRET }, async (data, job) => {
      status = await this.handle(data, job, from_us);
    });
    return verified.ok ? new Response(null, { status }) : verified;
  }

  private async handle({ group, number }: Data, { queue }: PushedJob, from_us: number): Promise<number> {
    const { prng, history } = this;
    const status = this.isStopping || prng.chance(0.9) ? 204 : prng.pick([500, 500, 500, 502, 429]);
    const workMs = this.isStopping ? 0 : prng.chance(0.04) ? prng.pick([0.6, 0.6, 1.2]) * TIMEOUT_MS : prng.next() * 60;
    await Bun.sleep(workMs);
    const limits = { concurrency: CONCURRENCY, timeout_us: TIMEOUT_MS * 1000 };
    history.add<PushRecord>({
      type: "push",
      event: "request",
      queue,
      group,
      number,
      status,
      ...limits,
      from_us,
      to_us: history.nowUs(),
    });
    return status;
  }
}
