import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runtimeOf } from "../../../deploy/build/runtime.ts";
import { connect } from "../../../src/library/client/index.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";
import { buildFor, checkFirstRun, targetNamed } from "../../support/platforms/first-run.ts";
import { Wine } from "../../support/platforms/wine.ts";
import { projectRoot } from "../../support/source-files.ts";

/** Each generation listens on the first of its ports, and starts the next. The one without a port exits at once. */
const FAMILY = `
  const [port, ...rest] = process.argv.slice(2);
  if (rest.length > 0) Bun.spawn([process.execPath, Bun.main, ...rest], { detached: true, stdio: ["ignore", "ignore", "ignore"] });
  if (port === "none") process.exit();
  Bun.serve({ hostname: "127.0.0.1", port, fetch: () => new Response(process.env.MUFAKAT_LOCK_SESSION) });`;

const textAt = async (port: number, path = "/") => (await fetch(`http://127.0.0.1:${port}${path}`)).text();

describe.if(has("wine", "registry"))("the Windows executable under Wine", () => {
  let wine: Wine;
  let bun: string;
  let mufakat: string;

  beforeAll(async () => {
    const target = targetNamed("windows-x64");
    wine = new Wine();
    bun = wine.install(runtimeOf(target));
    mufakat = wine.install(buildFor(target));
    await wine.boot(bun);
  }, 600_000);
  afterAll(() => wine[Symbol.dispose]());

  async function succeed(...inputs: string[]): Promise<string> {
    const { code, output } = await wine.run(mufakat, ...inputs);
    expect(code, output).toBe(0);
    return output;
  }

  async function startUntil(text: string, ...inputs: string[]) {
    const child = wine.start(mufakat, ...inputs);
    await eventually(() => child.output().includes(text), { what: child.output, deadlineMs: 60_000 });
    return child;
  }

  test(
    "runs the README's program on three nodes, survives their leader and keeps a message across a restart",
    () => checkFirstRun({ program: [mufakat], launcher: wine.launcher }),
    600_000,
  );

  test("up serves the dashboard, and Ctrl-C stops its nodes gracefully", async () => {
    const [port = 0] = freePorts(3);
    await using up = await startUntil("mufakat is up", "up", "--port", String(port), "--log-level", "debug");
    expect(await textAt(port, "/ui")).toContain("<script");
    expect(await wine.run(mufakat, "up", "--port", String(port), "--data", "second")).toEqual({
      code: 75,
      output: expect.stringContaining("netstat"),
    });
    up.kill("SIGINT");
    expect(await up.exited).toBe(0);
    expect(up.output().match(/node\d.* stopped$/gm), up.output()).toHaveLength(3);
  });

  test("serve takes the keys that init wrote, and warns that it is not for production", async () => {
    const [port = 0] = freePorts(1);
    await succeed("init", "keys", "--nodes", `node1=127.0.0.1:${port + 1000}`);
    const keys = ["--genesis", "keys\\genesis.json", "--secrets", "keys\\node1.secrets.json"];
    const place = ["--id", "node1", "--data", "secure", "--listen", `127.0.0.1:${port}`];
    const guards = ["--client-tls", "require", "--tokens", "require"];
    await using node = await startUntil("listening", "serve", ...place, ...keys, ...guards);
    const access = ["--url", `https://127.0.0.1:${port}`, "--ca", "keys\\ca.pem", "--token-file", "keys\\admin.token"];
    await succeed("queue", "publish", "orders", "1", ...access);
    expect(node.output()).toContain("production");
    expect(node.output()).not.toContain("chmod");
  });

  test("a node restarts from a snapshot, and its backup restores every message", async () => {
    await using nodes = await ProcessCluster.start({ size: 1, program: [mufakat], launcher: wine.launcher });
    await nodes.featureLevelRaised();
    await using cluster = connect(nodes.url("node1"));
    for (let sent = 0; sent < 50; sent++) await cluster.queue("large").publish(randomBytes(400_000).toHex());
    // A backup makes the node write its snapshots.
    await succeed("backup", "shop.backup", "--url", nodes.url("node1"));
    expect(readdirSync(join(nodes.node("node1").dataDirectory, "snapshots")).join()).toContain(".checkpoints");
    await nodes.kill("node1");
    nodes.startNode("node1");
    await nodes.ready("node1");

    await succeed("backup", "shop.backup", "--force", "--url", nodes.url("node1"));
    const [port = 0] = freePorts(1);
    const place = ["--id", "node1", "--cluster", "test", "--data", "restored"];
    await succeed("restore", "shop.backup", ...place);
    await using _ = await startUntil("listening", "serve", ...place, "--listen", `127.0.0.1:${port}`);
    await using restored = connect(`127.0.0.1:${port}`);
    expect(await restored.queue("large").stats()).toMatchObject({ ready: 50 });
  }, 600_000);

  test("a checkpoint database that is removed while open stays readable, and is deleted later", async () => {
    const script = `
      import { SqliteCheckpoints } from ${JSON.stringify(`Z:${projectRoot}/src/node/io/sqlite/checkpoints.ts`)};
      fs.mkdirSync("databases");
      const databases = new SqliteCheckpoints("databases");
      const rows = databases.open("1-1.checkpoints");
      rows.put("piece", 7, new Uint8Array(1));
      rows.commit(() => {});
      databases.remove("1-1.checkpoints");
      console.log(JSON.stringify([new SqliteCheckpoints("databases").list(), rows.ids("piece")]));
      rows.close();
      databases.open("1-2.checkpoints").close();`;
    expect(await wine.run(bun, "-e", script)).toEqual({ code: 0, output: "[[],[7]]\n" });
    expect(readdirSync(join(wine.home, "databases"))).toEqual(["1-2.checkpoints"]);
  });

  test("lock run passes on a batch file's exit code, and stops even orphaned descendants when it loses its lock", async () => {
    await using nodes = await ProcessCluster.start({ size: 1 });
    const lockRun = [mufakat, "lock", "run", "job", "--ttl", "9", "--url", nodes.url("node1"), "--"];
    writeFileSync(join(wine.home, "job.cmd"), "@echo ran> ran.txt\r\n@exit 7\r\n");
    expect(await wine.run(...lockRun, ".\\job.cmd")).toEqual({ code: 7, output: "" });
    expect(existsSync(join(wine.home, "ran.txt"))).toBe(true);
    for (const [given, passed] of [
      [0, 0],
      [256, 1],
      [257, 1],
    ]) {
      writeFileSync(join(wine.home, "job.cmd"), `@exit ${given}\r\n`);
      expect((await wine.run(...lockRun, ".\\job.cmd")).code).toBe(passed!);
    }
    expect((await wine.run(...lockRun, "no-such-program")).code).toBe(127);

    const [parent = 0, orphan = 0] = freePorts(2);
    writeFileSync(join(wine.home, "family.js"), FAMILY);
    await using run = wine.start(...lockRun, `Z:${bun}`, "family.js", String(parent), "none", String(orphan));
    await eventually(() => textAt(parent), { what: run.output });
    const session = await eventually(() => textAt(orphan), { what: run.output });
    success(await nodes.client("node1").closeSession(session));
    expect(await run.exited, run.output()).toBe(75);
    for (const port of [parent, orphan]) expect(await textAt(port).catch(() => "ended")).toBe("ended");
  });

  test("demo passes, and names the scenario that cannot run", async () => {
    expect(await succeed("demo")).toMatch(/skipped.*SIGSTOP/);
  });
});
