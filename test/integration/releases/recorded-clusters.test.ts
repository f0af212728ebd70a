/** This version starts on the data of three nodes of each release, which were killed. No earlier program runs. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { BASE_LEVEL, FEATURE_LEVEL, WAYS_FORWARD } from "../../../src/core/kernel/feature-level.ts";
import { connect } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { type NodeClient, success } from "../../support/cluster/node-client.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { currentLibrary } from "../../support/releases/clients.ts";
import {
  clusterAt,
  MISSED,
  type QueueStore,
  type RecordedCluster,
  TAIL_QUEUES,
  UNCOMMITTED,
  variablesOf,
} from "../../support/releases/recorded-cluster.ts";
import { unpack } from "../../support/releases/recorded-data.ts";
import { isAtLeast, type Release, releases } from "../../support/releases/releases.ts";
import { expectLocks, expectQueues, expectTokens, expectWork } from "../../support/releases/sample-basics.ts";
import { expectJobs, finishJobs } from "../../support/releases/sample-jobs.ts";
import { samplesOf, valuesOf } from "../../support/telemetry/metrics-text.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const preload = join(import.meta.dir, "../../support/preloads/frequent-hashes.ts");
const comparingProgram = sourceProgram.toSpliced(1, 0, "--preload", preload);
const STAGES = ["early", "late"] as const;

function open({ commit }: Release, store: QueueStore): RecordedCluster & ReturnType<typeof temporaryDirectory> {
  const data = temporaryDirectory();
  unpack(commit, data.path, store);
  return { ...data, ...(JSON.parse(readFileSync(join(data.path, "cluster.json"), "utf8")) as RecordedCluster) };
}

async function start(cluster: ProcessCluster, ids: readonly string[]): Promise<void> {
  for (const id of ids) cluster.startNode(id);
  for (const id of ids) await cluster.ready(id);
}

async function succeed(environment: Record<string, string>, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await cli(words, { environment });
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

/** Leaves out SQLite's shared-memory index, which every reader creates and which holds no data. */
function hashesOfFiles(directory: string): Map<string, unknown> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name)).filter((path) => !path.endsWith("-shm"));
  return new Map(paths.map((path) => [path, Bun.hash(readFileSync(path))]));
}

async function readyIn(client: NodeClient, queue: string): Promise<number> {
  return success(await client.call<{ ready: number }>("GET", `/queue/${queue}/stats`)).ready;
}

/** Checks the writes that the lagging node has missed. */
async function expectMissed(client: NodeClient): Promise<void> {
  for (const i of [0, MISSED - 1]) expect(success(await client.inspect(`late-${i}`)).owners).toEqual(["a"]);
  expect(await readyIn(client, "late-backlog")).toBe(MISSED);
}

async function expectLedger(cluster: ProcessCluster): Promise<void> {
  const file = (name: string) => join(cluster.directory, name);
  const variables = variablesOf(cluster);
  await succeed(variables, "ledger", "submit", "{}");
  for (const receipt of ["receipt.json", "late-receipt.json"]) {
    const { sequence, digest } = (await Bun.file(file(receipt)).json()) as { sequence: number; digest: string };
    expect(JSON.parse(await succeed(variables, "ledger", "get", String(sequence), "--json"))).toMatchObject({ digest });
  }
  await Bun.write(file("ledger.jsonl"), await succeed(variables, "ledger", "export"));
  await succeed({}, "ledger", "verify", file("ledger.jsonl"), "--genesis", file("keys/genesis.json"));
}

/** Every replica of every group is at today's level, and a majority has had the same hash at its last entry. */
async function expectAgreement(cluster: ProcessCluster): Promise<void> {
  for (const id of cluster.ids) {
    const agrees = async () => {
      const samples = samplesOf(await cluster.client(id).metrics());
      const applied = valuesOf(samples, "mufakat_raft_applied_index");
      const isRaised = valuesOf(samples, "mufakat_feature_level").every((level) => level === FEATURE_LEVEL);
      return isRaised && applied.length > 1 && Bun.deepEquals(valuesOf(samples, "mufakat_state_agreed_index"), applied);
    };
    await eventually(agrees, { deadlineMs: 60_000, what: () => `${id} agrees\n${cluster.outputs()}` });
  }
}

/** Visibility timeouts and delays in Redis follow the wall clock, so a message's state depends on the date. */
async function expectRedisQueues(client: NodeClient): Promise<void> {
  const get = async <Body>(path: string) => success(await client.call<Body>("GET", `/queue/orders/${path}`));
  const bodies = async (path: string) => {
    const { messages } = await get<{ messages: { data: { data?: string } }[] }>(path);
    return messages.flatMap(({ data }) => data.data ?? []);
  };
  expect(await get("settings")).toMatchObject({ max_deliveries: 1, dedupe_window_ms: 86_400_000 });
  expect(await get("schedules")).toMatchObject({ schedules: [{ cron: "0 0 1 1 *", zone: "Asia/Jakarta" }] });
  const lists = ["browse", "browse?state=delayed", "browse?state=in_flight", "dead"];
  // A timer may move a message between two listings.
  const isWhole = async () =>
    (await Promise.all(lists.map(bodies))).flat().sort().join() === "dead,later,one,out,two,urgent";
  await eventually(isWhole, { what: "every message, once" });
  expect((await bodies("browse")).filter((body) => body !== "later")).toEqual(["urgent", "one", "two"]);
  expect(await bodies("dead")).toContain("dead");
  expect(await readyIn(client, "backlog")).toBe(1_000);
  const { ack_token } = success(await client.call<{ ack_token: string }>("GET", "/queue/backlog"));
  success(await client.call("POST", `/queue/ack/${ack_token}`));
  expect(await readyIn(client, "backlog")).toBe(999);
}

