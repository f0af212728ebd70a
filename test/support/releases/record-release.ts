/**
 * `bun test/support/releases/record-release.ts` records the last release of `releases.ts` in test/recorded: a data directory
 * with its keys, receipts and backups, and logs of both state machines with their state hashes.
 *
 * The release's own code, from the git history, writes all of it.
 */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { DirectoryIdentity } from "../../../src/node/io/disk/directory-identity.ts";
import type * as RevertedMark from "../../../src/node/io/disk/reverted-mark.ts";
import type * as PemFile from "../../../src/node/server/plumbing/tls/pem-file.ts";
import type * as Signing from "../../../src/node/server/plumbing/tls/signing.ts";
import { eventually } from "../eventually.ts";
import { LEVEL_0_7 } from "../levels.ts";
import { writeAgeKeys } from "./age-keys.ts";
import { keyPairOf, libraryOf, sqsAt } from "./clients.ts";
import { recordLogs } from "./record-logs.ts";
import { adoptKeys, pack, type RecordedNode, type Samples, type Settings, withNode } from "./recorded-data.ts";
import { logsArchive } from "./recorded-logs.ts";
import { importFrom, isAtLeast, releases, sourceOf } from "./releases.ts";
import { storeBasics, storeWorkAndTokens } from "./sample-basics.ts";
import { DEFAULT_BOUNDS, storeBounds } from "./sample-bounds.ts";
import { storeDeadLetters } from "./sample-dead-letters.ts";
import { storeFlows } from "./sample-flows.ts";
import { isExpiryPending, storeJobBound } from "./sample-job-bound.ts";
import { storeJobs } from "./sample-jobs.ts";
import { storeJsonJobs } from "./sample-json-jobs.ts";
import { storeMoves } from "./sample-moves.ts";
import { storeOldRules } from "./sample-old-rules.ts";
import { storeOrder } from "./sample-order.ts";
import { Endpoint, storeFailingPush, storeMissedPush, storePush } from "./sample-push.ts";
import { storeReplies } from "./sample-replies.ts";
import { storeSqs } from "./sample-sqs.ts";
import { fillStore } from "./sample-stores.ts";
import { storeTopic } from "./sample-topics.ts";
import { runCommand } from "../cli/run-command.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const release = releases.at(-1)!;
const preload = join(sourceOf(release), "test/support/preloads/small-snapshots.ts");
const main = join(sourceOf(release), "src/main.ts");
const program = [process.execPath, "--preload", preload, main];

/** The stages differ in each value, so that neither a snapshot nor the log can hide what the other has lost. */
const SETTINGS = {
  early: { replicas: "all", jobBound: { name: "full-early", maxBytes: 1_000_000 } },
  late: { replicas: 5, jobBound: { name: "full-late", maxBytes: 1_100_000 } },
} as const satisfies Record<string, Settings>;

async function run(...command: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(command);
  if (code !== 0) throw new Error(`${command.join(" ")}\n${stdout}${stderr}`);
  return stdout;
}

/** Runs a command of the release against the node. */
function mufakat({ variables }: RecordedNode, ...words: readonly string[]): Promise<string> {
  return run("env", ...Object.entries(variables).map(([name, value]) => `${name}=${value}`), ...program, ...words);
}

/** Replaces the certificates of `init`, which last at most ten years, so that the recording does not expire. */
async function certifyForCenturies(path: string): Promise<void> {
  const { certificatesPem, keyPem } = await importFrom<typeof PemFile>(
    release,
    "src/node/server/plumbing/tls/pem-file.ts",
  );
  const { certifyNode, createAuthority } = await importFrom<typeof Signing>(
    release,
    "src/node/server/plumbing/tls/signing.ts",
  );
  const validity = { notBefore: new Date("2020-01-01"), notAfter: new Date("2220-01-01") };
  const authority = await createAuthority("recorded", validity);
  const { key, certificate } = await certifyNode(authority, "node1", ["localhost", "127.0.0.1"], validity);
  writeFileSync(join(path, "ca.key"), keyPem(authority.key));
  writeFileSync(join(path, "ca.pem"), certificatesPem([authority.certificate]));
  writeFileSync(join(path, "node1.tls.pem"), keyPem(key) + certificatesPem([certificate, authority.certificate]));
}

