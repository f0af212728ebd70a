/** Fills an empty store with jobs, kills it, and times its return. One fill gives the figures of both workloads. */
import { type ConnectionOptions, Queue } from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { connect } from "../../../src/library/client/index.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { jsonBodyOfSize } from "../clients/body.ts";
import { RedisServer } from "../peers/redis.ts";
import { figure } from "../report/markdown.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Sample, type Workload } from "../rounds/workload.ts";
import { HOST, loopbackUrl } from "../servers/cluster.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { cpuSecondsOf, residentMiBOf } from "../servers/usage.ts";
import { QUEUE } from "./messages/pass.ts";

const DATA: unknown = JSON.parse(jsonBodyOfSize(1_000));
const BULK = 1_000;
const RETURN_MS = 300_000;

interface Store {
  /** Opens the queue as a new process of the application would. */
  open(): Queue;
  /** Kills every server with SIGKILL. */
  kill(): Promise<void>;
  /** Starts them again. Resolves when they no longer refuse requests, so that no client's back-off counts. */
  start(): Promise<void>;
  /** Resolves when the servers that were still starting then are ready too. */
  settle?(): Promise<unknown>;
}

interface Filled {
  readonly fill: Sample;
  readonly restart: Sample;
}

async function onMufakat(stage: Stage): Promise<Store> {
  const cluster = await startMufakat(stage, 3);
  const urls = cluster.ports.map(loopbackUrl);
  let readiness: Promise<unknown>[] = [];
  return {
    open() {
      const client = stage.clients.use(connect(urls, { timeoutMs: RETURN_MS }));
      return new Queue(QUEUE, { connection: {} as ConnectionOptions }, backend(client)) as Queue;
    },
    kill: () => cluster.killAll(),
    async start() {
      for (const member of cluster.members) cluster.startNode(member);
      await Promise.any((readiness = urls.map(untilReady)));
    },
    settle: () => Promise.all(readiness),
  };
}

function untilReady(url: string): Promise<unknown> {
  return eventually(async () => (await fetch(`${url}/readyz`)).ok, { deadlineMs: RETURN_MS, what: "a ready node" });
}

async function onRedis(stage: Stage): Promise<Store> {
  const redis = new RedisServer(stage, "always");
  await redis.start();
  return {
    open: () => new Queue(QUEUE, { connection: { host: HOST, port: redis.port } }),
    kill: () => redis.kill(),
    start: () => redis.start(),
  };
}

async function fillAndRestart(outer: Stage, storeOf: (stage: Stage) => Promise<Store>, size: number): Promise<Filled> {
  await using stage = outer.fresh();
  const store = await storeOf(stage);
  const operations = stage.sized(size);
  const filling = store.open();
  await filling.waitUntilReady();
  const cpuBefore = cpuSecondsOf(stage.nodePids);
  const fillStartMs = performance.now();
  for (let left = operations; left > 0; left -= BULK) {
    await filling.addBulk(Array.from({ length: Math.min(left, BULK) }, () => ({ name: "job", data: DATA })));
  }
  const value = (1000 * operations) / (performance.now() - fillStartMs);
  const fill = { value, operations, ...usageOf(stage, cpuBefore) };
  await filling.close();

  await store.kill();
  const startMs = performance.now();
  await store.start();
  const queue = store.open();
  await queue.add("job", DATA);
  const restartMs = performance.now() - startMs;
  await store.settle?.();
  const restart = { value: restartMs, operations, ...usageOf(stage, 0) };
  const count = await queue.getWaitingCount();
  await queue.close();
  if (count !== operations + 1) throw new Error(`${count} of ${operations + 1} confirmed jobs are there`);
  return { fill, restart };
}

function usageOf(stage: Stage, cpuBefore: number): Pick<Sample, "cpuSeconds" | "residentMiB"> {
  stage.checkNodes();
  const { nodePids } = stage;
  return { cpuSeconds: cpuSecondsOf(nodePids) - cpuBefore, residentMiB: residentMiBOf(nodePids) };
}

function contenders(size: number, part: keyof Filled): Contender[] {
  const loadOf = (storeOf: (stage: Stage) => Promise<Store>): Load => {
    return async (stage) => {
      const restarts = await stage.once(`restarts of ${storeOf.name} with ${size}`, async (): Promise<Sample[]> => []);
      const measured = part === "restart" ? restarts.shift() : undefined;
      if (measured !== undefined) return measured;
      const filled = await fillAndRestart(stage, storeOf, size);
      if (part === "fill") restarts.push(filled.restart);
      return filled[part];
    };
  };
  return [
    ours("", loadOf(onMufakat), { since: "0.3.0" }),
    peer("Redis, appendfsync always", loadOf(onRedis), { needs: ["redis-server"] }),
  ];
}

function workloadsOf(size: number, suffix: string): Workload[] {
  return [
    {
      name: `job-bulk${suffix}`,
      title: `addBulk of ${figure(size)} jobs of 1 kB`,
      unit: "/s",
      startsCold: true,
      contenders: contenders(size, "fill"),
    },
    {
      name: `job-restart${suffix}`,
      title: `the first add after kill -9, with ${figure(size)} jobs`,
      unit: "ms",
      startsCold: true,
      contenders: contenders(size, "restart"),
    },
  ];
}

export const jobFillWorkloads: readonly Workload[] = [...workloadsOf(100_000, ""), ...workloadsOf(1_000_000, "-large")];
