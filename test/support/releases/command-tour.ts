/** A script of commands with their exit codes. It states what releases do, so add to it but change no line. */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cli } from "../cli/cli-context.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { ProcessCluster, type Program, SLOW_HEARTBEATS } from "../cluster/process-cluster.ts";
import { writeAgeKeys } from "./age-keys.ts";
import { currentLibrary, keyPairOf, sqsAt } from "./clients.ts";
import { adoptKeys } from "./recorded-data.ts";
import { executableOf, type Release } from "./releases.ts";
import { storeDeadLetters } from "./sample-dead-letters.ts";
import { storeJobs } from "./sample-jobs.ts";
import { storeJsonJobs } from "./sample-json-jobs.ts";
import { storeMoves } from "./sample-moves.ts";
import { Endpoint, PUSH_SECRET, PUSH_TO, storeFailingPush } from "./sample-push.ts";
import { storeSqs } from "./sample-sqs.ts";
import { storeTopic } from "./sample-topics.ts";
import { type CommandRun, runCommand } from "../cli/run-command.ts";

export type Commands = (words: readonly string[], variables: Readonly<Record<string, string>>) => Promise<CommandRun>;

export function commandsOf(release: Release): Commands {
  return (words, variables) => {
    const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    return runCommand(["env", ...assignments, executableOf(release), ...words]);
  };
}

/** Runs today's commands in this process, because starting a process for each would take most of a tour's time. */
export const currentCommands: Commands = (words, variables) =>
  cli(words, { environment: { PATH: process.env["PATH"], ...variables } });

/** The variables that direct commands to node1. */
export function variablesOf(
  cluster: ProcessCluster,
  token: string | undefined = cluster.adminToken,
): Record<string, string> {
  const access = token !== undefined && { MUFAKAT_CA: cluster.caFile, MUFAKAT_TOKEN: token };
  return { MUFAKAT_URL: cluster.url("node1"), ...access };
}

/** The fields that later commands of the script use. */
interface Printed {
  readonly id: string;
  readonly ack_token: string;
  readonly token: string;
}

/** Matches a JSON object that is printed on one line, or indented over several. */
const JSON_OBJECT = /^\{(.*\}|[^]*?^\})$/m;

class Shell {
  /** The first JSON object that each command printed, by its place in the script. */
  readonly printed: Record<string, unknown> = {};

  constructor(
    private readonly commands: Commands,
    readonly cluster: ProcessCluster,
  ) {}

  file(name: string): string {
    return join(this.cluster.directory, name);
  }

  /** Runs `line` with `--json`. Its standard output stays in the file `output`. */
  async exits(code: number, line: string, token?: string): Promise<Printed> {
    const isJson = !/^(lock run|ledger export) /.test(`${line} `);
    const words = [...line.split(" "), ...(isJson ? ["--json"] : [])];
    let run = await this.commands(words, variablesOf(this.cluster, token));
    // A busy machine can cause an election. The refused command had no effect.
    if (run.code !== code && `${run.stdout}${run.stderr}`.includes('"no_leader"')) {
      await this.cluster.leader();
      run = await this.commands(words, variablesOf(this.cluster, token));
    }
    expect(run.code, `${line}\n${run.stdout}${run.stderr}`).toBe(code);
    writeFileSync(this.file("output"), run.stdout);
    const printed = JSON.parse(JSON_OBJECT.exec(run.stdout + run.stderr)?.[0] ?? "{}") as Printed;
    this.printed[`${Object.keys(this.printed).length} ${/^\w+( [a-z]+)?/.exec(line)?.[0]}`] = printed;
    return printed;
  }

  /** @returns the standard output of a command that must succeed */
  async prints(line: string): Promise<string> {
    await this.exits(0, line);
    return readFileSync(this.file("output"), "utf8");
  }

  async succeed(...lines: readonly string[]): Promise<void> {
    for (const line of lines) await this.exits(0, line);
  }
}

