import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { bearerHeaders } from "../../../../src/node/server/plumbing/access/secret.ts";
import { currentLibrary, keyPairOf, type Library, libraryOf, type Sqs, sqsAt } from "../clients.ts";
import {
  commandsOf,
  type Commands,
  currentCommands,
  PUSH_FLAGS,
  restoreFirstNode,
  shardsSettle,
  variablesOf,
} from "../command-tour.ts";
import { eventually } from "../../eventually.ts";
import {
  type ClusterOptions,
  defaultProgram,
  ProcessCluster,
  type Program,
  SLOW_HEARTBEATS,
} from "../../cluster/process-cluster.ts";
import { adoptKeys } from "../recorded-data.ts";
import { executableOf, lastRelease } from "../releases.ts";
import { Endpoint } from "../sample-push.ts";
import { expectBoundsWork } from "./bounds.ts";
import {
  basicHandles,
  boundHandles,
  failingPushHandles,
  flowHandles,
  retryingCaller,
  type Handles,
  jobBoundHandles,
  jobHandles,
  missedPushHandles,
  moveHandles,
  orderHandles,
  pushHandles,
  sqsHandles,
  tokenHandles,
  topicAndJsonHandles,
  workerHandles,
} from "./handles.ts";
import { expectInstalled, expectLoaded, jobShard, outrunStoppedReplica } from "./job-shard.ts";
import { batchJobLoad, DEADLINE_MS, jobLoad, type Load, pushLoad, sqsLoad, startLoads, topicLoad } from "./load.ts";
import { expectStoresRefused, expectStoresWork } from "./stores.ts";

/**
 * Upgrades a cluster of the last release under a held level, rolls it back, and upgrades it for good (rule R7). The nodes
 * restart one at a time, under load, with TLS and tokens. The validators change under both versions.
 *
 * With embedded queues, the cluster also has a continued ledger, jobs, topics and SQS queues. Each version then loads and
 * installs the other's snapshots of the jobs, and sets a replica count that the other must keep.
 */
export async function roundTrip(options: Pick<ClusterOptions, "size" | "flags">): Promise<void> {
  const earlier = [executableOf(lastRelease)];
  const current = defaultProgram();
  const flags = [...SLOW_HEARTBEATS, ...PUSH_FLAGS, ...(options.flags ?? [])];
  await using endpoint = new Endpoint();
  await using cluster = await ProcessCluster.start({ ...options, flags, program: earlier, ledger: true, secure: true });
  for (const id of cluster.ids) await cluster.ready(id);
  await until("the release's level", async () => Bun.deepEquals(await levels(cluster), [lastRelease.level]));
  const isFull = !flags.includes("--queue-store");
  const kept = isFull ? await continueLedger(cluster, commandsOf(lastRelease)) : undefined;
  await shardsSettle(cluster);
  const trip = new Trip(cluster, endpoint, await startLoads(cluster));
  if (kept !== undefined) trip.handles.push(kept);
  if (isFull) await trip.useEmbeddedQueues();
  await trip.issueHandles("before");
  await trip.rotate("node1", commandsOf(lastRelease));
  if (trip.exchangesSnapshots) await takeSnapshots(cluster, ["node1"]);

  // Only one node gets `--hold-level`. That must also hold back the shards that it does not replicate, even while it is
  // down.
  const holder = cluster.ids.at(-1)!;
  const hold = { "--hold-level": String(lastRelease.level) };
  await trip.restartAll(cluster.ids, current, { [holder]: hold });
  await until("the hold is logged", () =>
    cluster.node(holder).output.includes(`is at feature level ${lastRelease.level}`),
  );
  await trip.rotate("node2", currentCommands);
  // This records the count and moves no replica, so the holder still lacks some shards.
  await trip.setReplicas("3", currentCommands);
  await trip.check(currentCommands);
  await expectStoresRefused(cluster);
  await cluster.stop(holder);
  await trip.issueHandles("in-a-snapshot");
  await takeSnapshots(cluster, cluster.runningIds);
  await trip.issueHandles("in-the-log");
  expect(await levels(cluster)).toEqual([lastRelease.level]);

  await trip.restartAll(cluster.ids.toReversed(), earlier);
  await trip.check(commandsOf(lastRelease));
  await trip.issueHandles("after-the-rollback");
  await trip.setReplicas("all", commandsOf(lastRelease));

  for (const id of cluster.ids.slice(0, -1)) await trip.restart(id, current);
  await expectStoresRefused(cluster);
  await trip.restart(holder, current);
  await until("every group rises", async () => Bun.deepEquals(await levels(cluster), [FEATURE_LEVEL]));
  await trip.finish();
  await expectBoundsWork(cluster.client("node1"));
  await expectStoresWork(cluster);
  for (const { output } of cluster.nodes) expect(output).not.toMatch(/damaged|"level":"error"/);
}

