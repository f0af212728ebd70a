/** How memory, a listing and a restart grow with a store. Each size has a cluster of its own, which is filled once. */
import { eventually } from "../../../../test/support/eventually.ts";
import { driven } from "../../clients/driven.ts";
import { keyNumberOf, keyOf } from "../../drivers/store-keys.ts";
import type { Order } from "../../clients/body.ts";
import { figure } from "../../report/markdown.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, ours, type Sample, type Workload } from "../../rounds/workload.ts";
import { type Cluster, fetchStatus } from "../../servers/cluster.ts";
import { shardLeader, startMufakat } from "../../servers/mufakat.ts";
import { peakMiBOf, residentMiBOf, untilQuiet } from "../../servers/usage.ts";
import { wholeMs } from "../jobs.ts";
import { fill, type Setup, setupOf, SINCE, STORE } from "./systems.ts";

const FEW_KEYS = 300_000;
const MANY_KEYS = 3_000_000;
const BYTES = 100;
const RETURN_MS = 300_000;
const SETTLE_SECONDS = 30;

interface Filled {
  readonly cluster: Cluster;
  readonly setup: Setup;
}

type Measure = (filled: Filled, stage: Stage) => Promise<Sample>;

const memory: Measure = async ({ cluster: { pids } }) => ({ value: residentMiBOf(pids), peakMiB: peakMiBOf(pids) });

const listing: Measure = ({ setup }, stage) =>
  driven({ driver: "stores.listing", setup: async () => setup, sample: wholeMs })(stage, 0);

/** It polls over HTTP, so that no client's back-off counts. */
const restart: Measure = async ({ cluster, setup: { prefix, keys } }) => {
  await cluster.killAll();
  const startMs = performance.now();
  for (const member of cluster.members) cluster.startNode(member);
  const path = `/store/${STORE}/keys/${encodeURIComponent(keyOf(prefix, keys - 1))}`;
  const read = (): Promise<{ value: Order }> =>
    Promise.any(cluster.ports.map((port) => fetchStatus<{ value: Order }>(port, path)));
  const { value } = await eventually(read, { deadlineMs: RETURN_MS, intervalMs: 20, what: "a read after the restart" });
  if (keyNumberOf(value) !== keys - 1) throw new Error("A read after the restart got a wrong value.");
  const sample = { value: performance.now() - startMs };
  await shardLeader(cluster, STORE);
  return sample;
};

function sized(keys: number, measure: Measure, against?: string): Contender {
  const start = async (stage: Stage): Promise<Filled> => {
    const cluster = await startMufakat(stage, 3);
    await shardLeader(cluster, STORE);
    const setup = setupOf("mufakat", cluster.ports, stage.sized(keys), BYTES);
    await fill(stage, setup);
    return { cluster, setup };
  };
  const load = async (stage: Stage): Promise<Sample> => {
    const filled = await stage.once(`a store of ${keys} keys`, () => start(stage));
    await untilQuiet(stage.nodePids, SETTLE_SECONDS);
    return measure(filled, stage);
  };
  return ours(`${figure(keys)} keys`, load, against === undefined ? SINCE : { ...SINCE, against });
}

function growing(measure: Measure): Pick<Workload, "contenders" | "targets" | "startsCold"> {
  const few = sized(FEW_KEYS, measure);
  const many = sized(MANY_KEYS, measure, few.name);
  const targets = [{ contender: many.name, against: [few.name], ratio: MANY_KEYS / FEW_KEYS }];
  return { startsCold: true, contenders: [few, many], targets };
}

export const storeGrowthWorkloads: readonly Workload[] = [
  {
    ...growing(memory),
    name: "store-memory",
    title: "memory per node after a fill",
    unit: "MiB",
    details: ["peakMiB"],
  },
  { ...growing(listing), name: "store-listing", title: "a listing of all keys", unit: "ms" },
  { ...growing(restart), name: "store-restart", title: "the first read after kill -9 of all nodes", unit: "ms" },
];
