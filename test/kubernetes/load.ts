/** Applications that use the cluster, with the client's default options, while a scenario changes it. */
import { expect } from "bun:test";
import type { Cluster } from "../../src/library/client/node.ts";
import { MajorityWatch } from "./majority-watch.ts";
import { client, readKey, until } from "./operator.ts";

/** Enough queues to reach every shard. No worker takes their messages until {@link expectStored}. */
const STORED_QUEUES = Array.from({ length: 32 }, (_, index) => `stored-${index}`);
const PAUSE_MS = 100;

export class Load {
  /** The confirmed messages in the stored queues. */
  readonly stored: number[] = [];
  readonly #published: number[] = [];
  readonly #worked = new Set<number>();
  readonly #failures: string[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #clients = [client(true), client(false)];
  readonly #majority = new MajorityWatch();
  #calls = 0;
  #slowest = { ms: 0, name: "" };
  #isStopped = false;

  constructor({ hasLedger }: { hasLedger: boolean }) {
    for (const [index, cluster] of this.#clients.entries()) this.#start(cluster, `client-${index}`, hasLedger);
  }

  /** Fails if a call has failed or the majority was lost, and prints the figures since the last check. */
  async check(): Promise<void> {
    const published = [...this.#published];
    await until("the workers' messages", () => published.every((number) => this.#worked.has(number)));
    const { ms, name } = this.#slowest;
    console.log(
      `${this.#calls} calls and ${this.#majority.samples} samples so far; slowest: ${name}, ${Math.round(ms)} ms`,
    );
    this.#slowest = { ms: 0, name: "" };
    expect({ failures: this.#failures.slice(0, 10), outages: this.#majority.outages }).toEqual({
      failures: [],
      outages: 0,
    });
  }

  /** Prints the failures that match, and no longer counts them. */
  excuse(pattern: RegExp): void {
    for (const failure of this.#failures.splice(0)) {
      if (pattern.test(failure)) console.log(`excused: ${failure}`);
      else this.#failures.push(failure);
    }
  }

  /** Stops, and checks that every confirmed message is there. */
  async finish(): Promise<void> {
    await expectStored(await this.stop());
  }

  /** Stops, and leaves the stored messages in their queues. */
  async stop(): Promise<readonly number[]> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    await this.check();
    this.#majority.stop();
    await Promise.all(this.#clients.map((cluster) => cluster.close()));
    return this.stored;
  }

  #start(cluster: Cluster, name: string, hasLedger: boolean): void {
    const work = cluster.queue<number>("work");
    const onError = (error: unknown): void => void this.#failures.push(`${name} worker: ${String(error)}`);
    work.work((number) => void this.#worked.add(number), { concurrency: 4, onError });
    this.#repeat(`${name} publish`, (number) => work.publish(number).then(() => this.#published.push(number)));
    this.#repeat(`${name} store`, async (number) => {
      await cluster.queue(STORED_QUEUES[this.stored.length % STORED_QUEUES.length]!).publish(number);
      this.stored.push(number);
    });
    this.#repeat(`${name} lock`, () => cluster.withLock(name, () => undefined));
    this.#repeat(`${name} cache`, async (number) => {
      const key = `${name}-${number % 16}`;
      await cluster.cache(key).set(number);
      // A cache may lose a value, but must not return an older one.
      expect([number, undefined]).toContain(await cluster.cache<number>(key).get());
    });
    const genesis = readKey("genesis.json");
    if (hasLedger) this.#repeat(`${name} ledger`, (number) => cluster.ledger.submit({ number }, { genesis }), 1_000);
  }

  #repeat(name: string, call: (number: number) => Promise<unknown>, pauseMs = PAUSE_MS): void {
    const loop = async (): Promise<void> => {
      while (!this.#isStopped) {
        const startMs = performance.now();
        await call(this.#calls++).catch((error: unknown) =>
          this.#failures.push(`${new Date().toISOString()} ${name}: ${String(error)}`),
        );
        const ms = performance.now() - startMs;
        if (ms > this.#slowest.ms) this.#slowest = { ms, name };
        await Bun.sleep(pauseMs);
      }
    };
    this.#loops.push(loop());
  }
}

/** Takes the stored messages, and checks that each of `confirmed` was there once. */
export async function expectStored(confirmed: readonly number[]): Promise<void> {
  await using cluster = client();
  const found: number[] = [];
  for (const name of STORED_QUEUES)
    cluster.queue<number>(name).work((number) => void found.push(number), { concurrency: 16 });
  await until("every confirmed message", () => new Set(confirmed).isSubsetOf(new Set(found)));
  expect(confirmed.length).toBeGreaterThan(0);
  expect(found.length).toBe(new Set(found).size);
  console.log(`all ${confirmed.length} confirmed messages were there`);
}
