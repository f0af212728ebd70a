/**
 * `bun test/support/releases/record-release.ts COMMIT`, in a checkout of that commit, records a release in test/recorded: a data
 * directory with its keys, a receipt and a backup, and logs of both state machines with their state hashes.
 */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CORRECTIONS_LEVEL, FEATURE_LEVEL } from "../../../src/kernel/feature-level.ts";
import type { MachineEntry } from "../../../src/machine/types.ts";
import { certificatesPem, keyPem } from "../../../src/server/tls/pem-file.ts";
import { certifyNode, createAuthority } from "../../../src/server/tls/signing.ts";
import { lockLog, queueRun, SMALL_QUEUES } from "../../fuzz/machine-logs.ts";
import { eventually } from "../eventually.ts";
import { type NodeClient, success } from "../cluster/node-client.ts";
import { sourceProgram } from "../cluster/process-cluster.ts";
import { dataArchive, type RecordedNode, withNode } from "./recorded-data.ts";
import { hashesOf, logsArchive, type RecordedLog } from "./recorded-logs.ts";
import { runCommand } from "../cli/run-command.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

/** One day in seconds. */
const DAY = 86_400;
/** This many locks and messages trigger snapshots under the limits of `small-snapshots.ts`. */
const MANY = 1_000;

async function run(...command: readonly string[]): Promise<void> {
  const { code, stderr } = await runCommand(command);
  if (code !== 0) throw new Error(stderr);
}

/** Replaces the certificates of `init`, which last at most ten years, so that the recording does not expire. */
async function certifyForCenturies(path: string): Promise<void> {
  const validity = { notBefore: new Date("2020-01-01"), notAfter: new Date("2220-01-01") };
  const authority = await createAuthority("recorded", validity);
  const { key, certificate } = await certifyNode(authority, "node1", ["localhost", "127.0.0.1"], validity);
  writeFileSync(join(path, "ca.key"), keyPem(authority.key));
  writeFileSync(join(path, "ca.pem"), certificatesPem([authority.certificate]));
  writeFileSync(join(path, "node1.tls.pem"), keyPem(key) + certificatesPem([certificate, authority.certificate]));
}

/** Creates every kind of state, so that the recording covers them all. */
async function fill({ client, variables }: RecordedNode, path: string): Promise<void> {
  for (let i = 0; i < MANY; i += 100) {
    const names = Array.from({ length: 100 }, (_, j) => `many-${i + j}`);
    await Promise.all(names.map(async (name) => success(await client.acquire(name, { owner: "a", ttl: DAY }))));
    const publish = (data: string) => client.call("POST", "/queue/backlog", { body: { data } });
    await Promise.all(names.map(async (name) => success(await publish(name))));
  }
  success(await client.acquire("exclusive", { owner: "a", ttl: DAY, value: "10.0.0.1:80" }));
  success(await client.acquire("shared", { owner: "b", lock_type: "shared", ttl: DAY }));
  success(await client.acquireAll(["account-7", "account-9"], { owner: "a", ttl: DAY }));
  success(await client.acquirePermits("gpu", { owner: "a", limit: 3, permits: 2, ttl: DAY }));
  const { session } = success(await client.openSession(DAY));
  success(await client.acquire("of-a-session", { session }));
  success(await client.fence("table", 7));
  const keyed = { headers: { "Idempotency-Key": "once" } };
  success(await client.acquire("with-a-key", { owner: "a", ttl: DAY }, keyed));
  await fillQueue(client);
  const body = { operation: "transfer", amount: 100 };
  const receipt = success(await client.call("POST", "/pbft/request", { body }));
  writeFileSync(join(path, "receipt.json"), JSON.stringify(receipt));
  // A backup makes the node take snapshots, so what follows it is only in the log.
  await fillWorkAndTokens(client, path, "early");
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  await run("env", ...assignments, ...sourceProgram, "backup", join(path, "backup"));
  await fillWorkAndTokens(client, path, "late");
  const isAnchored = async () => {
    const { entries } = success(await client.call<{ entries: unknown[] }>("GET", "/pbft/log"));
    return entries.length > 1;
  };
  await eventually(isAnchored, { what: "an anchor of the audit log" });
}