/**
 * Gives the ledger a predecessor, in which the validator's key has changed. `earlier/` keeps that ledger's genesis, its
 * export and a receipt of each validator set.
 */
async function continueLedger(path: string): Promise<void> {
  const backup = join(path, "backup");
  const earlier = (name: string) => join(path, "earlier", name);
  await withNode(program, path, "node1", async (node) => {
    await Bun.write(earlier("first-set.json"), await mufakat(node, "ledger", "submit", '{"set":1}', "--json"));
    await mufakat(node, "ledger", "rotate", "node1", "--dir", path);
    await Bun.write(earlier("second-set.json"), await mufakat(node, "ledger", "submit", '{"set":2}', "--json"));
    await mufakat(node, "backup", backup);
  });
  rmSync(join(path, "node1"), { recursive: true });
  await run(...program, "restore", backup, "--data", join(path, "node1"), "--keep-access-tokens");
  for (const file of [backup, `${backup}.tokens`]) rmSync(file);
  await withNode(program, path, "node1", async (node) => {
    await Bun.write(earlier("ledger.jsonl"), await mufakat(node, "ledger", "export"));
    await mufakat(node, "ledger", "continue", join(path, "next"), "--dir", path);
  });
  await Bun.write(earlier("genesis.json"), Bun.file(join(path, "genesis.json")));
  adoptKeys(join(path, "next"), path);
}

/** Creates every kind of state, so that the recording covers them all. */
async function fillEarly(node: RecordedNode, path: string, endpoint: Endpoint): Promise<void> {
  const { client } = node;
  await storeBasics(client, path);
  await storeWorkAndTokens(client, path, "early");
  await mufakat(node, "cluster", "replicas", SETTINGS.early.replicas);
  // Encrypted data does not compress, so this backup comes before the large samples.
  const { recipients } = await writeAgeKeys(path);
  await mufakat(node, "backup", join(path, "backup.age"), "--recipients", recipients);
  await fillSamples(node, path, endpoint, "early");
  // A backup makes the node take snapshots.
  await endStage(node, path, "early", () => mufakat(node, "backup", join(path, "backup")));
}

/** Adds state that is only in the log. The node needs its ordinary limits, under which it takes no further snapshot. */
async function fillLate(node: RecordedNode, path: string, endpoint: Endpoint): Promise<void> {
  const { client } = node;
  await mufakat(node, "cluster", "replicas", String(SETTINGS.late.replicas));
  await fillSamples(node, path, endpoint, "late");
  await storeWorkAndTokens(client, path, "late");
  const { sequence } = (await Bun.file(join(path, "late-receipt.json")).json()) as { sequence: number };
  const isAnchored = async () => (await client.call("GET", `/pbft/log/${sequence + 1}`)).status === 200;
  await eventually(isAnchored, { what: "an anchor of the audit log" });
  await endStage(node, path, "late");
}

/**
 * Fills a job queue, runs `save`, and writes `name`-settings.json. This comes last, because the queue's maintenance task
 * `expiry` is due within seconds and must still be pending in the recording.
 */
async function endStage(
  { client, ca, variables }: RecordedNode,
  path: string,
  name: "early" | "late",
  save?: () => Promise<unknown>,
): Promise<void> {
  const library = await libraryOf(release);
  await using admin = library.connect(client.url, { ca, token: variables["MUFAKAT_TOKEN"] });
  const { jobBound } = SETTINGS[name];
  await storeJobBound(library, admin, jobBound);
  await save?.();
  if (!(await isExpiryPending(library, admin, jobBound))) {
    throw new Error(`The job of ${jobBound.name} has expired before it was recorded. Record on a less busy machine.`);
  }
  writeFileSync(join(path, `${name}-settings.json`), JSON.stringify(SETTINGS[name]));
}

/**
 * Stores jobs, SQS queues, pushes, bounds, a topic and a store, lends a value to a near cache and rotates the validator's key.
 * Writes what the test needs to `name`-samples.json.
 */
