import { type Cluster, connect } from "../../src/client/index.ts";
import { bearerHeaders } from "../../src/server/access/secret.ts";
import { ProcessCluster, type Program } from "../../test/support/cluster/process-cluster.ts";
import { repeat, type Run } from "./drive.ts";
import { drive, lockPair } from "./locks.ts";
import { bullmqContender } from "./queue/bullmq.ts";
import { bodyOf, type QueueContender } from "./queue/contender.ts";
import { Credits } from "./queue/credits.ts";
import { natsContender } from "./queue/nats.ts";
import { measure } from "./queue/rates.ts";
import { RedisServer } from "./queue/redis-server.ts";
import { type Rivals, type Rounds, takeTurns } from "./rounds.ts";
import type { Summary } from "./samples.ts";

/** The second workload of a part runs the code that the first has warmed up. */
const REWARM_SECONDS = 2;

/** Compares the client library over the connection with HTTP, BullMQ and NATS. Any refusal fails the run. */
export async function benchClient(program: Program, parts: string, effort: Rounds): Promise<Record<string, Summary>> {
  await using nodes = await ProcessCluster.start({ size: 3, program });
  await nodes.featureLevelRaised();
  await using cluster = connect(nodes.url("node1"), { transport: "connection" });
  const results = {
    ...(parts.includes("locks") && (await benchLocks(nodes, cluster, effort))),
    ...(parts.includes("queues") && (await benchQueues(cluster, effort))),
  };
  await checkNoRefusal(nodes);
  return results;
}

export function driveClientLocks(cluster: Cluster, outstanding: number, seconds: number): Promise<Run> {
  return repeat(outstanding, seconds, (client) => clientLockPair(cluster, client));
}

export async function clientLockPair(cluster: Cluster, client: number): Promise<void> {
  const lock = await cluster.lock(`bench-${client}`, { ttlMs: 60_000, waitMs: 0 });
  await lock.release();
}

async function benchLocks(nodes: ProcessCluster, cluster: Cluster, effort: Rounds): Promise<Record<string, Summary>> {
  const ports = nodes.nodes.map(({ clientPort }) => clientPort);
  const rivals = (outstanding: number): Rivals => ({
    "client, connection": (seconds) => driveClientLocks(cluster, outstanding, seconds),
    "HTTP from raw sockets": (seconds) => drive(ports, outstanding, seconds, lockPair),
  });
  return {
    ...(await takeTurns("lock + unlock, 64 outstanding", rivals(64), effort)),
    ...(await takeTurns("lock + unlock, 256 outstanding", rivals(256), { ...effort, warmSeconds: REWARM_SECONDS })),
  };
}

async function benchQueues(cluster: Cluster, effort: Rounds): Promise<Record<string, Summary>> {
  const redis = await RedisServer.start("always");
  const natsProgram = Bun.which("nats-server");
  await using bullmq = redis && bullmqContender("BullMQ, always", redis);
  await using nats = natsProgram === null ? undefined : await natsContender([natsProgram]);
  if (bullmq === undefined) console.log("SKIPPED, BullMQ: there is no `redis-server` on the PATH");
  if (nats === undefined) console.log("SKIPPED, NATS: there is no `nats-server` on the PATH");
  const rivals = (batch: number, ...others: (QueueContender | undefined)[]): Rivals =>
    Object.fromEntries(
      [workerContender(cluster), ...others.filter((other) => other !== undefined)].map((contender) => [
        contender.row,
        async (seconds: number) => {
          const run = await measure(contender, { outstanding: 64, batch, bodyBytes: 100, queues: 1 }, seconds);
          return { ...run, perSecond: run.perSecond * batch };
        },
      ]),
    );
  return {
    ...(await takeTurns("single messages, 64 under way", rivals(1, bullmq, nats), effort)),
    ...(await takeTurns("messages in 64 batches of 10", rivals(10, bullmq), {
      ...effort,
      warmSeconds: REWARM_SECONDS,
    })),
  };
}

/** A pass ends when the cluster has confirmed the acks, as it does for BullMQ. */
export function workerContender(cluster: Cluster): QueueContender {
  return {
    row: "mufakat",
    async open({ outstanding, batch, bodyBytes }) {
      const queue = cluster.queue("bench");
      const data: unknown = JSON.parse(bodyOf(bodyBytes));
      const messages = Array.from({ length: batch }, () => ({ data }));
      const completed = new Credits();
      const worker = queue.work(() => {}, { concurrency: outstanding * batch, onCompleted: () => completed.give() });
      return {
        async pass() {
          await (batch === 1 ? queue.publish(data) : queue.publishBatch(messages));
          await completed.take(batch);
        },
        close: () => worker.stop(),
      };
    },
    async [Symbol.asyncDispose]() {},
  };
}

/** The client retries refusals, so only the nodes' counters show them. 499 is a poll that a stopping worker ended. */
export async function checkNoRefusal(nodes: ProcessCluster): Promise<void> {
  const init = { headers: bearerHeaders(nodes.adminToken), tls: { ca: nodes.ca } };
  const pages = await Promise.all(nodes.ids.map(async (id) => (await fetch(`${nodes.url(id)}/metrics`, init)).text()));
  checkMetrics(pages);
}

/** @throws if the pages of `/metrics` count a refusal on a connection */
export function checkMetrics(pages: readonly string[]): void {
  const refused = pages.join("").match(/^mufakat_requests_total\{.*transport="connection".*status="(?!200|499).*$/gm);
  if (refused !== null) throw new Error(`requests were refused:\n${refused.join("\n")}`);
}
