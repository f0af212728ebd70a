import { join } from "node:path";
import { rateOf, type Tally } from "../clients/closed-loop.ts";
import { driven, type DriverName } from "../clients/driven.ts";
import type { EtcdSetup } from "../drivers/etcd.ts";
import type { Callers, LockSetup } from "../drivers/setups.ts";
import { sharedEtcd } from "../peers/etcd.ts";
import { type Persistence, redisPorts } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import {
  type Contender,
  lengthened,
  type Load,
  ours,
  peer,
  type Sample,
  warmedBy,
  type Workload,
} from "../rounds/workload.ts";
import { ourPorts } from "../servers/mufakat.ts";
import { cpuSecondsOf } from "../servers/usage.ts";

type Shape = Callers & Pick<LockSetup, "holdMs"> & { readonly processes: number };
type LockServers = (stage: Stage) => Promise<Omit<LockSetup, keyof Callers>>;

const ONE_CLIENT: Shape = { processes: 1, clients: 1, callers: 64 };
const ONE_CALLER: Shape = { processes: 1, clients: 1, callers: 1 };
/** With a process for each client, the benchmark would mostly measure the scheduler and 64 JIT compilers. */
const SEPARATE_CLIENTS: Shape = { processes: 2, clients: 32, callers: 32 };
const CONTENDED: Shape = { processes: 8, clients: 1, callers: 1, holdMs: 1 };
const WARM_PAIRS = 100_000;

/**
 * The handoffs of one lock. The turn ends when the first process stops. Each other process then still waits for one grant,
 * which counts only towards the waits: it may come after a long pause between attempts, while the lock is free.
 */
export function handoffs(tallies: readonly Tally[]): Sample {
  const seconds = Math.min(...tallies.map((tally) => tally.seconds));
  const grants = tallies.map((tally) => tally.operations - (tally.seconds === seconds ? 0 : 1));
  const total = grants.reduce((sum, each) => sum + each, 0);
  return {
    ...rateOf(tallies),
    value: total / seconds,
    leastShare: Math.min(...grants) / total,
    mostShare: Math.max(...grants) / total,
    longestMs: tallies.flatMap((tally) => tally.latenciesMs).reduce((a, b) => Math.max(a, b), 0),
  };
}

function pairs(driver: DriverName, servers: LockServers, { processes, ...callers }: Shape): Load {
  const setup = async (stage: Stage): Promise<LockSetup> => ({ ...callers, ...(await servers(stage)) });
  return driven({ driver, processes, setup, sample: callers.holdMs === undefined ? rateOf : handoffs });
}

const onMufakat: LockServers = async (stage) => ({ ports: await ourPorts(stage) });

/** Clients of mufakat and of etcd talk to the leader, which is the fastest way for both. */
async function onEtcd(stage: Stage): Promise<Omit<EtcdSetup, keyof Callers>> {
  const { cluster, lease } = await sharedEtcd(stage);
  return { ports: [(await cluster.leader()).clientPort], lease, proto: join(import.meta.dir, "../drivers/etcd.proto") };
}

function redlock(
  name: string,
  persistence: Persistence,
  shape: Shape,
  retries: Pick<LockSetup, "retryMs"> = {},
): Contender {
  const servers: LockServers = async (stage) => ({ ...retries, ports: await redisPorts(stage, persistence, 3) });
  return peer(`Redlock, ${name}`, pairs("redlock.locks", servers, shape), { needs: ["redis-server"] });
}

function uncontended(shape: Shape): Contender[] {
  return [
    ours("", pairs("mufakat.locks", onMufakat, shape)),
    peer("etcd, its Go client", pairs("go.etcdPairs", onEtcd, shape), { needs: ["etcd", "go"] }),
    peer("etcd, grpc-js", pairs("etcd.locks", onEtcd, shape), { needs: ["etcd"] }),
    redlock("appendfsync always", "always", shape),
    redlock("no persistence", "nothing", shape),
  ];
}

function contended(shape: Shape): Contender[] {
  return [
    ours("", pairs("mufakat.locks", onMufakat, shape)),
    peer("etcd, its Go mutex", pairs("go.etcdMutex", onEtcd, shape), { needs: ["etcd", "go"] }),
    redlock("synced, its default delays", "always", shape),
    redlock("synced, retries after 10 ms", "always", shape, { retryMs: 10 }),
  ];
}

/** Each turn of the second contender has new nodes and a new client. Their start does not count. */
function warmAndCold(): Contender[] {
  const load = pairs("mufakat.locks", onMufakat, ONE_CLIENT);
  const onNewNodes: Load = async (stage, seconds) => {
    await using fresh = stage.fresh();
    await ourPorts(fresh);
    const cpuBefore = cpuSecondsOf(fresh.nodePids);
    return { ...(await load(fresh, seconds)), ...fresh.nodeUsage(cpuBefore) };
  };
  const warm = ours("warm", load);
  return [warm, ours("just started", onNewNodes, { against: warm.name, warmLoad: load })];
}

const pipelined = uncontended(ONE_CLIENT);
const common = { unit: "/s", warmOperations: WARM_PAIRS } as const;

export const lockGroups: readonly (readonly Workload[])[] = [
  [
    { ...common, name: "locks", title: "lock + unlock, 64 outstanding", contenders: pipelined },
    {
      ...common,
      name: "one-lock",
      title: "lock + unlock, 1 outstanding",
      contenders: warmedBy(pipelined, uncontended(ONE_CALLER)),
    },
  ],
  [
    {
      ...common,
      name: "cold-locks",
      title: "lock + unlock on warm and on new nodes",
      details: ["nodesMicros"],
      contenders: warmAndCold().map(lengthened),
    },
  ],
  [{ ...common, name: "lock-clients", title: "lock + unlock, 64 clients", contenders: uncontended(SEPARATE_CLIENTS) }],
  [
    {
      name: "contended-lock",
      title: "one lock, 8 processes",
      unit: "/s",
      warmOperations: 10_000,
      details: ["leastShare", "mostShare", "longestMs"],
      contenders: warmedBy(contended({ ...CONTENDED, callers: 16 }), contended(CONTENDED)).map(lengthened),
    },
  ],
];
