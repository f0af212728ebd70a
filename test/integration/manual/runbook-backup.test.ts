/** Runs the commands of the shipped backup jobs against three nodes with TLS and tokens. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { backupFile, backupHead } from "../../support/cluster/backup-file.ts";
import { cleanEnvironment, ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { type JobPlaces, type JobStep, kubernetesSteps, systemdSteps } from "../../support/containers/backup-jobs.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { eventually } from "../../support/eventually.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

let nodes: ProcessCluster;
let places: JobPlaces;
/** The arguments of the command that shows the last backup. */
let status: string[];
const target = (token = join(nodes.keys, "backup.token")) => [
  "--url",
  places.urls,
  "--ca",
  nodes.caFile,
  "--token-file",
  token,
];
const admin = () => target(join(nodes.directory, "admin.token"));
const argsOf = (command: string) => command.split(" ").slice(1);
const stored = () => readdirSync(places.backups).toSorted();

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3, secure: true, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  const urls = nodes.ids.map((id) => nodes.url(id)).join();
  places = { backups: join(nodes.directory, "backups"), keys: nodes.keys, urls };
  mkdirSync(places.backups);
  const { stdout } = await follow("Schedule nightly backups", (section) => {
    status = argsOf(section.command("mufakat status"));
    // The tests below run the unit's steps, which are those of the manual.
    for (const { args } of systemdSteps(places)) section.command(`mufakat ${args.join(" ").replace(/ --ca .*/, "")}`);
    return cli([...argsOf(section.command("mufakat token create")), ...admin()]);
  });
  writeFileSync(join(nodes.keys, "backup.token"), stdout, { mode: 0o440 });
  expect((await cli(["queue", "publish", "q", JSON.stringify("x".repeat(100_000)), ...admin()])).stderr).toBe("");
});
afterAll(() => nodes[Symbol.asyncDispose]());

function spawn({ args, environment }: JobStep, wrapper: readonly string[] = []) {
  const env = { ...cleanEnvironment(), ...environment };
  return Bun.spawn([...wrapper, ...nodes.program, ...args], {
    cwd: places.backups,
    env,
    stdout: "ignore",
    stderr: "pipe",
  });
}

/** @returns the message of the step that failed, or "" */
async function run(steps: readonly JobStep[], wrapper?: readonly string[]): Promise<string> {
  for (const step of steps) {
    const child = spawn(step, wrapper);
    if ((await child.exited) !== 0) return `${child.exitCode}: ${await new Response(child.stderr).text()}`;
  }
  return "";
}

/** The metric in ms, once every running node has the same. */
async function lastSuccess(): Promise<number> {
  const read = async (id: string): Promise<number> => {
    await nodes.client(id).call("GET", "/cluster");
    const headers = { authorization: `Bearer ${nodes.adminToken}` };
    const page = await fetch(`${nodes.url(id)}/metrics`, { headers, tls: { ca: nodes.ca } });
    return Math.round(Number(/^mufakat_backup_last_success\w+ (.*)/m.exec(await page.text())?.[1]) * 1000);
  };
  const values = await Promise.all(nodes.runningIds.map(read));
  expect(new Set(values).size).toBe(1);
  return values[0]!;
}

test("a stream counts only when its stored copy is confirmed", async () => {
  const confirming = await follow("Stream a backup", async (section) => argsOf(section.command("--confirm")));
  expect((await cli([...status, ...admin()])).stdout).toContain("last backup: none recorded");
  const chunks: Uint8Array[] = [];
  const piped = await cli(["backup", "-", "--json", ...target()], {
    outputBytes: (bytes) => void chunks.push(bytes.slice()),
  });
  const { taken_at: takenAt, recorded } = JSON.parse(piped.stderr) as { taken_at: string; recorded: boolean };
  const confirm = (bytes: Uint8Array<ArrayBuffer>) =>
    cli([...confirming, ...target()], { input: () => new Response(bytes).body! });
  const whole = Buffer.concat(chunks);
  expect([recorded, (await confirm(whole.subarray(0, -1))).code, await lastSuccess()]).toEqual([false, 65, 0]);
  expect([(await confirm(whole)).code, await lastSuccess()]).toEqual([0, Date.parse(takenAt)]);
  expect((await cli([...status, ...admin()])).stdout).toContain(`last backup: ${takenAt}, 0 h ago`);
});

