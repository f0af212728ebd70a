import { readFileSync } from "node:fs";
import { eventually } from "../../test/support/eventually.ts";
import { ProcessCluster, type Program } from "../../test/support/cluster/process-cluster.ts";
import { diskUseBytes } from "./disk-use.ts";
import { HttpConnection } from "./http-connection.ts";
import { longTurns, metricsOf } from "./loop-figures.ts";
import { show, type Summary, summarize } from "./samples.ts";

const CLIENTS = 8;
const PUBLISHED_AT_ONCE = 1_000;
const TAKEN_AT_ONCE = 500;
const LONG = "backlog";
const MIB = 2 ** 20;

export interface BacklogOptions {
  readonly program: Program;
  readonly size: number;
  readonly messages: number;
  /** Messages per timed sample, with and without the backlog. */
  readonly sample: number;
  readonly restarts: number;
}

/**
 * Measures a queue with a very long backlog: publish and receive rates against an empty queue, snapshot cost, memory,
 * disk use and the time for a full restart. Finally drains the queue to check that no message was lost.
 */
export async function benchBacklog(options: BacklogOptions): Promise<Record<string, Summary>> {
  const { size, program, messages, sample } = options;
  await using cluster = await ProcessCluster.start({ size, program });
  const clients = await connect(cluster);
  const queues = Array.from({ length: 3 }, (_, i) => `empty-${i}`);
  const empty = { published: [] as number[], taken: [] as number[] };
  for (const queue of queues) {
    empty.published.push(await measured(cluster, `published, ${queue}`, sample, () => publish(clients, queue, sample)));
    empty.taken.push(await measured(cluster, `taken, ${queue}`, sample, () => take(clients, queue, sample)));
  }
  await measured(cluster, "publish the backlog", messages, () => publish(clients, LONG, messages));
  showSize(cluster);
  const long = { published: [] as number[], taken: [] as number[] };
  for (const _ of queues) {
    long.published.push(await measured(cluster, "publish with backlog", sample, () => publish(clients, LONG, sample)));
    long.taken.push(await measured(cluster, "receive with backlog", sample, () => take(clients, LONG, sample)));
  }
  for (const client of clients) client.close();
  const restartMs: number[] = [];
  for (let i = 0; i < options.restarts; i++) restartMs.push(await restart(cluster));
  showSize(cluster);
  const again = await connect(cluster);
  await measured(cluster, "drained", messages, () => take(again, LONG, messages));
  const left = await again[0]?.request("POST", `/queue/${LONG}/receive`, JSON.stringify({ max: 1 }));
  console.log(left?.body.includes(`"messages":[]`) === true ? "none lost, none left" : `left: ${left?.body}`);
  for (const client of again) client.close();
  showSize(cluster);
  const figures = {
    "restart of all nodes, ms until each answers": summarize(restartMs),
    "published behind a backlog / in an empty queue": ratio(long.published, empty.published),
    "taken before a backlog / in an empty queue": ratio(long.taken, empty.taken),
  };
  for (const [name, figure] of Object.entries(figures)) console.log(`${name}: ${show(figure, "", 2)}`);
  return figures;
}

function ratio(these: readonly number[], those: readonly number[]): Summary {
  const { median } = summarize(those);
  return summarize(these.map((each) => each / median));
}

async function connect(cluster: ProcessCluster): Promise<HttpConnection[]> {
  const ports = cluster.nodes.map(({ clientPort }) => clientPort);
  return await Promise.all(
    Array.from({ length: CLIENTS }, (_, i) => HttpConnection.open("127.0.0.1", ports[i % ports.length] ?? 0)),
  );
}

async function publish(clients: readonly HttpConnection[], queue: string, count: number): Promise<void> {
  const text = "x".repeat(198);
  const messages = Array.from({ length: PUBLISHED_AT_ONCE }, () => ({ data: text }));
  const body = JSON.stringify({ messages });
  let left = count;
  const work = async (client: HttpConnection): Promise<void> => {
    while (left > 0) {
      left -= PUBLISHED_AT_ONCE;
      expectDone(await client.request("POST", `/queue/${queue}/batch`, body));
    }
  };
  await Promise.all(clients.map(work));
}

