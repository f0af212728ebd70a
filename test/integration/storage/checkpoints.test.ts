import { expect, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { HttpConnection } from "../../../bench/load/clients/http-connection.ts";
import { answered } from "../../support/answered.ts";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";

const CONNECTIONS = 4;
const BATCH_SIZE = 200;
/** The first messages are so large that their bodies are paged out, although their options keep them in memory. */
const LARGE_MESSAGES = 6_000;
/** The backlog is long enough that most messages are paged out. */
const MESSAGES = 30_000;
/** The preload triggers checkpoints and compaction after a few requests. */
const program = [
  sourceProgram[0] ?? "",
  "--preload",
  join(import.meta.dir, "../../support/preloads/small-snapshots.ts"),
];

interface Received {
  readonly messages: readonly {
    readonly ack_token: string;
    readonly data: { readonly n: number; readonly text: string };
  }[];
}

function messageOf(n: number): { readonly data: { readonly n: number; readonly text: string } } {
  if (n >= LARGE_MESSAGES) return { data: { n, text: "x".repeat(40) } };
  const options = [{ delay: 1 }, { expires: 3_600 }, { group: `g${n}` }][n % 3];
  return { data: { n, text: `${n}`.padEnd(4_500, "x") }, ...options };
}

/** Reads a metric of shard `group`, or of the node if `group` is empty. */
async function metric(cluster: ProcessCluster, id: string, name: string, group = ""): Promise<number> {
  const text = await (await fetch(`${cluster.url(id)}/metrics`)).text();
  const label = group === "" ? "" : `\\{group="${group}"\\}`;
  return Number(new RegExp(`^${name}${label} (\\S+)$`, "m").exec(text)?.[1]);
}

/** Runs `work` on `CONNECTIONS` connections, spread over the given nodes. */
async function inParallel(
  cluster: ProcessCluster,
  ids: readonly string[],
  work: (connection: HttpConnection) => Promise<void>,
): Promise<void> {
  await Promise.all(
    Array.from({ length: CONNECTIONS }, async (_, i) => {
      const connection = await HttpConnection.open("127.0.0.1", cluster.node(ids[i % ids.length] ?? "").clientPort);
      await work(connection);
      connection.close();
    }),
  );
}

let lastClient = 0;

/** Repeats a change until it has a final answer. The request id makes it take effect once. @returns the reply's body */
async function change(connection: HttpConnection, path: string, body: unknown): Promise<string> {
  const target = `${path}?request_id=${++lastClient}:1:1`;
  const reply = await answered(() => connection.request("POST", target, JSON.stringify(body)));
  expect([reply.status, reply.body.slice(0, 300)]).toMatchObject([200, expect.any(String)]);
  return reply.body;
}

function databasesOf(cluster: ProcessCluster, id: string): string[] {
  const folder = join(cluster.node(id).dataDirectory, "snapshots");
  return readdirSync(folder).flatMap((name) => (name.includes(".checkpoints") ? [join(folder, name)] : []));
}

test("a long backlog survives kill -9 of all nodes, a lost database and a node that lags behind the compacted log", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, program: [...program, ...sourceProgram.slice(1)] });
  await cluster.featureLevelRaised();
  const leader = await cluster.leader();
  const [late = "", other = ""] = cluster.others(leader);
  await cluster.kill(late);
  let published = 0;
  let shard = "";
  const publish = async (connection: HttpConnection): Promise<void> => {
    const messages = Array.from({ length: BATCH_SIZE }, () => messageOf(published++));
    shard = /"ids":\["(\d+)-/.exec(await change(connection, "/queue/long/batch", { messages }))?.[1] ?? "";
  };
  await inParallel(cluster, [leader], publish);
  // The first compaction may remove only entries that the killed node has. That node would then need no checkpoint.
  const missedIndex = await metric(cluster, leader, "mufakat_raft_last_index", shard);
  const isCompacted = async (id: string): Promise<boolean> =>
    (await metric(cluster, id, "mufakat_raft_compacted_index", shard)) > missedIndex;
  while (published < MESSAGES) await inParallel(cluster, [leader, other], publish);
  await eventually(
    async () => {
      await inParallel(cluster, [leader], publish);
      return (await isCompacted(leader)) && (await isCompacted(other));
    },
    {
      // The snapshots of a growing backlog run at a low priority, and each can take most of a minute on a busy machine.
      deadlineMs: 300_000,
      intervalMs: 100,
      what: () => `the log is compacted after two checkpoints\n${cluster.outputs()}`,
    },
  );

  cluster.startNode(late);
  await cluster.ready(late, 60_000);
  await eventually(async () => (await metric(cluster, late, "mufakat_snapshots_installed_total")) >= 1, {
    deadlineMs: 60_000,
    what: () => `${late} installs a checkpoint\n${cluster.outputs()}`,
  });

  for (const id of cluster.ids) await cluster.kill(id);
  const lost = databasesOf(cluster, other);
  expect(lost.length).toBeGreaterThan(0);
  for (const path of lost) rmSync(path);
  for (const id of cluster.ids) cluster.startNode(id);
  for (const id of cluster.ids) await cluster.ready(id, 60_000);
  expect(await metric(cluster, other, "mufakat_repairs_total")).toBe(1);

  const seen = new Set<number>();
  // The slower the machine, the more has been published before the compaction. So only a lack of progress ends the drain.
  let receivedAtMs = performance.now();
  await inParallel(cluster, cluster.ids, async (connection) => {
    // An empty reply is not the end: a receive whose outcome stayed open hides its messages until their visibility ends.
    while (seen.size < published && performance.now() - receivedAtMs < 90_000) {
      const order = JSON.stringify({ max: BATCH_SIZE, visibility: 60, wait: 1 });
      const reply = await answered(() => connection.request("POST", "/queue/long/receive", order));
      expect([reply.status, reply.body.slice(0, 300)]).toMatchObject([200, expect.any(String)]);
      const { messages } = JSON.parse(reply.body) as Received;
      for (const { data } of messages) {
        expect(data.text === messageOf(data.n).data.text && !seen.has(data.n)).toBe(true);
        seen.add(data.n);
        receivedAtMs = performance.now();
      }
      const tokens = messages.map(({ ack_token }) => ack_token);
      if (tokens.length > 0) await change(connection, "/queue/ack", { ack_tokens: tokens });
    }
  });
  expect(seen.size).toBe(published);
  const { body } = await cluster.client(other).call("GET", "/queue/long/stats");
  expect(body).toMatchObject({ ready: 0, delayed: 0, in_flight: 0 });
}, 900_000);
