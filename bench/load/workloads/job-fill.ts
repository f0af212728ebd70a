/** Fills an empty store with jobs, and times its return after `kill -9`. */
import { eventually } from "../../../test/support/eventually.ts";
import { structuredBody } from "../clients/body.ts";
import { driven } from "../clients/driven.ts";
import type { JobSetup } from "../drivers/jobs.ts";
import { RedisServer } from "../peers/redis.ts";
import { figure } from "../report/markdown.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Sample, type Workload } from "../rounds/workload.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { cpuSecondsOf } from "../servers/usage.ts";
import { wholeMs, wholeRate } from "./jobs.ts";

const data = structuredBody(1_000);
const RETURN_MS = 300_000;
/** The share of its first size that a store gains before each further kill. */
const TOP_UP = 0.03;

interface Store extends Pick<JobSetup, "store" | "ports"> {
  /** Kills every server with SIGKILL. */
  kill(): Promise<void>;
  /** Starts them again. Resolves when they no longer refuse requests, so that no client's back-off counts. */
  start(): Promise<void>;
  /** Resolves when the servers have finished what their start has begun. */
  settle(): Promise<unknown>;
}

type Start = (stage: Stage) => Promise<Store>;

async function onMufakat(stage: Stage): Promise<Store> {
  const cluster = await startMufakat(stage, 3);
  let readiness: Promise<unknown>[] = [];
  return {
    store: "mufakat",
    ports: cluster.ports,
    kill: () => cluster.killAll(),
    async start() {
      for (const member of cluster.members) cluster.startNode(member);
      await Promise.any((readiness = cluster.ports.map(untilReady)));
    },
    settle: () => Promise.all(readiness),
  };
}

function untilReady(port: number): Promise<unknown> {
  const isReady = async (): Promise<boolean> => (await fetch(`${loopbackUrl(port)}/readyz`)).ok;
  return eventually(isReady, { deadlineMs: RETURN_MS, what: "a ready node" });
}

async function onRedis(stage: Stage): Promise<Store> {
  const redis = new RedisServer(stage, "always");
  await redis.start();
  return {
    store: "redis",
    ports: [redis.port],
    kill: () => redis.kill(),
    start: () => redis.start(),
    settle: () => redis.settle(),
  };
}

function run(stage: Stage, { store, ports }: Store, name: "fill" | "firstAdd", count: number): Promise<Sample> {
  const setup = async (): Promise<JobSetup> => ({ store, ports, data, count });
  const sample = name === "fill" ? wholeRate : wholeMs;
  return driven({ driver: `jobs.${name}`, variant: store, setup, sample })(stage, 0);
}

function bulk(start: Start, size: number): Load {
  return async (outer) => {
    await using stage = outer.fresh();
    const store = await start(stage);
    const cpuBefore = cpuSecondsOf(stage.nodePids);
    return { ...(await run(stage, store, "fill", stage.sized(size))), ...stage.nodeUsage(cpuBefore) };
  };
}

/**
 * A fill takes minutes, so all turns restart the same store. Each adds further jobs and kills it straight after the last, so
 * that every restart has a log to replay. Between its turns the store is down, and takes nothing from the other contender.
 */
function restart(start: Start, size: number): Load {
  return async (stage) => {
    const filled = await stage.once(start, async () => {
      const store = await start(stage);
      await run(stage, store, "fill", stage.sized(size));
      await store.kill();
      return { store, jobs: stage.sized(size) };
    });
    const { store, jobs } = filled;
    const startMs = performance.now();
    await store.start();
    const readyMs = performance.now() - startMs;
    const { value: addMs } = await run(stage, store, "firstAdd", jobs);
    await store.settle();
    const sample = { value: readyMs + addMs, operations: jobs, ...stage.nodeUsage(0) };
    const further = stage.sized(Math.round(size * TOP_UP));
    await run(stage, store, "fill", further);
    await store.kill();
    filled.jobs += 1 + further;
    return sample;
  };
}

function contenders(loadOf: typeof bulk, size: number): Contender[] {
  return [
    ours("", loadOf(onMufakat, size)),
    peer("Redis, appendfsync always", loadOf(onRedis, size), { needs: ["redis-server"] }),
  ];
}

function restartWith(name: string, size: number): Workload {
  const title = `the first add after kill -9, with ${figure(size)} jobs`;
  return { name, title, unit: "ms", startsCold: true, contenders: contenders(restart, size) };
}

/** Each needs a stage of its own. */
export const jobFillWorkloads: readonly Workload[] = [
  {
    name: "job-bulk",
    title: "addBulk of 100,000 jobs of 1 kB",
    unit: "/s",
    startsCold: true,
    contenders: contenders(bulk, 100_000),
  },
  restartWith("job-restart", 100_000),
  restartWith("job-restart-large", 1_000_000),
];