async function take(clients: readonly HttpConnection[], queue: string, count: number): Promise<void> {
  let left = count;
  const work = async (client: HttpConnection): Promise<void> => {
    while (left > 0) {
      left -= TAKEN_AT_ONCE;
      const order = JSON.stringify({ max: TAKEN_AT_ONCE, wait: 5, visibility: 600 });
      const { body } = expectDone(await client.request("POST", `/queue/${queue}/receive`, order));
      const tokens = [...body.matchAll(/"ack_token":"([^"]+)"/g)].map(([, token]) => token);
      // With concurrent clients, a receive may return fewer messages than requested.
      left += TAKEN_AT_ONCE - tokens.length;
      if (tokens.length === 0) throw new Error(`${queue} is empty, but ${left} messages are missing`);
      expectDone(await client.request("POST", "/queue/ack", JSON.stringify({ ack_tokens: tokens })));
    }
  };
  await Promise.all(clients.map(work));
}

function expectDone<Reply extends { readonly status: number; readonly body: string }>(reply: Reply): Reply {
  if (reply.status !== 200) throw new Error(`${reply.status} ${reply.body.slice(0, 300)}`);
  return reply;
}

/** @returns messages per second */
async function measured(
  cluster: ProcessCluster,
  what: string,
  count: number,
  work: () => Promise<void>,
): Promise<number> {
  newSnapshots(cluster);
  const writtenBefore = writtenBytes(cluster);
  const longBefore = await countLong(cluster);
  const begun = performance.now();
  await work();
  const rate = (1000 * count) / (performance.now() - begun);
  const written = (writtenBytes(cluster) - writtenBefore) / cluster.nodes.length / MIB;
  const taken = newSnapshots(cluster);
  const snapshots = taken.length === 0 ? "no snapshot" : `${taken.length} snapshots, ${show(summarize(taken), "ms")}`;
  const long = (await countLong(cluster)) - longBefore;
  console.log(
    `${what}: ${rate.toFixed(0)}/s; ${written.toFixed(0)} MiB written per node; ${snapshots}; turns over 20 ms: ${long}`,
  );
  return rate;
}

const seen = new WeakMap<object, Set<string>>();

/** Durations of the snapshots that the nodes logged since the last call, in ms. */
function newSnapshots(cluster: ProcessCluster): number[] {
  return cluster.nodes.flatMap((node) => {
    const known = seen.get(node) ?? new Set();
    const lines = node.output.split("\n").filter((line) => line.includes("snapshot taken") && !known.has(line));
    seen.set(node, new Set([...known, ...lines]));
    return lines.map((line) => Number(/"durationMs":(\d+)/.exec(line)?.[1] ?? 0));
  });
}

async function countLong(cluster: ProcessCluster): Promise<number> {
  const all = await Promise.all(cluster.ids.map(async (id) => longTurns(await metricsOf(cluster.url(id)))));
  return all.flat().reduce((sum, [, count]) => sum + count, 0);
}

/** Bytes that all nodes have written to disk, from /proc. Excludes data deleted before writeback. */
function writtenBytes(cluster: ProcessCluster): number {
  return cluster.nodes.reduce((sum, { process: child }) => {
    const io = readFileSync(`/proc/${child?.pid}/io`, "utf8");
    const [written, cancelled] = ["write_bytes", "cancelled_write_bytes"].map((name) =>
      Number(new RegExp(`^${name}: (\\d+)`, "m").exec(io)?.[1] ?? 0),
    );
    return sum + (written ?? 0) - (cancelled ?? 0);
  }, 0);
}

function showSize(cluster: ProcessCluster): void {
  const resident = cluster.nodes.map(({ process: child }) => {
    const status = readFileSync(`/proc/${child?.pid}/status`, "utf8");
    return Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1024;
  });
  const disk = cluster.nodes.map(({ dataDirectory }) => diskUseBytes(dataDirectory) / MIB);
  console.log(`  ${show(summarize(resident), "MiB resident per node")}, ${show(summarize(disk), "MiB of files")}`);
}

/** Kills and restarts all nodes at once. @returns ms until every node can browse the backlog */
async function restart(cluster: ProcessCluster): Promise<number> {
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  const begun = performance.now();
  for (const id of cluster.ids) cluster.startNode(id);
  const answers = async (id: string): Promise<boolean> => {
    try {
      const reply = await fetch(`${cluster.url(id)}/queue/${LONG}/browse?limit=1`, {
        signal: AbortSignal.timeout(5_000),
      });
      return reply.status === 200 && (await reply.text()).includes("xxx");
    } catch {
      return false;
    }
  };
  const wait = { deadlineMs: 120_000, intervalMs: 10 };
  await Promise.all(cluster.ids.map((id) => eventually(() => answers(id), { ...wait, what: `${id} answers` })));
  return performance.now() - begun;
}