/** Lets the nodes push to the tests' endpoints. */
export const PUSH_FLAGS = ["--push-to", PUSH_TO];

/**
 * Runs the commands of the last release on a new cluster with TLS and tokens.
 *
 * @returns what the commands printed while all nodes were up
 */
export async function commandTour(commands: Commands, nodes: Program): Promise<object> {
  await using cluster = await ProcessCluster.start({
    size: 4,
    program: nodes,
    ledger: true,
    secure: true,
    flags: [...SLOW_HEARTBEATS, ...PUSH_FLAGS],
  });
  for (const id of cluster.ids) await cluster.ready(id);
  await cluster.featureLevelRaised();
  const shell = new Shell(commands, cluster);
  await useLocks(shell);
  await useQueues(shell);
  // Wait until the audit log's anchor is the ledger's first entry. Otherwise that entry would differ from run to run.
  const isAnchored = async () => (await cluster.client("node1").call("GET", "/pbft/log/1")).status === 200;
  await eventually(isAnchored, { deadlineMs: 60_000, intervalMs: 100, what: "an anchor" });
  await useCacheAndLedger(shell);
  await useTokens(shell);
  await useJobsAndSqs(shell);
  await useNearCache(shell);
  await changeValidators(shell);
  await usePushAndRedrives(shell);
  await useBounds(shell);
  await watchFailingPush(shell);
  await boundAndPurgeJobs(shell);
  await changeReplicas(shell);
  await useTopics(shell);
  await repairJobs(shell);
  await scheduleJobs(shell);
  await searchMessages(shell);
  await useConveniences(shell);
  await operate(shell);
  await keepBackups(shell);
  await operateInContainers(shell);
  await encryptBackups(shell);
  const printed = { ...shell.printed };
  await loseNodes(shell);
  await continueLedger(shell);
  return printed;
}

async function useLocks(shell: Shell): Promise<void> {
  const node = shell.cluster.client("node1");
  const isHeld = async () => (await node.acquire("held", { owner: "a", ttl: 600 })).status === 200;
  await eventually(isHeld, { what: "the lock" });
  const { session } = (await node.openSession(600)).body;
  await shell.succeed("lock ls", "session ls", "lock run free -- true");
  await shell.exits(1, "lock run free -- false");
  await shell.exits(74, "lock run held --wait 0 -- true");
  await shell.exits(1, "lock release held --owner b");
  await shell.exits(0, "lock release held --owner a");
  await shell.exits(64, "lock ls --no-such-flag");
  await node.acquirePermits("gpu", { owner: "a", limit: 2, ttl: 600 });
  await shell.succeed("semaphore show gpu", "semaphore release gpu --owner a", `session close ${session}`);
}

async function useQueues(shell: Shell): Promise<void> {
  await shell.succeed("queue settings q --max-deliveries 1", "queue settings q", "queue publish q 1");
  const { id, ack_token: token } = await shell.exits(0, "queue receive q --wait 10");
  await shell.exits(0, `queue extend ${token}`);
  await shell.exits(0, `queue nack ${token} --reason busy`);
  await shell.exits(1, `queue ack ${token}`);
  await shell.exits(1, "queue receive q");
  await shell.succeed("queue peek q --state dead", "queue redrive q", "queue stats q", "queue ls", "ring show q");
  await shell.succeed(`queue show q ${id}`, `queue drop q ${id}`, "queue publish q 2");
  await shell.succeed("queue receive q --ack --wait 10", "queue pause q", "queue resume q", "queue purge q");
  await shell.succeed("queue schedule set q s 1 --cron @yearly", "queue schedule ls q", "queue schedule rm q s");
  await shell.exits(65, "queue publish q {");
}

