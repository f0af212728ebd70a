/** Follows docs/guides/compose.md from a fresh download. The tests of each group share one cluster, and run in order. */
import { $ } from "bun";
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import * as bullmq from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { connect } from "../../../src/library/client/index.ts";
import { answered } from "../../support/answered.ts";
import { success } from "../../support/cluster/node-client.ts";
import { cleanEnvironment, defaultProgram } from "../../support/cluster/process-cluster.ts";
import { compose, composeV2 } from "../../support/containers/docker.ts";
import { LocalProject } from "../../support/containers/local-project.ts";
import { followPowerShellPage } from "../../support/docs/powershell-page.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";

setDefaultTimeout(600_000);

const canBuild = has("docker", "git", "registry");
let project: LocalProject;

type Fields = Record<string, unknown>;

async function call(node: number, method: "GET" | "POST", path: string, body?: Fields): Promise<Fields> {
  return success(await answered(() => project.client(node).call<Fields>(method, path, { body })));
}

/** Runs a command on the host. */
function mufakat(urls: string, ...inputs: readonly string[]): Promise<string> {
  return $`${[...defaultProgram(), ...inputs]}`
    .cwd(project.download.path)
    .env({ ...cleanEnvironment(), MUFAKAT_URL: urls })
    .text();
}

/** Expects a lock, a message, a cached value and a ledger entry to outlast `action`, and the ledger to go on. */
async function expectDataKept(action: () => Promise<unknown>): Promise<void> {
  const name = crypto.randomUUID();
  await call(1, "POST", `/lock/${name}?owner=a&ttl=3600`);
  await call(1, "POST", `/queue/${name}`, { name });
  await call(1, "POST", `/cache/item:456`, { data: name });
  const { sequence } = await call(1, "POST", "/pbft/request", { name });
  await action();
  await project.healthy();
  expect(await call(2, "GET", `/lock/${name}`)).toMatchObject({ owners: ["a"] });
  expect(await call(2, "GET", `/queue/${name}`)).toMatchObject({ message: { name } });
  expect(await call(2, "GET", `/cache/item:456`)).toMatchObject({ data: name });
  for (const node of [1, 2, 3]) {
    await call(node, "POST", "/pbft/request", { node });
    expect(await call(node, "GET", `/pbft/log/${Number(sequence)}`)).toMatchObject({ operation: { name } });
    expect(await call(node, "GET", "/pbft/status")).toMatchObject({ signs: true });
  }
}

async function expectRebuild(): Promise<void> {
  appendFileSync(join(project.download.path, "src/cli/commands/licenses/runtime.txt"), project.name);
  await expectDataKept(() => project.run("up", "-d", "--build"));
  for (const node of ["node1", "node2", "node3"])
    expect((await project.run("exec", "-T", node, "mufakat", "licenses")).includes(project.name)).toBe(true);
}

async function useEverything(cluster: ReturnType<typeof connect>, name: string): Promise<void> {
  expect(await cluster.withLock(name, () => "held")).toBe("held");
  expect(await cluster.cache(name).getOrLoad(() => 995)).toBe(995);
  expect((await cluster.ledger.submit({ name })).sequence).toBeGreaterThan(0);
  bullmq.setDefaultBackendFactory(backend(cluster));
  const queue = new bullmq.Queue(name, { connection: {} });
  const worker = new bullmq.Worker(name, () => Promise.resolve(), { connection: {} });
  try {
    const job = await queue.add("render", {});
    await eventually(() => job.isCompleted(), { what: "a completed job" });
  } finally {
    await Promise.all([worker.close(), queue.close()]);
  }
}

