/** Opens the files that `record-release.ts` wrote with a release. */
import { existsSync, readdirSync, readFileSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import type { ReplicaCount } from "../../../src/core/kernel/replica-count.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { NodeClient } from "../cluster/node-client.ts";
import { cleanEnvironment, type Program } from "../cluster/process-cluster.ts";
import { projectRoot } from "../source-files.ts";
import type { KeyPair } from "../sqs/signer.ts";
import type { QueueStore } from "./recorded-cluster.ts";
import type { SampleBounds } from "./sample-bounds.ts";
import type { SampleDeadLetters } from "./sample-dead-letters.ts";
import type { SampleFlows } from "./sample-flows.ts";
import type { SampleJobBound } from "./sample-job-bound.ts";
import type { SampleJobs } from "./sample-jobs.ts";
import type { SampleJsonJobs } from "./sample-json-jobs.ts";
import type { SampleMoves } from "./sample-moves.ts";
import type { SampleOrder } from "./sample-order.ts";
import { PUSH_TO, type SamplePush } from "./sample-push.ts";
import type { SampleReplies } from "./sample-replies.ts";
import type { SampleSqs } from "./sample-sqs.ts";
import type { SampleStore } from "./sample-stores.ts";
import type { SampleTopic } from "./sample-topics.ts";

/**
 * `data` has the directory `node1` of a single node with its keys, `receipt.json` and `backup`. The others have the
 * three nodes of a cluster with that store of queues.
 */
type Recording = "data" | QueueStore;

function archiveOf(commit: string, recording: Recording): string {
  return join(projectRoot, "test/recorded", `${commit}-${recording}.tar.gz`);
}

function tar(...inputs: readonly string[]): void {
  const { exitCode, stderr } = Bun.spawnSync(["tar", ...inputs]);
  if (exitCode !== 0) throw new Error(stderr.toString());
}

export function pack(commit: string, recording: Recording, path: string): void {
  const flags = ["--owner=0", "--group=0", "--use-compress-program=gzip -9"];
  tar(...flags, "-cf", archiveOf(commit, recording), "-C", path, ...readdirSync(path));
}

export function unpack(commit: string, path: string, recording: Recording = "data"): void {
  tar("--no-same-owner", "-xzf", archiveOf(commit, recording), "-C", path);
}

/** The content of `early-samples.json` and `late-samples.json`, which recordings have from 0.3.0 on. */
export interface Samples {
  readonly jobs: SampleJobs;
  readonly sqs: SampleSqs;
  /** The SQS credentials that the release derived from `sqs.key` and the first admin token. */
  readonly keyPair: KeyPair;
  /** A reader's token with the grant `near-cache:*`. */
  readonly nearToken: string;
  /** The ledger's export, up to an entry that a new validator set has signed. */
  readonly ledger: string;
  /** Recordings have this field and the following ones from 0.4.0 on. */
  readonly push: SamplePush;
  readonly moves: SampleMoves;
  readonly flows: SampleFlows;
  /** A writer's token with the grant `rate-limits:api`. The counts of a rate limit are never stored. */
  readonly rateToken: string;
  /** Recordings have this field and the following ones from 0.5.0 on. */
  readonly bounds: SampleBounds;
  readonly failingPush: SamplePush;
  readonly order: SampleOrder;
  /** Recordings have this field and the following ones from 0.7.0 on. */
  readonly topic: SampleTopic;
  /** A reader's token with a grant for that topic. */
  readonly topicToken: string;
  readonly jsonJobs: SampleJsonJobs;
  readonly replies: SampleReplies;
  readonly deadLetters: SampleDeadLetters;
  readonly missedPush: SamplePush;
  /** The prefix of the queues of `sample-old-rules.ts`. Only a recording at level 17 has them. */
  readonly oldRules: string | undefined;
  /** Recordings have this field from 0.8.0 on. */
  readonly store: SampleStore | undefined;
}

/**
 * The content of `early-settings.json` and `late-settings.json`, which recordings have from 0.6.0 on. These settings apply
 * to the whole cluster, so the late ones replace the early ones.
 */
export interface Settings {
  readonly replicas: ReplicaCount;
  readonly jobBound: SampleJobBound;
}

/** Replaces the genesis and the secrets in `keys` with those that `ledger continue` has written to `next`. */
export function adoptKeys(next: string, keys: string): void {
  for (const name of readdirSync(next)) renameSync(join(next, name), join(keys, name));
  rmdirSync(next);
}

export interface RecordedNode {
  /** Sends the first admin token, if the node has tokens. */
  readonly client: NodeClient;
  readonly ca: string | undefined;
  /** The variables that direct commands to the node. */
  readonly variables: Readonly<Record<string, string>>;
}

/**
 * Runs a node on `path`/`data` until `work` is done, with the keys in `path`. If those keys include a CA, the node
 * requires TLS and tokens.
 */
export async function withNode(
  program: Program,
  path: string,
  data: string,
  work: (node: RecordedNode) => Promise<void>,
): Promise<void> {
  const [port = 0, peerPort = 0] = freePorts(2);
  const file = (name: string) => join(path, name);
  const isSecure = existsSync(file("ca.pem"));
  const flags = {
    listen: `127.0.0.1:${port}`,
    "peer-listen": `127.0.0.1:${peerPort}`,
    data: file(data),
    genesis: file("genesis.json"),
    secrets: file("node1.secrets.json"),
    "push-to": PUSH_TO,
    ...(isSecure && { tls: file("node1.tls.pem"), "peer-tls": "require", "client-tls": "require" }),
    ...(isSecure && { access: file("access.json"), tokens: "require" }),
  };
  const given = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]);
  const node = Bun.spawn([...program, "serve", "--log-format", "json", ...given], {
    env: cleanEnvironment(),
    stdio: ["ignore", "pipe", "pipe"],
  });
  const output = Promise.all([new Response(node.stdout).text(), new Response(node.stderr).text()]);
  const url = `${isSecure ? "https" : "http"}://127.0.0.1:${port}`;
  const [token, ca] = isSecure ? ["admin.token", "ca.pem"].map((name) => readFileSync(file(name), "utf8").trim()) : [];
  const client = new NodeClient(url, token, ca);
  const access = token !== undefined && { MUFAKAT_CA: file("ca.pem"), MUFAKAT_TOKEN: token };
  try {
    const ready = async () => (await client.call("GET", "/readyz", { timeoutMs: 1_000 })).status === 200;
    const exit = new AbortController();
    void node.exited.then(() => exit.abort());
    await eventually(ready, { deadlineMs: 60_000, signal: exit.signal, what: "the node is ready" });
    await work({ client, ca, variables: { MUFAKAT_URL: url, ...access } });
  } catch (error) {
    node.kill("SIGKILL");
    throw new Error((await output).join("\n"), { cause: error });
  }
  node.kill("SIGTERM");
  await node.exited;
}