async function useCacheAndLedger(shell: Shell): Promise<void> {
  await shell.succeed("cache set k 1", "cache get k", "cache stats", "cache del k");
  await shell.exits(1, "cache get k");
  const verify = `ledger verify ${shell.file("output")} --genesis ${shell.cluster.genesis}`;
  await shell.succeed('ledger submit {"a":1}', verify, "ledger get 1", verify, "ledger export", verify);
  await shell.succeed("ledger tail --from 1", "ledger evidence", "ledger status");
  await shell.exits(65, verify);
  await shell.exits(1, "ledger get 999999");
}

async function useTokens(shell: Shell): Promise<void> {
  const { cluster } = shell;
  const { id, token } = await shell.exits(0, "token create --role reader --allow locks:a* --expires 1d --rate 100");
  await shell.exits(0, "status", token);
  await shell.exits(1, "queue publish q 1", token);
  await shell.exits(69, "lock run a -- true", token);
  await shell.succeed("token ls", `token revoke ${id}`);
  await shell.exits(1, "lock ls", token);
  await shell.exits(1, `token revoke ${id}`);
  const data = `--data ${cluster.node("node1").dataDirectory}`;
  await shell.succeed(`audit tail ${data} --lines 1000`, `audit verify ${data} --genesis ${cluster.genesis}`);
  await shell.succeed(`certs show ${cluster.caFile}`, `certs renew node4 --dir ${cluster.keys}`);
}

async function useJobsAndSqs(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  await storeJobs(currentLibrary.bullmq(client), "mail");
  expect(await shell.prints("jobs ls")).toContain("mail-parents");
  expect(await shell.prints("jobs failures bull:mail")).toContain("out of paper");
  await shell.succeed(`token sqs-key ${cluster.directory}`, "token env --session");
  await storeSqs(sqsAt(cluster.url("node2"), cluster.ca, keyPairOf(await shell.prints("token env"))), "sqs");
  expect(await shell.prints("queue peek sqs-dead")).toContain("poison");
  await shell.succeed(
    "queue stats sqs.fifo",
    "queue settings sqs",
    "queue workers sqs",
    "queue ls",
    "queue delete sqs",
  );
}

async function useNearCache(shell: Shell): Promise<void> {
  const { cluster } = shell;
  const { token } = await shell.exits(0, "token create --role reader --allow cache:near --allow near-cache:*");
  const options = { ca: cluster.ca, token, nearCache: { maxBytes: 1 << 20 } };
  await using reader = currentLibrary.connect(cluster.url("node1"), options);
  await shell.succeed("cache set near 1");
  const hits = async () => (await reader.cache("near").get()) === 1 && reader.nearCacheStats()!.hits > 0;
  await eventually(hits, { what: "a hit of the near cache" });
  await shell.succeed("cache stats", "cache set near 2");
  expect(await reader.cache("near").get()).toBe(2);
}

async function usePushAndRedrives(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await using endpoint = new Endpoint();
  writeFileSync(shell.file("secret"), PUSH_SECRET);
  const secret = `--secret-file ${shell.file("secret")}`;
  await shell.succeed(`queue push set hooks ${endpoint.url} ${secret} --concurrency 2`, "queue publish hooks 1");
  await eventually(() => endpoint.acked.has("hooks"), { what: "a push" });
  await shell.succeed(
    "queue push show hooks",
    "queue push stop hooks",
    "token create --role writer --allow rate-limits:api",
  );
  await shell.exits(1, `queue push set hooks ${endpoint.url.replace("http", "https")} ${secret}`);

  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  await storeMoves(
    client,
    sqsAt(cluster.url("node2"), cluster.ca, keyPairOf(await shell.prints("token env"))),
    "moves",
  );
  await shell.succeed("queue settings moves", "queue redrive moves-dead", "queue stats moves");
}

async function useBounds(shell: Shell): Promise<void> {
  await shell.succeed("queue settings bounded --max-messages 1 --max-bytes 1000", "queue publish bounded 1");
  expect(await shell.exits(69, "queue publish bounded 2")).toMatchObject({ error: { code: "limit" } });
  await shell.succeed("queue stats bounded", "queue ls", "queue defaults --max-messages 5000 --max-bytes 9000000");
  expect(await shell.exits(0, "queue defaults")).toMatchObject({ max_messages: 5_000, max_bytes: 9_000_000 });
  await shell.succeed("queue settings bounded --max-messages 0", "queue publish bounded 2");
}

