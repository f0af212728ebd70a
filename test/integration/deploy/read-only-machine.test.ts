/** Commands work when the data directory is a mount point and all else is read-only, as in a hardened container. */
import { describe, expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { cleanEnvironment, defaultProgram } from "../../support/cluster/process-cluster.ts";
import { onlyWritable } from "../../support/cluster/read-only-machine.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

/** A machine on which only `data` can be written. */
class Machine {
  constructor(readonly data: string) {
    mkdirSync(data);
  }

  command(inputs: readonly string[]): string[] {
    return [...onlyWritable(this.data), ...defaultProgram(), ...inputs];
  }

  /** @returns the standard output of a command that must succeed */
  async run(...inputs: string[]): Promise<string> {
    const { code, stdout, stderr } = await runCommand(this.command(inputs));
    if (code !== 0) throw new Error(`"${inputs.join(" ")}" exited with ${code}: ${stderr}`);
    return stdout;
  }

  /** Starts `serve` or `up`. Disposal stops it. */
  async start(url: string, ...inputs: string[]): Promise<AsyncDisposable> {
    const child = Bun.spawn(this.command(inputs), { stdio: ["ignore", "ignore", "inherit"], env: cleanEnvironment() });
    const stop = async (): Promise<void> => {
      child.kill("SIGTERM");
      await child.exited;
    };
    try {
      await eventually(async () => (await fetch(`${url}/readyz`)).ok, {
        what: "the node is ready",
        deadlineMs: 60_000,
      });
    } catch (error) {
      await stop();
      throw error;
    }
    return { [Symbol.asyncDispose]: stop };
  }
}

function newAddress(): { port: number; url: string; peer: string } {
  const [port = 0] = freePorts(1);
  return { port, url: `http://127.0.0.1:${port}`, peer: `127.0.0.1:${port + 1_000}` };
}

describe.if(has("mount namespaces"))("with only the data directory writable", () => {
  test("a node is set up, backed up, recovered twice and restored, and its ledger goes on", async () => {
    using root = temporaryDirectory();
    const { port, url, peer } = newAddress();
    const office = new Machine(join(root.path, "office"));
    const node = new Machine(join(root.path, "node"));
    await office.run("init", office.data, "--nodes", `node1=${peer}`);
    await office.run("certs", "issue", "node2");
    await office.run("certs", "renew", "node1");
    await node.run("certs", "show", office.data);
    const serveFlags = (keys: string, data: string): string[] => {
      const ledger = ["--genesis", join(keys, "genesis.json"), "--secrets", join(keys, "node1.secrets.json")];
      return [
        "serve",
        "--data",
        data,
        "--listen",
        `127.0.0.1:${port}`,
        "--peer-listen",
        peer,
        "--tokens",
        "accept",
        ...ledger,
      ];
    };
    let sequence = "";
    const backup = join(office.data, "saved.backup");
    await node.run(...serveFlags(office.data, node.data), "--check");
    {
      await using _running = await node.start(url, ...serveFlags(office.data, node.data));
      await node.run("queue", "publish", "orders", '"kept"', "--url", url);
      await node.run("queue", "pause", "other", "--create", "--url", url);
      const submitted = await node.run("ledger", "submit", '{"order":"first"}', "--json", "--url", url);
      sequence = String((JSON.parse(submitted) as { sequence: number }).sequence);
      await office.run("backup", backup, "--unconfirmed", "--url", url);
      await node.run("backup", backup, "--confirm", "--url", url);
      await node.run("backup", "-", "--url", url);
    }
    expect(await node.run("audit", "tail", "--data", node.data)).toContain("backup");
    await office.run("audit", "verify", "--data", node.data, "--genesis", join(office.data, "genesis.json"));

    const recover = ["recover", "--from-survivor", "--data", node.data, "--json"];
    const asked = await runCommand(node.command(recover));
    expect([asked.code, asked.stderr]).toEqual([1, ""]);
    const identity = readFileSync(join(node.data, "identity.json"), "utf8");
    const kept = join(node.data, "before-recovery");
    expect(JSON.parse(await node.run(...recover, "--accept-loss"))).toMatchObject({ data: node.data, old_data: kept });
    const successor = join(node.data, "keys2");
    {
      await using _running = await node.start(url, ...serveFlags(office.data, node.data));
      expect(await node.run("queue", "peek", "orders", "--url", url)).toContain("kept");
      await node.run("ledger", "continue", successor, "--dir", office.data, "--url", url);
    }
    {
      await using _running = await node.start(url, ...serveFlags(successor, node.data));
      expect(await node.run("ledger", "submit", '{"order":"second"}', "--json", "--url", url)).toContain("executed");
    }
    expect(JSON.parse(await node.run(...recover, "--accept-loss"))).toMatchObject({ old_data: `${kept}-2` });
    expect(readFileSync(join(kept, "identity.json"), "utf8")).toBe(identity);
    expect(readdirSync(successor)).toContain("genesis.json");

    const spare = new Machine(join(root.path, "spare"));
    mkdirSync(join(spare.data, "lost+found"));
    await spare.run("restore", backup, "--check");
    expect(await spare.run("restore", backup, "--data", spare.data)).toContain("could not be saved");
    await using _running = await spare.start(url, ...serveFlags(office.data, spare.data));
    expect(await spare.run("queue", "peek", "orders", "--url", url)).toContain("kept");
    expect(await spare.run("ledger", "get", sequence, "--url", url)).toContain("first");
    expect(readdirSync(root.path).toSorted()).toEqual(["node", "office", "spare"]);
  }, 600_000);

  test("up runs a cluster, whose validator's key is rotated", async () => {
    using root = temporaryDirectory();
    const { port, url } = newAddress();
    const machine = new Machine(join(root.path, "data"));
    await using _up = await machine.start(url, "up", "--nodes", "1", "--port", String(port), "--data", machine.data);
    await machine.run("ledger", "submit", '{"order":"first"}', "--url", url);
    expect(await machine.run("ledger", "rotate", "node1", "--dir", machine.data, "--url", url)).toContain("node1");
  }, 120_000);

  test("the demo keeps its nodes in the working directory, and removes them", async () => {
    using root = temporaryDirectory();
    const machine = new Machine(join(root.path, "data"));
    const demo = Bun.spawn(machine.command(["demo"]), { stdio: ["ignore", "ignore", "pipe"], env: cleanEnvironment() });
    try {
      const hasLog = (): boolean =>
        readdirSync(machine.data, { recursive: true, encoding: "utf8" }).some((name) => name.endsWith("wal"));
      await eventually(() => hasLog() || demo.exitCode !== null, { what: "a node starts", deadlineMs: 60_000 });
      expect(demo.exitCode).toBeNull();
    } finally {
      demo.kill("SIGTERM");
      await demo.exited;
    }
    expect(readdirSync(machine.data)).toEqual([]);
  }, 120_000);
});