async function succeed(cluster: ProcessCluster, commands: Commands, ...words: string[]): Promise<string> {
  // A busy machine can cause an election. The message says whether the command is safe to repeat.
  const attempt = async () => {
    const run = await commands(words, variablesOf(cluster));
    return (run.code === 0 || !/had no effect|Run this command again/.test(run.stderr)) && run;
  };
  const { code, stdout, stderr } = await eventually(attempt, {
    deadlineMs: DEADLINE_MS,
    intervalMs: 500,
    what: words.join(" "),
  });
  expect(code, `${words.join(" ")}\n${stdout.slice(-2_000)}${stderr}`).toBe(0);
  return stdout;
}

/** Restores the cluster from a backup, and continues its ledger with new keys. @returns an entry of the predecessor */
async function continueLedger(cluster: ProcessCluster, commands: Commands): Promise<Handles> {
  const backup = join(cluster.directory, "backup");
  const next = join(cluster.directory, "next");
  const receipt = await succeed(cluster, commands, "ledger", "submit", "{}", "--json");
  const { sequence, digest } = JSON.parse(receipt) as { sequence: number; digest: string };
  await succeed(cluster, commands, "backup", backup);
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  await restoreFirstNode(cluster, backup);
  await succeed(cluster, commands, "ledger", "continue", next, "--dir", cluster.keys);
  await cluster.stop("node1");
  // Discard the output so far. The node has logged the closed ledger as an error, and the final check allows no errors.
  cluster.node("node1").output = "";
  adoptKeys(next, cluster.keys);
  for (const id of cluster.ids) {
    cluster.startNode(id, id === "node1" ? {} : { "--join": cluster.url("node1") });
    await cluster.ready(id);
  }
  const votes = async () =>
    (await cluster.client("node1").cluster()).body.groups[0]?.voters?.length === cluster.ids.length;
  await until("every node votes", votes);
  const check = async () => {
    for (const id of cluster.runningIds) {
      expect(await retryingCaller(cluster.client(id))("GET", `/pbft/log/${sequence}`)).toMatchObject({ digest });
    }
  };
  return { check, spend: check };
}

type Flags = Readonly<Record<string, string>>;

class Trip {
  readonly handles: Handles[] = [];
  /** Set if the trip uses jobs and SQS. */
  private clients: { readonly library: Library; readonly sqs: Sqs } | undefined;
  /** The replica count that the trip has last set. */
  private replicas: string | undefined;

  constructor(
    private readonly cluster: ProcessCluster,
    private readonly endpoint: Endpoint,
    private readonly loads: Load[],
  ) {}

  get exchangesSnapshots(): boolean {
    return this.clients !== undefined;
  }

  async useEmbeddedQueues(): Promise<void> {
    const { cluster } = this;
    const library = await libraryOf(lastRelease);
    const keyPair = keyPairOf(await succeed(cluster, commandsOf(lastRelease), "token", "env", "--json"));
    const nodes = cluster.ids.map((id) => sqsAt(cluster.url(id), cluster.ca, keyPair));
    this.clients = { library, sqs: nodes[0]! };
    this.loads.push(jobLoad(cluster, library), await sqsLoad(nodes));
    this.loads.push(await pushLoad(cluster, library, this.endpoint));
    // Each version's clients produce for the other's.
    for (const [name, producer, consumer] of [
      ["released", library, currentLibrary],
      ["current", currentLibrary, library],
    ] as const) {
      const ends = { name: `from-${name}`, producer, consumer };
      this.loads.push(await topicLoad(cluster, ends), batchJobLoad(cluster, ends));
    }
  }

  /** Gives a validator a new key. */
  async rotate(id: string, commands: Commands): Promise<void> {
    await this.progress();
    await succeed(this.cluster, commands, "ledger", "rotate", id, "--dir", this.cluster.keys);
  }

  /** Sets the replica count of the embedded queues. */
  async setReplicas(count: string, commands: Commands): Promise<void> {
    if (this.clients === undefined) return;
    // A change is refused until every node has reconnected to the one that restarted last.
    await succeed(this.cluster, commands, "status", "--wait-for", String(this.cluster.ids.length));
    await succeed(this.cluster, commands, "cluster", "replicas", count, "--wait");
    this.replicas = count;
  }

  async issueHandles(name: string): Promise<void> {
    const { cluster, handles } = this;
    handles.push(await basicHandles(cluster.client("node1"), name));
    handles.push(await workerHandles(cluster.client("node1"), name, handles.length), await tokenHandles(cluster, name));
    handles.push(await boundHandles(cluster, await libraryOf(lastRelease), name));
    if (this.clients === undefined) return;
    const { library, sqs } = this.clients;
    handles.push(await jobHandles(cluster, library, name), await sqsHandles(sqs, name));
    handles.push(await flowHandles(cluster, library, name), await moveHandles(cluster, sqs, name));
    handles.push(await pushHandles(cluster, this.endpoint, name));
    handles.push(await failingPushHandles(cluster, this.endpoint, name));
    handles.push(await orderHandles(cluster, library, sqs, name));
    handles.push(await jobBoundHandles(cluster, library, name));
    handles.push(await topicAndJsonHandles(cluster, library, name, handles.length));
    handles.push(await missedPushHandles(cluster, this.endpoint, name));
  }