async function fillQueue(client: NodeClient): Promise<void> {
  const call = async <Body>(method: string, target: string, body?: unknown): Promise<Body> =>
    success(await client.call<Body>(method, `/queue/orders${target}`, body === undefined ? {} : { body }));
  const take = async () => (await call<{ ack_token: string }>("GET", "?wait=5&visibility=43200")).ack_token;
  await call("PUT", "/settings", { max_deliveries: 1, dedupe_window: DAY });
  for (const data of ["acked", "dead", "out"]) await call("POST", "", { data });
  success(await client.call("POST", `/queue/ack/${await take()}`));
  success(await client.call("POST", `/queue/nack/${await take()}`));
  await take();
  await call("POST", `?delay=${30 * DAY}`, { data: "later" });
  await call("POST", "?priority=9&dedupe_id=d", { data: "urgent" });
  for (const data of ["one", "two"]) await call("POST", "?group=g", { data });
  await call("PUT", "/schedules/yearly", { cron: "0 0 1 1 *", zone: "Asia/Jakarta", data: "report" });
}

/** A request id and a subscription in the queue `name`, and tokens in `name`.json. The valid token never expires. */
async function fillWorkAndTokens(client: NodeClient, path: string, name: "early" | "late"): Promise<void> {
  const post = async <Body>(target: string, body: unknown) =>
    success(await client.call<Body>("POST", target, { body }));
  const { id } = await post<{ id: string }>(`/queue/${name}?request_id=${name.length}:1:1`, name);
  await post(`/queue/${name}/subscribe`, { subscription: name.length, epoch: 1, credit: 1, visibility: 43_200 });
  const create = (fields: object) => post<{ id: string; token: string }>("/tokens", { role: "writer", ...fields });
  const valid = await create({ label: name, allow: ["locks:billing.*"], rate: 1_000 });
  const [revoked, expired] = [await create({}), await create({ expires: 1 })];
  success(await client.call("DELETE", `/tokens/${revoked.id}`));
  writeFileSync(join(path, `${name}.json`), JSON.stringify({ id, valid, revoked, expired }));
}

async function recordData(commit: string): Promise<void> {
  using data = temporaryDirectory();
  await run(...sourceProgram, "init", data.path, "--nodes", "node1=127.0.0.1:9001");
  await certifyForCenturies(data.path);
  const program = sourceProgram.toSpliced(1, 0, "--preload", join(import.meta.dir, "../preloads/small-snapshots.ts"));
  await withNode(program, data.path, "node1", (node) => fill(node, data.path));
  const flags = ["--owner=0", "--group=0", "--use-compress-program=gzip -9"];
  await run("tar", ...flags, "-cf", dataArchive(commit), "-C", data.path, ...readdirSync(data.path));
}

function recorded(machine: RecordedLog["machine"], limits: RecordedLog["limits"], log: MachineEntry[]): RecordedLog {
  const entries = log.map(({ kind, leaseTimeMs, payload }) => [kind, leaseTimeMs, payload.toBase64()] as const);
  return { machine, limits, entries, hashes: hashesOf({ machine, limits, entries }) };
}

function recordLogs(commit: string): void {
  const tight = { maxHolds: 9, maxWaiters: 12, maxIdempotencyKeys: 9, maxExpiriesPerEntry: 3 };
  const logs = [
    recorded("locks", {}, lockLog(FEATURE_LEVEL, 1, 3_000)),
    recorded("locks", tight, lockLog(FEATURE_LEVEL, 2, 1_500)),
    recorded("queues", SMALL_QUEUES, queueRun(FEATURE_LEVEL, 3, 3_000).log),
    recorded("queues", SMALL_QUEUES, queueRun(CORRECTIONS_LEVEL, 4, 1_500).log),
  ];
  writeFileSync(logsArchive(commit), Bun.gzipSync(JSON.stringify(logs), { level: 9 }));
}

const [commit = ""] = process.argv.slice(2);
await recordData(commit);
recordLogs(commit);
