import { latencyOf, rateOf, type Tally } from "../../clients/closed-loop.ts";
import { driven, type DriverName } from "../../clients/driven.ts";
import type { Stage } from "../../rounds/stage.ts";
import {
  type Contender,
  type Load,
  ours,
  peer,
  type Sample,
  type Target,
  type Workload,
} from "../../rounds/workload.ts";
import { OUTSTANDING } from "../messages/pass.ts";
import { stepWorkload } from "./step.ts";
import { filled, type Setup, SINCE, type System } from "./systems.ts";

const ETCD = "etcd";
const NATS_GO = "NATS KV, sync_interval: always, Go";
const NATS_NODE = "NATS KV, sync_interval: always, Node";

type Sampler = (tallies: readonly Tally[]) => Sample;

interface Shape extends Partial<Pick<Setup, "clients" | "callers" | "prefix" | "keys">> {
  readonly bytes?: number;
}

function load(system: System, driver: DriverName, { bytes = 100, ...shape }: Shape, sample: Sampler = rateOf): Load {
  const setup = async (stage: Stage): Promise<Setup> => ({ ...(await filled(stage, system, bytes)), ...shape });
  return driven({ driver, variant: system, setup, sample });
}

/** mufakat, etcd and Redis, each with its driver of one load. */
function contenders(driver: DriverName, etcdDriver: DriverName, shape: Shape, sample: Sampler = rateOf): Contender[] {
  return [
    ours("", load("mufakat", driver, shape, sample), SINCE),
    peer(ETCD, load("etcd", etcdDriver, shape, sample), { needs: ["etcd", "go"] }),
    peer("Redis, appendfsync always", load("redis", driver, shape, sample), { needs: ["redis-server"] }),
  ];
}

function againstEtcd(ratio: number, contender = "mufakat"): Target {
  return { contender, against: [ETCD], ratio };
}

const rate = { unit: "/s", warmOperations: 10_000, details: ["clientMicros", "busiestMicros"] } as const;

function writes(name: string, title: string, shape: Shape, ratio: number): Workload {
  const nats = [
    peer(NATS_GO, load("nats", "go.natsWrites", shape), { needs: ["nats-server", "go"] }),
    peer(NATS_NODE, load("nats", "stores.writes", shape), { needs: ["nats-server"] }),
  ];
  return {
    ...rate,
    name,
    title,
    contenders: contenders("stores.writes", "go.etcdWrites", shape).toSpliced(2, 0, ...nats),
    targets: [{ contender: "mufakat", against: [ETCD, NATS_GO, NATS_NODE], ratio }],
  };
}

const CLIENTS: Shape = { clients: OUTSTANDING };
const COUNTING: Shape = { callers: 50 };
/** A listener keeps a copy of its prefix, so this prefix has few keys. */
const FLAGS: Shape = { clients: 100, callers: 1, prefix: "flags/", keys: 100 };
const updating = ours("update", load("mufakat", "stores.updates", COUNTING), { ...SINCE, against: "mufakat" });

/** They share their servers. The listeners come last, because they stay connected. */
export const storeWorkloads: readonly Workload[] = [
  writes("store-writes", "writes of 100 B, 64 outstanding", {}, 3),
  writes("store-writes-1k", "writes of 1 kB, 64 outstanding", { bytes: 1_000 }, 3),
  writes("store-clients", "writes of 100 B, 64 clients", CLIENTS, 2),
  writes("store-clients-1k", "writes of 1 kB, 64 clients", { ...CLIENTS, bytes: 1_000 }, 2),
  {
    ...rate,
    name: "store-reads",
    title: "linearizable reads, 64 outstanding",
    contenders: contenders("stores.reads", "go.etcdReads", {}),
    targets: [againstEtcd(3)],
  },
  {
    ...rate,
    name: "store-transactions",
    title: "transactions with a check and three writes, 64 outstanding",
    contenders: contenders("stores.transactions", "go.etcdTransactions", {}),
    targets: [againstEtcd(3)],
  },
  {
    ...rate,
    name: "store-counter",
    title: "50 callers increment one key",
    // Each of etcd's increments takes dozens of requests.
    warmOperations: 200,
    contenders: contenders("stores.increments", "go.etcdIncrements", COUNTING).toSpliced(1, 0, updating),
    targets: [againstEtcd(20), againstEtcd(20, updating.name)],
  },
  stepWorkload,
  {
    name: "store-listeners",
    title: "the median time from a write to the last of 100 listeners",
    unit: "ms",
    warmOperations: 200,
    details: rate.details,
    contenders: contenders("stores.listeners", "go.etcdListeners", FLAGS, latencyOf),
    targets: [againstEtcd(1)],
  },
];