async function fillSamples(
  node: RecordedNode,
  path: string,
  endpoint: Endpoint,
  name: "early" | "late",
): Promise<void> {
  const { client, ca, variables } = node;
  const library = await libraryOf(release);
  const { connect, bullmq } = library;
  await using admin = connect(client.url, { ca, token: variables["MUFAKAT_TOKEN"] });
  const jobs = await storeJobs(bullmq(admin), name);
  const keyPair = keyPairOf(await mufakat(node, "token", "env", "--json"));
  // This takes a minute, so it precedes the samples that the cluster forgets with time.
  const oldRules = release.level === LEVEL_0_7 ? `old-${name}` : undefined;
  if (oldRules !== undefined) await storeOldRules(library, admin, sqsAt(client.url, ca, keyPair), oldRules);
  const sqs = await storeSqs(sqsAt(client.url, ca, keyPair), `sqs-${name}`);
  const moves = await storeMoves(admin, sqsAt(client.url, ca, keyPair), `moves-${name}`);
  const flows = await storeFlows(library, admin, `flows-${name}`);
  const push = await storePush(admin, endpoint, `push-${name}`);
  const failingPush = await storeFailingPush(admin, endpoint, `failing-${name}`);
  const order = await storeOrder(bullmq(admin), sqsAt(client.url, ca, keyPair), `order-${name}`);
  // Each stage sets one default, so that replaying the log cannot hide a default that the snapshot has lost.
  const { max_messages, max_bytes } = DEFAULT_BOUNDS;
  const bounds = await storeBounds(admin, `bounds-${name}`, name === "early" ? { max_messages } : { max_bytes });
  const { token: rateToken } = await admin.call("tokens.create", { role: "writer", allow: ["rate-limits:api"] });
  const topic = await storeTopic(admin, `topic-${name}`);
  const { token: topicToken } = await admin.call("tokens.create", { role: "reader", allow: [`topics:${topic.name}`] });

  const { token: nearToken } = await admin.call("tokens.create", {
    role: "reader",
    allow: ["cache:*", "near-cache:*"],
  });
  await using near = connect(client.url, { ca, token: nearToken, nearCache: { maxBytes: 1 << 20 } });
  await admin.cache(name).set(1);
  const hits = async () => (await near.cache(name).get()) === 1 && near.nearCacheStats()!.hits > 0;
  await eventually(hits, { what: "a hit of the near cache" });

  await mufakat(node, "ledger", "rotate", "node1", "--dir", path);
  const receipt = await mufakat(node, "ledger", "submit", JSON.stringify({ name }), "--json");
  writeFileSync(join(path, `${name}-receipt.json`), receipt);
  const ledger = await mufakat(node, "ledger", "export");
  const samples: Samples = {
    jobs,
    sqs,
    keyPair,
    nearToken,
    ledger,
    push,
    moves,
    flows,
    rateToken,
    bounds,
    failingPush,
    order,
    topic,
    topicToken,
    jsonJobs: await storeJsonJobs(admin, `json-${name}`),
    deadLetters: await storeDeadLetters(admin, `dead-${name}`),
    missedPush: await storeMissedPush(admin, endpoint, `missed-${name}`),
    replies: await storeReplies(admin, `replies-${name}`, 100 + name.length),
    oldRules,
    store: isAtLeast(release, "0.8.0") ? await fillStore(admin, `store-${name}`) : undefined,
  };
  writeFileSync(join(path, `${name}-samples.json`), JSON.stringify(samples));
}

/** Writes the mark of a reverted disk to `marks/`. In the data directory, it would keep the node from starting. */
async function markReverted(path: string): Promise<void> {
  const marks = await importFrom<typeof RevertedMark>(release, "src/node/io/disk/reverted-mark.ts");
  const identity = (await Bun.file(join(path, "node1/identity.json")).json()) as DirectoryIdentity;
  mkdirSync(join(path, "marks"));
  marks.markReverted({ path: join(path, "marks"), identity });
}

async function recordData(): Promise<void> {
  using data = temporaryDirectory();
  await run(...program, "init", data.path, "--nodes", "node1=127.0.0.1:9001");
  await certifyForCenturies(data.path);
  await continueLedger(data.path);
  await using endpoint = new Endpoint();
  await withNode(program, data.path, "node1", (node) => fillEarly(node, data.path, endpoint));
  await withNode([process.execPath, main], data.path, "node1", (node) => fillLate(node, data.path, endpoint));
  await markReverted(data.path);
  pack(release.commit, "data", data.path);
}

await recordData();
writeFileSync(logsArchive(release.commit), Bun.gzipSync(JSON.stringify(await recordLogs()), { level: 9 }));