async function watchFailingPush(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await using endpoint = new Endpoint();
  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  await storeFailingPush(client, endpoint, "rejected");
  for (const line of ["queue push show rejected", "queue stats rejected", "queue ls"]) {
    expect(await shell.prints(line)).toContain('"failing"');
  }
}

async function boundAndPurgeJobs(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  const queue = new (currentLibrary.bullmq(client).Queue)("full", { connection: {} });
  await queue.add("large", "x".repeat(200_000));
  await queue.close();
  await shell.succeed("jobs bound --max-bytes 100000");
  expect(await shell.exits(0, "jobs bound")).toMatchObject({ max_bytes: 100_000 });
  await shell.succeed("status");
  expect(await shell.exits(0, "jobs purge full --state waiting")).toMatchObject({ queue: "bull:full", purged: 1 });
  await shell.succeed("jobs purge full --state failed", "jobs purge full --events", "jobs bound --max-bytes 0");
}

/** Ends with three replicas again, which the later commands expect. */
async function changeReplicas(shell: Shell): Promise<void> {
  await shardsSettle(shell.cluster);
  expect(await shell.exits(0, "cluster replicas")).toMatchObject({ queue_replicas: 3 });
  expect(await shell.exits(0, "cluster replicas all --wait")).toMatchObject({ queue_replicas: "all" });
  await shell.succeed("status", "cluster replicas 3 --wait");
  await shell.exits(64, "cluster replicas 4");
}

async function useTopics(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await shell.succeed("topic configure news --retention 1h --max-bytes 1000000", "topic configure news");
  await shell.succeed("topic subscribe news sport-desk --keys sport,match.*", "topic publish news 1 --key sport");
  expect(await shell.exits(0, "topic listen news --after start --keys sport --count 1")).toMatchObject({ data: 1 });
  expect(await shell.exits(0, "queue receive sport-desk --ack --wait 10")).toMatchObject({ data: 1 });
  await shell.succeed("topic unsubscribe news sport-desk");
  await shell.exits(1, "topic unsubscribe news other");
  await shell.exits(65, "topic publish news {");
  const { token } = await shell.exits(0, "token create --role writer --allow topics:news");
  await shell.exits(0, "topic publish news 2", token);
  await shell.exits(1, "topic publish other 2", token);

  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  await storeTopic(client, "orders");
  expect(await shell.prints("topic stats orders")).toContain("orders-full");
  expect(await shell.prints("topic ls --prefix ord")).toContain("orders");
  await shell.succeed("topic unsubscribe orders orders-full --drop-backlog");
}

async function repairJobs(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  await storeJsonJobs(client, "pdf");
  await shell.succeed('jobs add pdf {"order":5} --id later --name render --delay 1h --attempts 3 --backoff 5s');
  await shell.exits(65, "jobs add pdf {");
  expect(await shell.exits(0, "jobs show pdf later")).toMatchObject({ state: "delayed", attempts: 3 });
  await shell.exits(1, "jobs show pdf unknown");
  expect(await shell.prints("jobs wait pdf completed")).toContain("1.pdf");
  await shell.exits(1, "jobs wait pdf failed");
  await shell.succeed("jobs logs pdf failed --append refilled");
  expect(await shell.prints("jobs logs pdf failed")).toContain("refilled");
  expect(await shell.prints("jobs errors pdf")).toContain("out of paper");
  await shell.succeed('jobs edit pdf failed {"order":6}');
  expect(await shell.exits(0, "jobs search pdf --field order=6")).toMatchObject({ jobs: [{ id: "failed" }] });
  await shell.succeed("jobs retry pdf --error paper --dry-run", "jobs retry pdf --error paper --reset-attempts");
  expect(await shell.exits(0, "jobs show pdf failed")).toMatchObject({ state: "waiting", attempts_made: 0 });
  await shell.exits(1, "jobs retry pdf waiting");
  await shell.exits(64, "jobs retry pdf");
  await shell.succeed("jobs promote pdf later", "jobs cancel pdf active --reason obsolete");
  await shell.succeed("jobs pause pdf", "jobs resume pdf", "jobs rm pdf later", "jobs rm pdf --state completed --all");
  for (const id of ["later", "completed"]) await shell.exits(1, `jobs show pdf ${id}`);
  await shell.exits(1, "queue pause bull:pdf");
}