test("the systemd unit keeps the newest 14 backups of its cluster, and touches no other file", async () => {
  const before = await lastSuccess();
  expect((await cli(["backup", join(places.backups, "new.backup"), "--keep", "1", ...target()])).stderr).toBe("");
  const first = await lastSuccess();
  expect(first).toBeGreaterThan(before);
  const [newest = ""] = stored();
  const old = Array.from({ length: 14 }, (_, day) => newest.replace(/-\d{8}T/, `-200101${10 + day}T`));
  const foreign = ["mufakat-0123-20000101T000000000Z.backup", `${old[0]}.tokens`];
  for (const name of [...old, ...foreign]) writeFileSync(join(places.backups, name), "");
  expect(await run(systemdSteps(places))).toBe("");
  expect(stored()).toEqual(expect.arrayContaining([...old.slice(2), ...foreign, newest]));
  expect(stored()).toHaveLength(14 + foreign.length);
  expect(await lastSuccess()).toBeGreaterThan(first);
});

test("a backup of another cluster is not confirmed, and replaces none of that cluster's", async () => {
  using directory = temporaryDirectory();
  const earlier = `mufakat-${backupHead.clusterId.slice(0, 16)}-20000101T000000000Z.backup`;
  const file = join(directory.path, "new.backup");
  writeFileSync(file, backupFile([Uint8Array.of(1)]));
  writeFileSync(join(directory.path, earlier), "");
  const { code, stderr } = await cli(["backup", file, "--confirm", "--keep", "1", ...target()]);
  expect(readdirSync(directory.path)).toContain(earlier);
  expect([code, stderr]).toEqual([65, expect.stringContaining("another cluster")]);
});

test("a target that fails, a damaged file and kill -9 delete nothing and record nothing", async () => {
  const [before, files] = [await lastSuccess(), stored()];
  const steps = systemdSteps(places);
  expect(await run(steps, ["sh", "-c", 'trap "" XFSZ; ulimit -f 20; exec "$@"', "sh"])).toContain("cannot be written");
  expect(stored()).toEqual(files);

  expect(await run(steps.slice(0, 1))).toBe("");
  const file = join(places.backups, "new.backup");
  truncateSync(file, readFileSync(file).length - 1);
  for (const step of steps.slice(1)) expect(await run([step])).toStartWith("65");

  // A node that never answers the download keeps it under way.
  using silent = fakeNode(() => new Promise(() => {}));
  const child = spawn(systemdSteps({ ...places, urls: silent.url.origin })[0]!);
  await eventually(() => existsSync(`${file}.partial`), { deadlineMs: 60_000, what: "the partial file" });
  child.kill("SIGKILL");
  await child.exited;
  await nodes.kill("node1");
  await nodes.leader(nodes.runningIds);
  expect(stored()).toEqual([...files, "new.backup", "new.backup.partial"]);
  expect(await lastSuccess()).toBe(before);
});

test("the CronJob cleans up after those, with the first node down, and its time survives a restart", async () => {
  const before = await lastSuccess();
  // The shards may still be electing their leaders.
  await eventually(async () => (await run(kubernetesSteps(places))) === "", { deadlineMs: 60_000, what: "a backup" });
  expect(stored().filter((name) => !name.startsWith("mufakat-"))).toEqual([]);
  const after = await lastSuccess();
  expect(after).toBeGreaterThan(before);
  await nodes.kill("node2");
  for (const id of ["node1", "node2"]) nodes.startNode(id);
  for (const id of nodes.ids) await nodes.ready(id);
  expect(await lastSuccess()).toBe(after);
});
