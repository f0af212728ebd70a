/**
 * `bun test/support/releases/record-cluster.ts` records three nodes of the last release in test/recorded, once with
 * embedded queues and once with queues in Redis. The nodes are killed one by one, in the states that `RecordedCluster`
 * describes.
 *
 * Record with the oldest Redis that the tests use, because a server cannot read the dump of a later one.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../cli/run-command.ts";
import { realLauncher } from "../cluster/launcher.ts";
import { type NodeClient, success } from "../cluster/node-client.ts";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { eventually } from "../eventually.ts";
import { RedisServer } from "../redis/redis-server.ts";
import { samplesOf, valuesOf } from "../telemetry/metrics-text.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { libraryOf } from "./clients.ts";
import {
  clusterAt,
  MISSED,
  type QueueStore,
  type RecordedCluster,
  TAIL_QUEUES,
  UNCOMMITTED,
  variablesOf,
} from "./recorded-cluster.ts";
import { pack } from "./recorded-data.ts";
import { lastRelease as release, sourceOf } from "./releases.ts";
import { DAY, type Stage, storeBasics, storeWorkAndTokens } from "./sample-basics.ts";
import { type SampleJobs, storeJobs } from "./sample-jobs.ts";

const source = sourceOf(release);
const preload = join(source, "test/support/preloads/small-snapshots.ts");
const program = [join(source, "node_modules/bun/bin/bun.exe"), "--preload", preload, join(source, "src/main.ts")];

/** Nodes also dial the addresses in their data. So no test may listen on these ports, as it would on free ones. */
const launcher = { ...realLauncher, ports: () => [7311, 7312, 7313, 7314, 7315, 7316] };

async function mufakat(variables: Record<string, string>, ...words: readonly string[]): Promise<string> {
  const given = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  const { code, stdout, stderr } = await runCommand(["env", ...given, ...program, ...words]);
  if (code !== 0) throw new Error(`${words.join(" ")}\n${stdout}${stderr}`);
  return stdout;
}

async function metric(client: NodeClient, name: string, labels = {}): Promise<number[]> {
  return valuesOf(samplesOf(await client.metrics()), name, labels);
}

async function storeStage(cluster: ProcessCluster, stage: Stage, store: QueueStore): Promise<SampleJobs[]> {
  const client = cluster.client(cluster.runningIds[0]!);
  await storeWorkAndTokens(client, cluster.directory, stage);
  if (store === "redis") return [];
  const library = await libraryOf(release);
  await using admin = library.connect(client.url, { token: cluster.adminToken });
  return [await storeJobs(library.bullmq(admin), stage)];
}

/** Writes until the running nodes have compacted the entries that the lagging node would need. */
async function leaveBehind(client: NodeClient, laggingIndex: number): Promise<void> {
  const write = async (i: number) => {
    success(await client.acquire(`late-${i}`, { owner: "a", ttl: DAY }));
    success(await client.call("POST", "/queue/late-backlog", { body: { data: i } }));
  };
  for (let i = 0; i < MISSED; i += 50) await Promise.all(Array.from({ length: 50 }, (_, j) => write(i + j)));
  const isCompacted = async () => {
    await client.fence("filler", 1);
    return (await metric(client, "mufakat_raft_compacted_index", { group: "0" }))[0]! > laggingIndex;
  };
  await eventually(isCompacted, { deadlineMs: 120_000, intervalMs: 1, what: "a compacted log" });
}

function hasTail(directory: string): boolean {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((each) => each.isFile());
  return files.some(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(UNCOMMITTED));
}

/** Sends writes that the leader appends and cannot commit, because its last follower is paused. Then kills both. */
async function appendTail(cluster: ProcessCluster, leader: string, follower: string, store: QueueStore): Promise<void> {
  const client = cluster.client(leader);
  cluster.signal(follower, "SIGSTOP");
  const options = { timeoutMs: 2_000 };
  const publish = (queue: string) => client.call("POST", `/queue/${queue}`, { ...options, body: UNCOMMITTED });
  const acquire = client.acquire(UNCOMMITTED, { owner: "a", ttl: DAY }, options);
  await Promise.allSettled([acquire, ...(store === "redis" ? [] : TAIL_QUEUES.map(publish))]);
  for (const id of [follower, leader]) await cluster.kill(id);
  const holders = cluster.ids.filter((id) => hasTail(cluster.node(id).dataDirectory));
  if (holders.join() !== leader) throw new Error(`The tail is on [${holders.join()}], not on ${leader}. Record again.`);
}

async function record(store: QueueStore): Promise<void> {
  using data = temporaryDirectory();
  const { path } = data;
  await using redis = store === "redis" ? await RedisServer.start("--dir", path) : undefined;
  const nodes = [1, 2, 3].map((i) => `node${i}=127.0.0.1:${7310 + 2 * i}`);
  await mufakat({}, "init", join(path, "keys"), "--cluster", "test", "--nodes", nodes.join());
  // The nodes use no TLS, and these certificates would expire.
  for (const name of new Bun.Glob("*.{pem,key}").scanSync(join(path, "keys")))
    if (name !== "sqs.key") rmSync(join(path, "keys", name));
  await using cluster = await clusterAt(path, program, { redisUrl: redis?.url, launcher });
  // The last leader must stay in office until it has appended the tail.
  for (const id of cluster.ids) cluster.startNode(id, { "--heartbeat-ms": "300", "--election-timeout-ms": "3000" });
  for (const id of cluster.ids) await cluster.ready(id);
  const isRaised = async () =>
    (await metric(cluster.client("node1"), "mufakat_feature_level")).every((level) => level === release.level);
  await eventually(isRaised, { deadlineMs: 60_000, what: () => `the release's level\n${cluster.outputs()}` });

  await storeBasics(cluster.client("node1"), path);
  const early = await storeStage(cluster, "early", store);
  if (store === "embedded") await mufakat(variablesOf(cluster), "backup", join(path, "backup"));

  const lagging = cluster.others(await cluster.leader())[0]!;
  const [laggingIndex] = await metric(cluster.client(lagging), "mufakat_raft_last_index", { group: "0" });
  await cluster.kill(lagging);
  await leaveBehind(cluster.client(await cluster.leader()), laggingIndex! + 100);
  const late = await storeStage(cluster, "late", store);
  const receipt = await mufakat(variablesOf(cluster), "ledger", "submit", '{"late":true}', "--json");
  writeFileSync(join(path, "late-receipt.json"), receipt);

  const withTail = await cluster.leader();
  const complete = cluster.runningIds.find((id) => id !== withTail)!;
  await appendTail(cluster, withTail, complete, store);
  await redis?.ask("SAVE");
  const recorded: RecordedCluster = { lagging, complete, withTail, jobs: [...early, ...late] };
  writeFileSync(join(path, "cluster.json"), JSON.stringify(recorded));
  pack(release.commit, store, path);
}

for (const store of ["embedded", "redis"] as const) await record(store);