async function scheduleJobs(shell: Shell): Promise<void> {
  await shell.succeed(
    "jobs schedulers set reports yearly 1 --cron @yearly --zone Asia/Jakarta",
    "jobs schedulers set reports hourly 2 --every 1h --limit 3",
    "jobs schedulers rm reports hourly",
  );
  expect(await shell.prints("jobs schedulers ls reports")).toContain("Asia/Jakarta");
}

async function searchMessages(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await using client = currentLibrary.connect(cluster.url("node1"), cluster.credentials);
  await storeDeadLetters(client, "letters");
  expect(await shell.exits(0, "queue search letters --state dead --text first --since 1h")).toMatchObject({
    data: "first",
  });
  expect(await shell.prints("queue errors letters")).toContain("cannot handle last");
  await shell.succeed("queue redrive letters --error first --dry-run", "queue redrive letters --error first");
  await shell.succeed("queue drop letters --error last");
  expect(await shell.exits(0, "queue stats letters")).toMatchObject({ ready: 2, dead: 0 });
}

/** `list`, durations with units, completion, and the option `freeMisses` of a push. */
async function useConveniences(shell: Shell): Promise<void> {
  await shell.succeed("queue list", "queue publish later 1 --delay 5m", "completion bash");
  await using endpoint = new Endpoint();
  await shell.succeed(`queue push set patient ${endpoint.url} --secret-file ${shell.file("secret")} --free-misses 3`);
  expect(await shell.exits(0, "queue push show patient")).toMatchObject({ push: { free_misses: 3 } });
}

/** Encrypts one backup as it is downloaded, and another as the nightly job does for its off-site copy. */
async function encryptBackups(shell: Shell): Promise<void> {
  const { cluster } = shell;
  const { identity, recipients } = await writeAgeKeys(cluster.directory);
  const encrypted = shell.file("backup.age");
  await shell.succeed(`backup ${encrypted} --recipients ${recipients}`);
  await shell.exits(65, `restore ${encrypted} --check`);
  // Only the nodes' own version is sure to read the state inside.
  const check = [...cluster.program, "restore", encrypted, "--check", "--identity", identity];
  expect(await runCommand(check)).toMatchObject({ code: 0 });

  const clear = shell.file("unencrypted");
  const kept = shell.file("kept");
  mkdirSync(kept);
  await shell.succeed(
    `backup ${clear} --unconfirmed`,
    `backups stage ${clear} ${kept} --recipients ${recipients}`,
    `backup ${clear} --confirm --keep 1 --in ${kept}`,
  );
  expect(await shell.exits(0, `backups list ${kept}`)).toMatchObject({ backups: [{ encrypted: true }] });
}

/** The commands that the Helm chart and its pages use. */
async function operateInContainers(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await cluster.client("node1").acquirePermits("listed", { owner: "a", limit: 2, ttl: 600 });
  expect(await shell.prints("semaphore ls")).toContain("listed");
  expect(await shell.prints(`backups list ${cluster.directory}`)).toContain('"name": "backup"');
  await shell.exits(78, `backups cat ${shell.file("none")}`);
  const keys = shell.file("kubernetes");
  await shell.succeed(
    "status --wait-for 4",
    `init ${keys} --kubernetes default/mufakat`,
    `certs secret mufakat --dir ${keys}`,
  );
}

