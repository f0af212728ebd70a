/** The loads of the store workloads under Node. Each checks its results, and go/stores.go has the same loads. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Order } from "../clients/body.ts";
import { forEachNumber, loop, type Tally, tallyOf } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { connectTo } from "./mufakat.ts";
import { type Callers, openClients, type Run } from "./setups.ts";
import { fullClients, plainClients, type StoreAddress } from "./store-clients.ts";
import { firstWrite, keyNumberOf, keyOf, type KeySpace, randomBelow, RandomWrites } from "./store-keys.ts";

const FILL_BATCH = 100;
const FILL_CALLERS = 16;
/** A fill steps through the keys by this prime, because sorted inserts would be the easiest case for an index. */
const FILL_STRIDE = 1_000_003;
const WRITES_IN_TRANSACTION = 3;
const COUNTER = "counter";
/** The pause between the writes that listeners wait for, in which they send their next requests. */
const PAUSE_MS = 10;

export interface StoreSetup<System = keyof typeof plainClients> extends StoreAddress, KeySpace, Callers {
  readonly system: System;
}

type FullSetup = StoreSetup<keyof typeof fullClients>;

export interface StepSetup extends StoreSetup {
  /** A message goes round these stores' queues. */
  readonly route: readonly string[];
}

export async function fill(setup: StoreSetup): Promise<Run> {
  const { system, keys } = setup;
  const client = await plainClients[system](setup);
  const fillBatch = (batch: number): Promise<unknown> => {
    const first = batch * FILL_BATCH;
    const length = Math.min(FILL_BATCH, keys - first);
    return client.fill(Array.from({ length }, (_, at) => firstWrite(setup, ((first + at) * FILL_STRIDE) % keys)));
  };
  return () => timed(keys, () => forEachNumber(FILL_CALLERS, Math.ceil(keys / FILL_BATCH), fillBatch));
}

export async function writes(setup: StoreSetup): Promise<Run> {
  const { system, clients, callers } = setup;
  const clientOf = await openClients(clients, () => plainClients[system](setup));
  const random = new RandomWrites(setup, callers);
  return async (seconds) => {
    const tally = await loop(callers, seconds, (caller) => clientOf(caller).set(random.one(caller)));
    await random.verify(({ key }) => clientOf(0).get(key));
    return tally;
  };
}

export function reads(setup: FullSetup): Run {
  const { system, callers, prefix, keys } = setup;
  const client = fullClients[system](setup);
  return (seconds) =>
    loop(callers, seconds, async () => {
      const number = randomBelow(keys);
      if (keyNumberOf(await client.get(keyOf(prefix, number))) !== number) throw new Error("A read got a wrong value.");
    });
}

/** Each transaction checks a key that its caller's previous one wrote. */
export function transactions(setup: FullSetup): Run {
  const { system, callers } = setup;
  const client = fullClients[system](setup);
  const random = new RandomWrites(setup, callers);
  return async (seconds) => {
    const checks = await Promise.all(
      Array.from({ length: callers }, (_, caller) => client.setForCheck(random.one(caller))),
    );
    const tally = await loop(callers, seconds, async (caller) => {
      const check = checks[caller] as (typeof checks)[number];
      checks[caller] = await client.transact(check, random.several(caller, WRITES_IN_TRANSACTION));
    });
    await random.verify(({ key }) => client.get(key));
    return tally;
  };
}

export function increments(setup: FullSetup): Run {
  const client = fullClients[setup.system](setup);
  return counting(setup.callers, (by) => client.increment(COUNTER, by));
}

export function updates({ ports, store: name, callers }: StoreSetup): Run {
  const store = connectTo(ports).store<number>(name);
  return counting(callers, async (by) => (await store.update(COUNTER, (count = 0) => count + by)) ?? 0);
}

function counting(callers: number, add: (by: number) => Promise<number>): Run {
  return async (seconds) => {
    const before = await add(1);
    const tally = await loop(callers, seconds, () => add(1));
    const rise = (await add(1)) - 1 - before;
    if (rise !== tally.operations) throw new Error(`${tally.operations} increments raised the counter by ${rise}.`);
    return tally;
  };
}

