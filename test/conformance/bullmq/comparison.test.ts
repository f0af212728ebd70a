/** Random sequences of BullMQ's operations must give the same results, jobs and events on Redis and on mufakat. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { BackendFactory, IQueueBackend } from "bullmq";
import { has } from "../../support/needs.ts";
import { variedSeeds } from "../../support/seed.ts";
import { compare } from "./comparison.ts";
import { startStores, type Stores } from "./stores.ts";
import { VERSIONS } from "./versions.ts";

const RUNS = Number(process.env["MUFAKAT_JOBS_RUNS"] ?? 16);

/** A fault for each thing that is compared: a step's result, the jobs, or the events. */
const PLANTS: [string, (backend: IQueueBackend) => void, RegExp][] = [
  ["miscounts log rows", (backend) => (backend.addLog = async () => 0), /^ {2}\.result/m],
  [
    "lists jobs backwards",
    (backend) => {
      const getRanges = backend.getRanges.bind(backend);
      backend.getRanges = async (...inputs) => (await getRanges(...inputs)).map((ids) => ids.toReversed()) as never;
    },
    /^ {2}\.[ab]\.[\w-]+\n.*job /m,
  ],
  [
    "misnames an event",
    (backend) => {
      const readEvents = backend.readEvents.bind(backend);
      backend.readEvents = async (...inputs) =>
        JSON.parse(JSON.stringify((await readEvents(...inputs)) ?? null).replaceAll('"added"', '"new"')) as never;
    },
    /^ {2}\.[ab]\.events/m,
  ],
];

describe.if(has("redis-server")).each(VERSIONS)("Redis and mufakat with the %s BullMQ", (version, bullmq) => {
  let stores: Stores;
  beforeAll(async () => {
    stores = await startStores();
  });
  afterAll(() => stores[Symbol.asyncDispose]());

  test.each(variedSeeds(0, version === "newest" ? RUNS : Math.ceil(RUNS / 4)))("agree with seed %d", async (seed) => {
    expect(await compare(bullmq, [stores.redis, stores.ours], seed)).toBeUndefined();
  });

  if (version === "oldest") return;
  test.each(PLANTS)("differ if a backend %s", async (_, plant, place) => {
    const factory: BackendFactory<IQueueBackend, unknown> = function (this: unknown, ...inputs) {
      const backend = stores.ours.factory!.apply(this, inputs);
      plant(backend);
      return backend;
    };
    let found: string | undefined;
    for (let seed = 0; seed < 20 && found === undefined; seed++) {
      found = await compare(bullmq, [stores.redis, { ...stores.ours, factory }], seed, false);
    }
    expect(found).toMatch(place);
  });
});