  /**
   * Moves the nodes to the other version, in this order. If the trip exchanges snapshots, each replica of the jobs loads one
   * that its former version wrote. The first also falls so far behind that a leader of that version must send it one.
   */
  async restartAll(
    ids: readonly string[],
    program: Program,
    flags: Readonly<Record<string, Flags>> = {},
  ): Promise<void> {
    const { cluster, clients } = this;
    const replicas = this.exchangesSnapshots ? (await jobShard(cluster, "node1")).voters! : [];
    const laggard = ids.find((id) => replicas.includes(id));
    for (const id of ids) {
      if (id === laggard) {
        await cluster.stop(id);
        const { commit_index } = await jobShard(
          cluster,
          replicas.find((other) => other !== id)!,
        );
        await outrunStoppedReplica(cluster, clients!.library);
        await this.restart(id, program, flags[id]);
        await expectInstalled(cluster, id, commit_index);
      } else if (replicas.includes(id)) {
        const { snapshot_index } = await jobShard(cluster, id);
        await this.restart(id, program, flags[id]);
        await expectLoaded(cluster, id, snapshot_index);
      } else await this.restart(id, program, flags[id]);
    }
  }

  async restart(id: string, program: Program, flags: Flags = {}): Promise<void> {
    await this.cluster.stop(id);
    this.cluster.program = program;
    this.cluster.startNode(id, flags);
    await this.cluster.ready(id);
    await this.progress();
    // After a timeout, these lines tell a slow trip from one that hung.
    console.log(`${process.uptime().toFixed(0)} s: the trip has restarted ${id}`);
  }

  /** Presents all handles, and verifies the ledger and the audit logs with the commands of the running version. */
  async check(commands: Commands): Promise<void> {
    const { cluster } = this;
    for (const handles of this.handles) await handles.check?.();
    if (this.replicas !== undefined) {
      expect(await succeed(cluster, commands, "cluster", "replicas")).toStartWith(`replicas: ${this.replicas},`);
    }
    const ledger = join(cluster.directory, "ledger.jsonl");
    const genesis = ["--genesis", cluster.genesis];
    writeFileSync(ledger, await succeed(cluster, commands, "ledger", "export"));
    await succeed(cluster, commands, "ledger", "verify", ledger, ...genesis);
    for (const { id, dataDirectory } of cluster.nodes) {
      const log = ["--id", id, "--data", dataDirectory];
      await succeed(cluster, commands, "audit", "verify", ...log, ...genesis, "--ledger", ledger);
    }
  }

  async finish(): Promise<void> {
    await this.progress();
    await Promise.all(this.loads.map((load) => load.finish()));
    await this.check(currentCommands);
    for (const handles of this.handles) await handles.spend();
  }

  private async progress(): Promise<void> {
    const waits = this.loads.map((load) => {
      const wanted = load.done() + 3;
      const what = () => `progress of ${load.name}\n${this.cluster.outputs()}`;
      return eventually(() => load.done() >= wanted, { deadlineMs: DEADLINE_MS, what });
    });
    await Promise.all(waits);
  }
}

function until(what: string, check: () => boolean | Promise<boolean>): Promise<unknown> {
  return eventually(check, { deadlineMs: DEADLINE_MS, intervalMs: 100, what });
}

function get(cluster: ProcessCluster, id: string, path: string): Promise<Response> {
  const headers = bearerHeaders(cluster.adminToken);
  return fetch(cluster.url(id) + path, { headers, tls: { ca: cluster.ca }, keepalive: false });
}

/** The distinct levels of the groups. A group's level is the highest that a running node reports. */
async function levels(cluster: ProcessCluster): Promise<number[]> {
  const pages = cluster.runningIds.map(async (id) => (await get(cluster, id, "/metrics")).text());
  const rows = (await Promise.all(pages)).join("").matchAll(/^mufakat_feature_level(\S*) (\d+)$/gm);
  const groups = Map.groupBy(rows, ([, group]) => group).values();
  return [...new Set(groups.map((replicas) => Math.max(...replicas.map(([, , level]) => Number(level)))))];
}

/** A backup makes a node take a snapshot of each of its groups. */
async function takeSnapshots(cluster: ProcessCluster, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    await until(`a backup through ${id}`, async () => {
      const backup = await get(cluster, id, "/cluster/backup");
      await backup.bytes();
      return backup.ok;
    });
    await until(`a snapshot on ${id}`, () => /"group":0,.*snapshot taken/.test(cluster.node(id).output));
  }
}