/** Makes one write at a time, and measures the time from the call until the last listener has it. */
export async function listeners(setup: FullSetup): Promise<Run> {
  const { system, clients, prefix } = setup;
  const writer = fullClients[system](setup);
  const random = new RandomWrites(setup, 1);
  const heard = new Credits();
  let expected: Order | undefined;
  let wrong = 0;
  await openClients(clients, () =>
    fullClients[system](setup).listen(prefix, ({ id }) => {
      // A listener of mufakat begins with the present entries.
      if (expected === undefined) return;
      if (id !== expected.id) wrong++;
      heard.give();
    }),
  );
  return async (seconds) => {
    const latencies: number[] = [];
    await loop(1, seconds, async () => {
      const write = random.one(0);
      expected = write.value;
      const startMs = performance.now();
      const arrival = heard.take(clients).then(() => latencies.push(performance.now() - startMs));
      await Promise.all([writer.announce(write), arrival]);
      await sleep(PAUSE_MS);
    });
    if (wrong > 0) throw new Error("A listener got another value than was written.");
    return tallyOf(latencies, seconds);
  };
}

/**
 * Each caller is a chain of messages. A step's transaction acks a message, writes it to a random key, and publishes the
 * chain's next message. A lost step stalls the turn, and a repeated one fails it.
 */
export function steps(setup: StepSetup): Run {
  const { ports, route, callers } = setup;
  const cluster = connectTo(ports);
  return async (seconds) => {
    const random = new RandomWrites(setup, callers);
    const expected = Array.from({ length: callers }, (_, caller) => random.one(caller));
    const lastStores = new Map<string, string>();
    const latencies: number[] = [];
    const ended = new Credits();
    const failure = Promise.withResolvers<never>();
    const startMs = performance.now();
    const workers = route.map((name, at) => {
      const [store, next] = [cluster.store<Order>(name), cluster.queue<Order>(route[(at + 1) % route.length] ?? "")];
      return cluster.queue<Order>(name).work(
        async (value, delivery) => {
          const beginMs = performance.now();
          const caller = (keyNumberOf(value) ?? 0) % callers;
          const write = expected[caller];
          if (write?.value.id !== value.id) return failure.reject(new Error("A step was repeated."));
          const transaction = store.transaction().ack(delivery).set(write.key, value);
          const isLast = beginMs - startMs >= 1000 * seconds;
          if (isLast) lastStores.set(write.key, name);
          else transaction.publish(next, (expected[caller] = random.one(caller)).value);
          await transaction.commit().catch(failure.reject);
          latencies.push(performance.now() - beginMs);
          if (isLast) ended.give();
        },
        { concurrency: callers },
      );
    });
    const first = cluster.queue<Order>(route[0] ?? "").publishBatch(expected.map(({ value }) => ({ data: value })));
    await Promise.race([Promise.all([first, ended.take(callers)]), failure.promise]);
    await Promise.all(workers.map((worker) => worker.stop()));
    const tally = tallyOf(latencies, (performance.now() - startMs) / 1000);
    await random.verify(({ key }) => cluster.store<Order>(lastStores.get(key) ?? "").get(key));
    return tally;
  };
}

/** Lists the whole store, which must have every key once and in order. */
export function listing({ ports, store: name, prefix, keys }: StoreSetup): Run {
  const store = connectTo(ports).store<Order>(name);
  return () =>
    timed(keys, async () => {
      let listed = 0;
      for await (const { value } of store.list({ prefix })) {
        if (keyNumberOf(value) !== listed++) throw new Error(`Entry ${listed} of a listing has a wrong value.`);
      }
      if (listed !== keys) throw new Error(`A listing has ${listed} of ${keys} keys.`);
    });
}

async function timed(operations: number, work: () => Promise<void>): Promise<Tally> {
  const startMs = performance.now();
  await work();
  return { operations, seconds: (performance.now() - startMs) / 1000, latenciesMs: [] };
}
