/**
 * Fills a new cluster with a backlog. Prepared HTTP requests go to the queue's leader, so that the time is that of the nodes,
 * and every version gets the same bytes.
 */
import { eventually } from "../../../../test/support/eventually.ts";
import { structuredBody } from "../../clients/body.ts";
import { summarizeLatencies } from "../../clients/closed-loop.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import { figure } from "../../report/markdown.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Load, ours, type Workload } from "../../rounds/workload.ts";
import { type Cluster, fetchStatus, type Member } from "../../servers/cluster.ts";
import { shardLeader, startMufakat } from "../../servers/mufakat.ts";
import { slowDisk } from "../../servers/slow-disk.ts";
import { cpuSecondsOf, untilQuiet } from "../../servers/usage.ts";
import { QUEUE } from "./pass.ts";

const PUBLISHERS = 4;
const BATCH = 500;
/** A snapshot that outlasts the fill counts towards its CPU time and memory, for up to this long. */
const SETTLE_SECONDS = 10;
const READY_MS = 120_000;

interface Fill {
  readonly nodes: number;
  readonly message: { readonly data: unknown; readonly delay?: number };
  /** Added to each sync of one follower. */
  readonly slowSyncMs?: number;
}

/** Restarts a node that leads neither the queue nor the cluster on a slow disk. */
async function slowDownFollower(stage: Stage, cluster: Cluster, syncMs: number): Promise<void> {
  const leaders = [await shardLeader(cluster, QUEUE), await cluster.leader()];
  const follower = cluster.members.find((member) => !leaders.includes(member)) as Member;
  await cluster.kill(follower);
  stage.withDisk(slowDisk(syncMs), () => cluster.startNode(follower));
  await eventually(() => fetchStatus(follower.clientPort, "/readyz"), {
    deadlineMs: READY_MS,
    what: "the slow follower",
  });
}

function filling({ nodes, message, slowSyncMs }: Fill, size: number): Load {
  return async (outer) => {
    await using stage = outer.fresh();
    const cluster = await startMufakat(stage, nodes);
    if (slowSyncMs !== undefined) await slowDownFollower(stage, cluster, stage.sized(slowSyncMs));
    using publishers = await HttpClients.open([(await shardLeader(cluster, QUEUE)).clientPort], PUBLISHERS);
    const body = JSON.stringify({ messages: Array.from({ length: BATCH }, () => message) });
    const batches = Math.ceil(stage.sized(size) / BATCH);
    const operations = batches * BATCH;

    const waits: number[] = [];
    const cpuBefore = cpuSecondsOf(stage.nodePids);
    const startMs = performance.now();
    await publishers.share(batches, async (connection) => {
      const sentMs = performance.now();
      await connection.call("POST", `/queue/${QUEUE}/batch`, body);
      waits.push(performance.now() - sentMs);
    });
    const value = performance.now() - startMs;

    const stats = JSON.parse(await publishers.at(0).call("GET", `/queue/${QUEUE}/stats`)) as Record<string, number>;
    const stored = stats[message.delay === undefined ? "ready" : "delayed"];
    if (stored !== operations) throw new Error(`${stored} of ${operations} confirmed messages are there`);
    await untilQuiet(stage.nodePids, SETTLE_SECONDS);
    const { p50Ms, p99Ms } = summarizeLatencies(waits, value / 1000);
    return { value, operations, p50Ms, p99Ms, longestMs: Math.max(...waits), ...stage.nodeUsage(cpuBefore) };
  };
}

/** The fill, and the same at a tenth of its size, which shows whether its cost grows linearly. */
function bothSizes(name: string, size: number, what: string, fill: Fill): Workload[] {
  return [size / 10, size].map((count) => ({
    name: count === size ? name : `${name}-tenth`,
    title: `filling ${figure(count)} ${what}`,
    unit: "ms",
    startsCold: true,
    details: ["longestMs", "residentMiB", "peakMiB"],
    contenders: [ours("HTTP", filling(fill, count), { needs: fill.slowSyncMs === undefined ? [] : ["cc"] })],
  }));
}

const SMALL: Fill = { nodes: 3, message: { data: "12345678" } };
/** `HttpConnection` sends only ASCII. Both spellings have the same number of bytes. */
const ORDER: unknown = JSON.parse(JSON.stringify(structuredBody(1_000)).replace("ü", "ue"));

export const fillWorkloads: readonly Workload[] = [
  ...bothSizes("fill", 1_200_000, "messages of 10 B", SMALL),
  ...bothSizes("fill-slow", 1_200_000, "messages of 10 B, 300 ms syncs on one follower", { ...SMALL, slowSyncMs: 300 }),
  ...bothSizes("fill-delayed", 500_000, "delayed messages of 1 kB, 1 node", {
    nodes: 1,
    message: { data: ORDER, delay: 86_400 },
  }),
];