describe.each(releases)("a killed cluster of $version", (release) => {
  const stages = isAtLeast(release, "0.2.0") ? STAGES : [];

  test("comes up whole from a majority, and then drops the last node's uncommitted entries", async () => {
    using recorded = open(release, "embedded");
    const { path, lagging, complete, withTail, jobs } = recorded;
    await using cluster = await clusterAt(path, comparingProgram);
    await start(cluster, [lagging, complete]);
    const client = cluster.client(lagging);
    await expectLocks(client, path);
    await expectQueues(client);
    await expectMissed(client);
    for (const stage of stages) await expectWork(client, path, stage, 2);
    for (const stage of stages) await expectTokens({ client, ca: undefined }, path, stage);
    await using admin = connect(client.url, { token: cluster.adminToken });
    for (const sample of jobs) await expectJobs(currentLibrary.bullmq(admin), sample);
    for (const queue of TAIL_QUEUES) expect(await readyIn(client, queue)).toBe(0);

    await start(cluster, [withTail]);
    await expectAgreement(cluster);
    const last = cluster.client(withTail);
    expect(success(await last.observe(UNCOMMITTED, { consistency: "local" })).owners).toEqual([]);
    for (const sample of jobs) await finishJobs(currentLibrary.bullmq(admin), sample);
    await expectLedger(cluster);
    await expectAgreement(cluster);
  });

  test("is told the ways forward if it cannot be rolled, and keeps its files", async () => {
    using recorded = open(release, "embedded");
    const { path, complete } = recorded;
    await using cluster = await clusterAt(path, sourceProgram);
    const before = hashesOfFiles(cluster.node(complete).dataDirectory);
    const ledger = {
      "--genesis": join(path, "keys/genesis.json"),
      "--secrets": join(path, `keys/${complete}.secrets.json`),
    };
    const check = await runCommand([...cluster.command(complete, ledger), "--check"]);
    expect(check.code, check.stderr).toBe(0);
    expect((check.stdout + check.stderr).includes(WAYS_FORWARD)).toBe(release.level < BASE_LEVEL);
    if (release.level < BASE_LEVEL) {
      const held = await runCommand(cluster.command(complete, { ...ledger, "--hold-level": String(release.level) }));
      expect(held.code).not.toBe(0);
      expect(held.stderr).toContain(WAYS_FORWARD);
    }
    expect(hashesOfFiles(cluster.node(complete).dataDirectory)).toEqual(before);
  });

  test.if(has("redis-server"))("comes up whole with its queues in Redis", async () => {
    using recorded = open(release, "redis");
    const { path, lagging } = recorded;
    await using redis = await RedisServer.start("--dir", path);
    await eventually(() => redis.ask("CONFIG", "SET", "appendonly", "yes"), { what: "Redis has loaded its dump" });
    await using cluster = await clusterAt(path, comparingProgram, { redisUrl: redis.url });
    await start(cluster, cluster.ids);
    const client = cluster.client(lagging);
    await expectLocks(client, path);
    await expectRedisQueues(client);
    await expectMissed(client);
    for (const stage of stages) await expectTokens({ client, ca: undefined }, path, stage);
    await expectLedger(cluster);
    await expectAgreement(cluster);
  });

  test.each(["restore", "recover"])("becomes a single node with %s", async (command) => {
    using recorded = open(release, "embedded");
    const { path, complete, jobs } = recorded;
    const isRestored = command === "restore";
    const data = isRestored ? "restored" : complete;
    const own = isRestored ? [join(path, "backup")] : ["--from-survivor", "--accept-loss"];
    const report = await succeed({}, command, ...own, "--id", complete, "--data", join(path, data));
    expect(report.includes("not one moment")).toBe(isRestored && !isAtLeast(release, "0.4.0"));
    await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
    const peers = `${complete}=127.0.0.1:${cluster.node("node1").peerPort}`;
    cluster.startNode("node1", { "--id": complete, "--data": join(path, data), "--peers": peers });
    await cluster.ready("node1");
    const client = cluster.client("node1");
    await expectLocks(client, path);
    await expectQueues(client);
    if (!isRestored) await expectMissed(client);
    await using admin = connect(client.url);
    for (const sample of isRestored ? jobs.slice(0, 1) : jobs) await expectJobs(currentLibrary.bullmq(admin), sample);
  });
});