describe.if(canBuild && has("compose 2", "buildx"))("with Compose 2 and BuildKit, the local cluster", () => {
  beforeAll(async () => {
    project = new LocalProject(composeV2()!, { DOCKER_BUILDKIT: "1" });
    await project.up();
  });
  afterAll(() => project[Symbol.asyncDispose]());

  test.if(has("pwsh"))("answers the PowerShell page", () => followPowerShellPage(project.ports));

  test("publishes only its client ports, on loopback", async () => {
    const published = (await project.containers())
      .flatMap(({ NetworkSettings }) => Object.values(NetworkSettings.Ports).flatMap((each) => each ?? []))
      .map(({ HostIp, HostPort }) => `http://${HostIp}:${HostPort}`);
    expect(published.toSorted()).toEqual([1, 2, 3].map((node) => project.url(node)));
  });

  test("has a project name of its own", async () => {
    const config = $`${composeV2()!} -f deploy/local/compose.yaml config --format json`.cwd(project.download.path);
    expect(await config.json()).toMatchObject({ name: "mufakat-local" });
  });

  test("starts without a crash, and a second up changes nothing", async () => {
    const before = await project.containers();
    await project.up("--wait");
    expect(await project.containers()).toMatchObject(before.map(({ Id }) => ({ Id, RestartCount: 0 })));
  });

  test("serves commands on the host, in a node, and in another container", async () => {
    expect(await mufakat(project.url(1), "status")).toContain("3 of 3");
    await mufakat(project.url(1), "backup", "local.backup");
    await project.run("cp", "node1:/keys/genesis.json", ".");
    const receipt = await fetch(`${project.url(1)}/pbft/request`, { method: "POST", body: '{"amount":1}' });
    await Bun.write(join(project.download.path, "receipt.json"), await receipt.text());
    await mufakat(project.url(1), "ledger", "verify", "receipt.json", "--genesis", "genesis.json");
    const inside = await project.run("exec", "-T", "node1", "mufakat", "status");
    expect(inside).toContain("3 of 3");
    expect(inside).not.toContain("does not answer");
    await project.run("exec", "-T", "node1", "mufakat", "backup", "/tmp/inside.backup");
    await project.run("cp", "node1:/tmp/inside.backup", ".");
    const other = ["--network", `${project.name}_default`, "--env", `MUFAKAT_URL=node2:${project.ports[1]}`];
    expect(await $`docker run --rm ${other} ${project.name}:dev mufakat cache get item:123`.text()).toContain("Kopi");
  });

  test("serves the client, jobs and commands after the only node that the client was given is killed", async () => {
    await using cluster = connect(project.url(1));
    await useEverything(cluster, "before");
    await expectDataKept(async () => {
      await project.run("kill", "node1");
      await useEverything(cluster, "after");
      const urls = `${project.url(1)},${project.url(2)}`;
      expect(await mufakat(urls, "lock", "run", "report", "--", "echo", "held")).toBe("held\n");
      await project.run("up", "-d");
    });
  });

  test("restarts a node that crashes", () =>
    expectDataKept(async () => {
      // Docker restarts no container that it has killed itself. The node is the child of the container's init.
      const crash = 'read -r node _ </proc/1/task/1/children; kill -KILL "$node"';
      await project.run("exec", "--detach", "node2", "sh", "-c", crash);
      const restarted = async (): Promise<boolean> =>
        (await project.containers()).some(({ RestartCount }) => RestartCount > 0);
      await eventually(restarted, { intervalMs: 500, what: "a restart" });
    }));

  test("keeps its data across restart", () => expectDataKept(() => project.run("restart")));

  test("keeps its data across down and up, even on other ports", async () => {
    await expectDataKept(async () => {
      await project.run("down");
      project.ports = freePorts(3);
      await project.run("up", "-d");
    });
    expect(await mufakat(project.url(1), "status")).toContain(`127.0.0.1:${project.ports[2]}`);
  });

  test("keeps its data across a rebuild", expectRebuild);

  test("moves queues to Redis with a variable", async () => {
    expect(await call(1, "POST", "/queue/moved", {})).toMatchObject({ durability: "majority_disk" });
    project.variables["QUEUE_STORE"] = "redis";
    await project.up();
    expect(await call(1, "POST", "/queue/moved", { id: 2 })).toMatchObject({ durability: "redis_always" });
    expect(await call(2, "GET", "/queue/moved")).toMatchObject({ message: { id: 2 } });
  });

  test("begins empty after down -v", async () => {
    await project.run("down", "-v");
    await project.up();
    expect((await call(1, "GET", "/locks"))["locks"]).toEqual({});
    expect(await call(2, "GET", "/cache/item:456")).toMatchObject({ data: { id: 456 } });
    expect(await call(3, "POST", "/pbft/request", { amount: 1 })).toMatchObject({ sequence: 1 });
  });
});

describe.if(canBuild && has("compose"))("with docker-compose and the legacy builder, the local cluster", () => {
  beforeAll(async () => {
    project = new LocalProject(compose, { DOCKER_BUILDKIT: "0" });
    await project.up();
  });
  afterAll(() => project[Symbol.asyncDispose]());

  test("keeps its data across a rebuild", expectRebuild);
});
