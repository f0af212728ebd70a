/** Runs clusters in containers and injects faults through Docker. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../deploy/build/build-image.ts";
import packageJson from "../../../package.json" with { type: "json" };
import { answered } from "../../support/answered.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ContainerCluster } from "../../support/containers/container-cluster.ts";
import { baseImage, configureTestcontainers, removeImage } from "../../support/containers/docker.ts";
import { readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { has } from "../../support/needs.ts";
import { buildPackageCopy } from "../../support/package-copy.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const available = has("docker");

const IMAGE = `mufakat-test/node:${process.pid}`;
const MEGABYTE = 1_000_000;
/** A busy machine can cause another election at any time, so the tests repeat this request. It is safe to repeat. */
const HOLD = { owner: "a", ttl: 300 };

beforeAll(() => {
  if (available) buildImage({ tags: [IMAGE], base: baseImage() });
}, 180_000);

afterAll(() => {
  if (available) removeImage(IMAGE);
});

function docker(...inputs: readonly string[]): { code: number | null; output: string } {
  const { exitCode, stdout, stderr } = Bun.spawnSync(["docker", ...inputs], { timeout: 60_000 });
  return { code: exitCode, output: `${stdout.toString()}${stderr.toString()}`.trim() };
}

describe.skipIf(!available)("the image", () => {
  test("is small, has its labels and runs as an unprivileged user", () => {
    const [image] = JSON.parse(docker("image", "inspect", IMAGE).output) as {
      readonly Size: number;
      readonly Config: { readonly User: string; readonly Labels: Readonly<Record<string, string>> };
    }[];
    expect(image?.Size).toBeLessThan(200 * MEGABYTE);
    expect(image?.Config).toMatchObject({
      User: "65532:65532",
      Labels: {
        "org.opencontainers.image.version": packageJson.version,
        "org.opencontainers.image.licenses": "MIT",
      },
    });
    const packed = Bun.spawnSync(["sh", "-c", `docker save ${IMAGE} | gzip -6 | wc -c`]).stdout.toString();
    // Most of this is the Bun runtime. The bound catches a base image's files or a large library that got in by mistake.
    expect(Number(packed)).toBeLessThan(100 * MEGABYTE);
  }, 240_000);

  test("serves with a read-only root file system and exits with 0 on docker stop", async () => {
    const { output: id } = docker(
      "run",
      "--detach",
      "--read-only",
      "--cap-drop=ALL",
      "--env=MUFAKAT_INSECURE=1",
      IMAGE,
    );
    try {
      const alive = () => docker("exec", id, "mufakat", "healthcheck").code === 0;
      await eventually(alive, { deadlineMs: 30_000, what: () => docker("logs", id).output });
      docker("stop", "--time=30", id);
      expect(docker("inspect", "--format={{.State.ExitCode}}", id).output).toBe("0");
    } finally {
      docker("rm", "--force", "--volumes", id);
    }
  });

  test.each([
    [
      "when its directory is not writable",
      ["--tmpfs=/var/lib/mufakat:mode=0700,uid=0"],
      "is not writable by this user",
    ],
    ["when its directory is read-only", ["--tmpfs=/var/lib/mufakat:ro,uid=65532"], "is on a read-only file system"],
    ["on a non-loopback address without --insecure", ["--env=MUFAKAT_INSECURE=0"], "insecure"],
    ["when its peer list omits it", ["--env=MUFAKAT_PEERS=other=other:9001"], "node1"],
  ])("refuses to start %s: one sentence, and exit code 78", (_, flags, sentence) => {
    const { code, output } = docker("run", "--rm", "--env=MUFAKAT_INSECURE=1", ...flags, IMAGE);
    expect({ code, output }).toEqual({ code: 78, output: expect.stringContaining(sentence) });
    expect(output.split("\n")).toHaveLength(1);
  });
});

/** Preloaded, so that the recipe's node, which has no access tokens, is published on loopback only. */
const ON_LOOPBACK = `import { GenericContainer } from "testcontainers";
process.env.TESTCONTAINERS_HOST_OVERRIDE = "127.0.0.1";
const { start } = GenericContainer.prototype;
GenericContainer.prototype.start = function () {
  for (const [binding] of Object.values(this.hostConfig.PortBindings)) binding.HostIp = "127.0.0.1";
  return start.call(this);
};`;

describe.skipIf(!available)("in containers", () => {
  test("the testing guide's recipe for testcontainers passes under Node", async () => {
    configureTestcontainers();
    using folder = temporaryDirectory();
    await buildPackageCopy(folder.path);
    const [, recipe = ""] = /```mjs\n(.*?)```/s.exec(readPage("docs/guides/testing.md")) ?? [];
    writeFileSync(join(folder.path, "recipe.test.mjs"), recipe.replace("mufakat:latest", IMAGE));
    writeFileSync(join(folder.path, "loopback.mjs"), ON_LOOPBACK);
    const node = ["node", "--import=./loopback.mjs", "--test-reporter=tap", "recipe.test.mjs"];
    const { code, stdout, stderr } = await runCommand(["env", "-C", folder.path, ...node], 120_000);
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toContain("# pass 1\n");
  }, 180_000);

  test("three nodes keep a lock when the leader's container is killed", async () => {
    await using cluster = await ContainerCluster.start(IMAGE, 3);
    const leader = await cluster.leader();
    const [first = "", second = ""] = cluster.others(leader);
    const grant = success(await cluster.client(first).acquire("orders", { owner: "a", ttl: 60 }));

    await cluster.signal(leader, "SIGKILL");
    expect(await cluster.leader(cluster.others(leader))).not.toBe(leader);

    expect(success(await cluster.client(second).inspect("orders"))).toMatchObject({ status: "held", owners: ["a"] });
    expect((await cluster.client(second).acquire("orders", { owner: "b", timeout: 0 })).status).toBe(423);
    success(await cluster.client(second).release("orders", { owner: "a", fencing_token: grant.fencing_token }));
    const next = success(await cluster.client(first).acquire("orders", { owner: "b", ttl: 60 }));
    expect(next.fencing_token).toBeGreaterThan(grant.fencing_token);
  }, 180_000);

  test("four nodes keep serving while the leader is paused, and it catches up when it resumes", async () => {
    await using cluster = await ContainerCluster.start(IMAGE, 4);
    const leader = await cluster.leader();
    const others = cluster.others(leader);
    await cluster.signal(leader, "SIGSTOP");
    const successor = await cluster.leader(others);
    const grant = success(await answered(() => cluster.client(successor).acquire("orders", HOLD)));
    await cluster.signal(leader, "SIGCONT");
    await cluster.leader();
    const seen = success(await answered(() => cluster.client(leader).inspect("orders")));
    expect(seen).toMatchObject({ owners: ["a"], fencing_token: grant.fencing_token });
  }, 180_000);

  test("five nodes keep serving while the leader is disconnected, and it catches up when it reconnects", async () => {
    await using cluster = await ContainerCluster.start(IMAGE, 5);
    const leader = await cluster.leader();
    const others = cluster.others(leader);
    await cluster.disconnect(leader);
    const successor = await cluster.leader(others);
    const grant = success(await answered(() => cluster.client(successor).acquire("orders", HOLD)));
    await cluster.connect(leader);
    await cluster.leader();
    const seen = success(await answered(() => cluster.client(leader).inspect("orders")));
    expect(seen).toMatchObject({ owners: ["a"], fencing_token: grant.fencing_token });
  }, 180_000);
});
