/** This version opens the files that each release wrote. Nothing here depends on the date. */
import { describe, expect, test } from "bun:test";
import { cpSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { Series } from "../../../src/node/server/features/monitor/time-series/series.ts";
import { SeriesFiles } from "../../../src/node/server/features/monitor/time-series/series-files.ts";
import { loadTokens } from "../../../src/node/server/plumbing/access/saved-tokens.ts";
import { currentLibrary, sqsAt } from "../../support/releases/clients.ts";
import { currentCommands } from "../../support/releases/command-tour.ts";
import { NodeClient, success } from "../../support/cluster/node-client.ts";
import { defaultProgram } from "../../support/cluster/process-cluster.ts";
import {
  adoptKeys,
  type RecordedNode,
  type Samples,
  type Settings,
  unpack,
  withNode,
} from "../../support/releases/recorded-data.ts";
import { isAtLeast, type Release, releases } from "../../support/releases/releases.ts";
import {
  expectLocks,
  expectQueues,
  expectTokens,
  expectWork,
  issued,
  type Stage,
} from "../../support/releases/sample-basics.ts";
import { expectBounds, finishBounds } from "../../support/releases/sample-bounds.ts";
import { expectDeadLetters } from "../../support/releases/sample-dead-letters.ts";
import { expectFlows, finishFlows } from "../../support/releases/sample-flows.ts";
import { expectJobBound, finishJobBound } from "../../support/releases/sample-job-bound.ts";
import { expectJobs, finishJobs } from "../../support/releases/sample-jobs.ts";
import { expectJsonJobs, finishJsonJobs, TOTALS } from "../../support/releases/sample-json-jobs.ts";
import { expectMoves, finishMoves } from "../../support/releases/sample-moves.ts";
import { expectOldRules, finishOldRules } from "../../support/releases/sample-old-rules.ts";
import { finishOrder } from "../../support/releases/sample-order.ts";
import {
  Endpoint,
  expectFailingPush,
  expectMissedPush,
  expectPush,
  finishFailingPush,
  finishMissedPush,
  finishPush,
} from "../../support/releases/sample-push.ts";
import { expectReplies } from "../../support/releases/sample-replies.ts";
import { drainSqs, expectSqs, sendAgain } from "../../support/releases/sample-sqs.ts";
import { expectStore, finishStore } from "../../support/releases/sample-stores.ts";
import { expectTopic, finishTopic } from "../../support/releases/sample-topics.ts";
import { eventually } from "../../support/eventually.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const program = defaultProgram();

async function succeed(variables: RecordedNode["variables"], ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await currentCommands(words, variables);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

function samplesOf(path: string, stage: Stage): Samples {
  return JSON.parse(readFileSync(join(path, `${stage}-samples.json`), "utf8")) as Samples;
}

function clientsOf({ client, ca, variables }: RecordedNode, { keyPair }: Samples) {
  const admin = connect(client.url, { ca, token: variables["MUFAKAT_TOKEN"] });
  const clients = { admin, bullmq: currentLibrary.bullmq(admin), sqs: sqsAt(client.url, ca, keyPair) };
  return { ...clients, [Symbol.asyncDispose]: () => admin.close() };
}

/** Reads the jobs, the SQS queues, the pushes, the bounds, the topic and the store, and changes nothing that is stored. */
async function expectSamples(release: Release, node: RecordedNode, samples: Samples): Promise<void> {
  await using clients = clientsOf(node, samples);
  await expectJobs(clients.bullmq, samples.jobs);
  await expectSqs(clients.sqs, samples.sqs);
  if (!isAtLeast(release, "0.4.0")) return;
  await expectFlows(currentLibrary, clients.admin, samples.flows);
  await expectMoves(clients.admin, clients.sqs, samples.moves);
  await expectPush(clients.admin, samples.push);
  await using limited = connect(node.client.url, { ca: node.ca, token: samples.rateToken });
  const take = (name: string) => limited.rateLimit(name, { limit: 9, windowMs: 1_000 }).take("ani");
  expect(await take("api")).toMatchObject({ allowed: true });
  expect(await take("other").catch((error: unknown) => error)).toMatchObject({ code: "forbidden" });
  if (!isAtLeast(release, "0.5.0")) return;
  await expectBounds(clients.admin, samples.bounds);
  await expectFailingPush(clients.admin, samples.failingPush);
  if (!isAtLeast(release, "0.7.0")) return;
  await expectTopic(clients.admin, samples.topic);
  await expectJsonJobs(clients.admin, samples.jsonJobs);
  await expectReplies(clients.admin, samples.replies);
  await expectDeadLetters(clients.admin, samples.deadLetters);
  await expectMissedPush(clients.admin, samples.missedPush);
  if (samples.oldRules !== undefined) await expectOldRules(clients.admin, samples.oldRules);
  const reader = new NodeClient(node.client.url, samples.topicToken, node.ca);
  expect((await reader.call("GET", `/topic/${samples.topic.name}`)).status).toBe(200);
  expect((await reader.call("GET", "/topic/other")).status).toBe(403);
  if (isAtLeast(release, "0.8.0")) await expectStore(clients.admin, samples.store!);
}

/** Works off the jobs and the messages. @returns the ids of the SQS messages by body */
async function finishSamples(
  release: Release,
  node: RecordedNode,
  samples: Samples,
  { isRestored = false } = {},
): Promise<Record<string, string>> {
  await using clients = clientsOf(node, samples);
  await finishJobs(clients.bullmq, samples.jobs);
  const repeated = await sendAgain(clients.sqs, samples.sqs);
  const ids = await drainSqs(clients.sqs, samples.sqs);
  expect(repeated).toBe(ids["second"]!);
  if (isAtLeast(release, "0.4.0")) {
    await using endpoint = new Endpoint();
    await finishFlows(currentLibrary, clients.admin, samples.flows);
    await finishMoves(clients.sqs, samples.moves);
    await finishPush(clients.admin, endpoint, samples.push);
  }
  if (isAtLeast(release, "0.5.0")) {
    await using endpoint = new Endpoint();
    await finishBounds(clients.admin, samples.bounds);
    await finishFailingPush(clients.admin, endpoint, samples.failingPush);
    await finishOrder(clients.bullmq, clients.sqs, samples.order);
  }
  if (isAtLeast(release, "0.7.0")) {
    await using endpoint = new Endpoint();
    await finishTopic(clients.admin, samples.topic, isRestored);
    await finishJsonJobs(clients.admin, samples.jsonJobs);
    await finishMissedPush(clients.admin, endpoint, samples.missedPush);
    if (samples.oldRules !== undefined) await finishOldRules(clients.admin, samples.oldRules);
  }
  if (isAtLeast(release, "0.8.0")) await finishStore(clients.admin, samples.store!);
  return ids;
}

function settingsOf(path: string, stage: Stage): Settings {
  return JSON.parse(readFileSync(join(path, `${stage}-settings.json`), "utf8")) as Settings;
}

async function expectReplicas({ variables }: RecordedNode, { replicas }: Settings): Promise<void> {
  const printed = await succeed(variables, "cluster", "replicas", "--json");
  expect(JSON.parse(printed)).toMatchObject({ queue_replicas: replicas });
}

/** Checks the replica count and the bound of job queues, and changes nothing that is stored. */
async function expectSettings(node: RecordedNode, settings: Settings): Promise<void> {
  await expectReplicas(node, settings);
  await using admin = connect(node.client.url, { ca: node.ca, token: node.variables["MUFAKAT_TOKEN"] });
  await expectJobBound(currentLibrary, admin, settings.jobBound);
}

async function finishFullQueue({ client, ca, variables }: RecordedNode, { jobBound }: Settings): Promise<void> {
  await using admin = connect(client.url, { ca, token: variables["MUFAKAT_TOKEN"] });
  await finishJobBound(currentLibrary, admin, jobBound);
}

async function expectNearCache({ client, ca, variables }: RecordedNode, samples: Samples): Promise<void> {
  await using admin = connect(client.url, { ca, token: variables["MUFAKAT_TOKEN"] });
  await using near = connect(client.url, { ca, token: samples.nearToken, nearCache: { maxBytes: 1 << 20 } });
  await admin.cache("k").set(1);
  const hits = async () => (await near.cache("k").get()) === 1 && near.nearCacheStats()!.hits > 0;
  await eventually(hits, { what: "a hit of the near cache" });
  await admin.cache("k").set(2);
  expect(await near.cache("k").get()).toBe(2);
}

/** The hash of the history after each batch of an export, which covers all entries up to it. */
function historyOf(exported: string): string[] {
  const hashes = [...exported.matchAll(/"chain_hash":"([0-9a-f]{64})"/g)].map(([, hash]) => hash!);
  expect(hashes.length).toBeGreaterThan(2);
  return [...new Set(hashes)];
}

/** Fetched again, the entry of an old receipt verifies with the present genesis. */
async function expectKept(variables: RecordedNode["variables"], path: string, receipt: string): Promise<void> {
  const { sequence, digest } = (await Bun.file(join(path, receipt)).json()) as { sequence: number; digest: string };
  const entry = await succeed(variables, "ledger", "get", String(sequence), "--json");
  expect(JSON.parse(entry)).toMatchObject({ sequence, digest });
  await Bun.write(join(path, "entry.json"), entry);
  await succeed({}, "ledger", "verify", join(path, "entry.json"), "--genesis", join(path, "genesis.json"));
}

/** The node serves the entries of every validator set and of the predecessor, and old and new proofs verify. */
async function expectLedgers({ variables }: RecordedNode, path: string, stage: Stage): Promise<void> {
  const verify = (proof: string, genesis: string) =>
    succeed({}, "ledger", "verify", join(path, proof), "--genesis", join(path, genesis));
  const expectExport = async (recorded: string, genesis: string) => {
    const exported = await succeed(variables, "ledger", "export", "--genesis", join(path, genesis));
    expect(historyOf(exported)).toEqual(expect.arrayContaining(historyOf(recorded)));
    await Bun.write(join(path, "export.jsonl"), exported);
    await verify("export.jsonl", genesis);
  };
  await expectExport(samplesOf(path, stage).ledger, "genesis.json");
  await expectExport(readFileSync(join(path, "earlier/ledger.jsonl"), "utf8"), "earlier/genesis.json");
  await expectKept(variables, path, "earlier/second-set.json");
  for (const proof of ["early-receipt.json", "late-receipt.json"]) await verify(proof, "genesis.json");
  for (const proof of ["first-set.json", "second-set.json", "ledger.jsonl"]) {
    await verify(`earlier/${proof}`, "earlier/genesis.json");
  }
}

describe.each(releases)("the recording of $version", (release) => {
  const stages: readonly Stage[] = isAtLeast(release, "0.2.0") ? ["early", "late"] : [];
  const sampled = isAtLeast(release, "0.3.0") ? stages : [];

  test("has a data directory that opens with all its state", async () => {
    using data = temporaryDirectory();
    const file = (name: string) => join(data.path, name);
    unpack(release.commit, data.path);
    for (const stage of stages) {
      const known = loadTokens(file("node1"))!.tokens.map(({ id }) => id);
      expect(known).toContain(issued(data.path, stage).valid.id);
      expect(known).not.toContain(issued(data.path, stage).revoked.id);
    }
    expect(existsSync(file("node1/has-lent"))).toBe(isAtLeast(release, "0.3.0"));
    // The second start also reads the data that this version appended.
    for (const start of [1, 2]) {
      await withNode(program, data.path, "node1", async (node) => {
        const { client, variables } = node;
        await expectLocks(client, data.path);
        await expectQueues(client);
        for (const stage of stages) await expectWork(client, data.path, stage, 1 + start);
        for (const stage of stages) await expectTokens(node, data.path, stage);
        for (const samples of sampled.map((stage) => samplesOf(data.path, stage))) {
          await expectSamples(release, node, samples);
          if (start === 1) await expectNearCache(node, samples);
          else expect(samples.sqs.ids).toMatchObject(await finishSamples(release, node, samples));
        }
        if (isAtLeast(release, "0.6.0")) {
          await expectSettings(node, settingsOf(data.path, "late"));
          if (start === 2) for (const stage of stages) await finishFullQueue(node, settingsOf(data.path, stage));
        }
        if (isAtLeast(release, "0.3.0")) {
          await expectLedgers(node, data.path, "late");
          await succeed(variables, "ledger", "rotate", "node1", "--dir", data.path);
        }
        expect(success(await client.acquire(`new-${start}`)).fencing_token).toBeGreaterThan(1_000);
        await succeed(variables, "ledger", "submit", "{}");
        const { sequence, digest } = (await Bun.file(file("receipt.json")).json()) as {
          sequence: number;
          digest: string;
        };
        expect(success(await client.call("GET", `/pbft/log/${sequence}`))).toMatchObject({ digest });
        await Bun.write(file("ledger.jsonl"), await succeed(variables, "ledger", "export"));
      });
    }
    const genesis = ["--genesis", file("genesis.json")];
    for (const proof of ["receipt.json", "ledger.jsonl"])
      await succeed({}, "ledger", "verify", file(proof), ...genesis);
    if (!isAtLeast(release, "0.2.0")) return;
    const earlier = isAtLeast(release, "0.3.0") ? ["--earlier-ledger", file("earlier/ledger.jsonl")] : [];
    const ledgers = ["--ledger", file("ledger.jsonl"), ...earlier];
    await succeed({}, "audit", "verify", "--data", file("node1"), ...genesis, ...ledgers);
    expect(await succeed({}, "audit", "tail", "--data", file("node1"), "--lines", "100")).toContain("tokens.revoke");
    await succeed({}, "certs", "issue", "node2", "--dir", data.path);
  });

  test("has a backup that restores", async () => {
    using data = temporaryDirectory();
    unpack(release.commit, data.path);
    const restore = [
      "restore",
      join(data.path, "backup"),
      "--data",
      join(data.path, "new"),
      "--keep-access-tokens",
      "--send-webhooks",
    ];
    for (const words of [["restore", join(data.path, "backup"), "--check"], restore]) {
      const { code, stdout } = await runCommand([...program, ...words]);
      expect(code, stdout).toBe(0);
    }
    await withNode(program, data.path, "new", async (node) => {
      await expectLocks(node.client, data.path);
      await expectQueues(node.client);
      if (isAtLeast(release, "0.2.0")) {
        await expectWork(node.client, data.path, "early", 2);
        await expectTokens(node, data.path, "early");
      }
      if (!isAtLeast(release, "0.3.0")) return;
      const samples = samplesOf(data.path, "early");
      await expectSamples(release, node, samples);
      for (const [body, id] of Object.entries(await finishSamples(release, node, samples, { isRestored: true })))
        expect(id, body).toBe(samples.sqs.ids[body]!);
      await expectNearCache(node, samples);
      if (isAtLeast(release, "0.6.0")) {
        await expectSettings(node, settingsOf(data.path, "early"));
        await finishFullQueue(node, settingsOf(data.path, "early"));
      }
      await expectLedgers(node, data.path, "early");
      await succeed(node.variables, "ledger", "continue", join(data.path, "next"), "--dir", data.path);
    });
    if (!isAtLeast(release, "0.3.0")) return;
    adoptKeys(join(data.path, "next"), data.path);
    await withNode(program, data.path, "new", async ({ variables }) => {
      await succeed(variables, "ledger", "submit", "{}");
      for (const receipt of ["earlier/first-set.json", "early-receipt.json"])
        await expectKept(variables, data.path, receipt);
    });
  });
});

test.each(releases.filter((release) => isAtLeast(release, "0.6.0")))(
  "the recording of $version has an encrypted backup that restores, but only with its key",
  async (release) => {
    using data = temporaryDirectory();
    const file = (name: string) => join(data.path, name);
    unpack(release.commit, data.path);
    const restore = [
      ...program,
      "restore",
      file("backup.age"),
      "--data",
      file("new"),
      "--keep-access-tokens",
      "--send-webhooks",
    ];
    expect(await runCommand(restore)).toMatchObject({ code: 65, stderr: expect.stringContaining("--identity") });
    expect(await runCommand([...restore, "--identity", file("backup.key")])).toMatchObject({ code: 0 });
    await withNode(program, data.path, "new", async (node) => {
      await expectLocks(node.client, data.path);
      await expectQueues(node.client);
      await expectWork(node.client, data.path, "early", 2);
      await expectTokens(node, data.path, "early");
      await expectReplicas(node, settingsOf(data.path, "early"));
    });
  },
);

describe.each(releases.filter((release) => isAtLeast(release, "0.7.0")))("the recording of $version", (release) => {
  // A node shows only the last 24 hours, so this reads the files as of the time at which they were written.
  test.each([
    ["queues", "backlog", { added: 1_000, completed: 0, failed: 0 }],
    ["jobs", "bull:json-late", { added: TOTALS.added, completed: 1, failed: TOTALS.failed + TOTALS.retried }],
  ])("has a history of %s that opens", async (kind, queue, totals) => {
    using data = temporaryDirectory();
    unpack(release.commit, data.path);
    const series = new Series(() => {});
    await new SeriesFiles(join(data.path, "node1"), kind, console).load(series);
    const { wallMs, rows } = series.lastSample!;
    expect(rows.get(queue)?.[0]).toBe(totals.added);
    for (const range of ["hour", "day"] as const) {
      const { points } = series.read(queue, range, wallMs);
      const sum = (count: keyof typeof totals) => Math.sumPrecise(points.map((point) => point[count]));
      expect({ added: sum("added"), completed: sum("completed"), failed: sum("failed") }).toEqual(totals);
    }
  });

  test("has a mark of a reverted disk, with which a node refuses to start", async () => {
    using data = temporaryDirectory();
    unpack(release.commit, data.path);
    cpSync(join(data.path, "marks"), join(data.path, "node1"), { recursive: true });
    const started = withNode(program, data.path, "node1", async () => {});
    expect(await started.catch((error: Error) => error.message)).toContain("cluster replace node1");
  });
});