async function changeValidators(shell: Shell): Promise<void> {
  const { keys, genesis } = shell.cluster;
  const verify = `ledger verify ${shell.file("output")} --genesis ${genesis}`;
  await shell.succeed(`ledger rotate node3 --dir ${keys}`, `ledger remove node4 --dir ${keys}`);
  await shell.succeed(`ledger add node4 --dir ${keys}`, 'ledger submit {"a":2}', verify, "ledger export", verify);
  await shell.exits(1, `ledger continue ${shell.file("next")} --dir ${keys}`);
}

async function keepBackups(shell: Shell): Promise<void> {
  const { token } = await shell.exits(0, "token create --role backup");
  const nightly = shell.file("nightly");
  await shell.exits(0, `backup ${nightly} --unconfirmed`, token);
  await shell.exits(0, `backup ${nightly} --confirm --keep 1`, token);
}

/** Restores the tour's backup on node1, and makes that node the only validator of a successor. */
async function continueLedger(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await restoreFirstNode(cluster, shell.file("backup"));
  await shell.exits(69, 'ledger submit {"a":3}');
  const validators = `node1=127.0.0.1:${cluster.node("node1").peerPort}`;
  await shell.succeed(`ledger continue ${shell.file("next")} --dir ${cluster.keys} --nodes ${validators}`);
  await cluster.stop("node1");
  adoptKeys(shell.file("next"), cluster.keys);
  cluster.startNode("node1");
  await cluster.ready("node1");
  const verify = `ledger verify ${shell.file("output")} --genesis ${cluster.genesis}`;
  await shell.succeed('ledger submit {"a":3}', verify, "ledger export", verify, "ledger status", "status");
  expect(await shell.prints("jobs failures bull:mail")).toContain("out of paper");
}

/**
 * Replaces a stopped cluster by a restored node1. It uses the nodes' own program, because `restore` must have the same
 * version as the node.
 */
export async function restoreFirstNode(cluster: ProcessCluster, backup: string): Promise<void> {
  for (const { dataDirectory } of cluster.nodes) rmSync(dataDirectory, { recursive: true });
  const flags = ["--data", cluster.node("node1").dataDirectory, "--keep-access-tokens"];
  expect(await runCommand([...cluster.program, "restore", backup, ...flags])).toMatchObject({ code: 0 });
  cluster.startNode("node1");
  await cluster.ready("node1");
}

async function operate(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await shardsSettle(cluster);
  await shell.succeed("healthcheck", "status", `backup ${shell.file("backup")}`, "cluster transfer node2");
  await shell.exits(78, `backup ${shell.file("backup")}`);
  await shell.exits(65, `restore ${cluster.genesis} --data ${shell.file("restored")}`);
  await shell.exits(1, "cluster transfer node9");
}

/** Replies have further fields while a node is down or being replaced. */
async function loseNodes(shell: Shell): Promise<void> {
  const { cluster } = shell;
  await cluster.stop("node4");
  await shell.succeed("status", "cluster replace node4", "status", "ledger status", "ring show");
  await shell.succeed("cluster remove node4", `cluster add node5 127.0.0.1:${freePorts(1)[0]}`);
  await Promise.all(cluster.runningIds.map((id) => cluster.kill(id)));
  await shell.exits(69, "status");
  await shell.exits(69, `backup ${shell.file("none")}`);
  await shell.exits(1, "healthcheck");
}

/** Waits until every shard has a leader and exactly its three replicas. */
export async function shardsSettle(cluster: ProcessCluster): Promise<void> {
  const haveSettled = async () => {
    const shards = (await cluster.client("node1").cluster()).body.groups.slice(1);
    return shards.every(
      ({ leader, voters, learners }) => leader !== null && voters?.length === 3 && learners?.length === 0,
    );
  };
  await eventually(haveSettled, { deadlineMs: 60_000, intervalMs: 100, what: "the shards have settled" });
}
