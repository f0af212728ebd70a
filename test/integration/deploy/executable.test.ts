/** Tests the built executable. `npm run build` builds it, and so does `npm test` before this suite. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { plants } from "../../planted/plants.ts";
import { TIMEOUTS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { projectRoot } from "../../support/source-files.ts";

const executable = join(projectRoot, "dist/mufakat");
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "mufakat-executable-"));
});

afterEach(() => {
  rmSync(folder, { recursive: true, force: true });
});

function run(...inputs: readonly string[]): { code: number | null; stdout: string; stderr: string } {
  const { exitCode, stdout, stderr } = Bun.spawnSync([executable, ...inputs], { cwd: folder, env: environment() });
  return { code: exitCode, stdout: stdout.toString(), stderr: stderr.toString() };
}

/** Returns this process's environment without the variables that configure a node. */
function environment(): Record<string, string | undefined> {
  const foreign = /^(MUFAKAT_|PORT$|NODE_ID$|ALL_NODES$|REDIS_)/;
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !foreign.test(name)));
}

describe("the executable", () => {
  test("prints its version, its commit and Bun's version", () => {
    const { code, stdout } = run("version", "--json");
    expect(code).toBe(0);
    const said = JSON.parse(stdout) as { commit: string | null };
    expect(said).toMatchObject({ version: packageJson.version, bun: packageJson.devDependencies.bun });
    const inGit = existsSync(join(projectRoot, ".git"));
    expect(said.commit).toEqual(inGit ? expect.stringMatching(/^[0-9a-f]{12}$/) : null);
  });

  test("shows help and refuses an unknown command", () => {
    expect(run("--help")).toMatchObject({ code: 0, stderr: "" });
    expect(run("serv")).toMatchObject({ code: 64, stdout: "" });
  });

  test("reports an unknown flag like the source does, although its class names are minified", () => {
    expect(run("serve", "--peer-lisen", "x").stderr).toBe(
      "mufakat: unknown flag --peer-lisen (did you mean --peer-listen?); see --help.\n",
    );
  });

  test("contains no planted fault and has no --plant flag", () => {
    const program = readFileSync(executable);
    expect(program.includes("lock_held")).toBe(true);
    expect(Object.keys(plants).filter((name) => program.includes(name))).toEqual([]);
    expect(run("sim", "--plant", "lying-disk").code).toBe(64);
  });

  test("checks a configuration without creating a data directory", () => {
    const { code, stdout } = run("serve", "--check", "--peers", "node1=127.0.0.1:9001");
    expect(code).toBe(0);
    expect(stdout).toContain("1 of 1: no node may fail");
    expect(existsSync(join(folder, ".mufakat"))).toBe(false);
  });

  test("refuses a bad start with one sentence and exit code 78", () => {
    const { code, stdout, stderr } = run("serve", "--listen", "0.0.0.0:8001");
    expect({ code, stdout }).toEqual({ code: 78, stdout: "" });
    expect(stderr).toMatch(/^mufakat: [^\n]+\.\n$/);
  });

  test("ignores bunfig.toml, .env and other project files in the working directory", async () => {
    const trap = join(folder, "trapped");
    writeFileSync(
      join(folder, "trap.ts"),
      `require("node:fs").writeFileSync(${JSON.stringify(trap)}, ""); process.exit(99);`,
    );
    writeFileSync(join(folder, "bunfig.toml"), 'preload = ["./trap.ts"]\n[run]\npreload = ["./trap.ts"]\n');
    for (const name of [".env", ".env.production", ".env.local"]) {
      writeFileSync(join(folder, name), "MUFAKAT_LISTEN=0.0.0.0:1\nMUFAKAT_ID=stray\nPORT=1\n");
    }
    writeFileSync(join(folder, "package.json"), "{ this is not JSON");
    writeFileSync(join(folder, "tsconfig.json"), "neither is this");

    expect(run("serve", "--check")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("clients   127.0.0.1:8001"),
    });

    const inputs = ["serve", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--log-format", "json"];
    const node = Bun.spawn([executable, ...inputs], {
      cwd: folder,
      env: environment(),
      stdio: ["ignore", "pipe", "pipe"],
    });
    try {
      const listening = await firstLine(node.stdout, '"listening"');
      const { address, node: id } = JSON.parse(listening) as { address: string; node: string };
      expect(id).toBe("node1");
      await eventually(
        async () => ((await (await fetch(`http://${address}/`)).json()) as { role: string }).role === "leader",
        { what: "the node becomes leader" },
      );
    } finally {
      node.kill("SIGTERM");
    }
    expect(await node.exited).toBe(0);
    expect(existsSync(trap)).toBe(false);
  });

  test("differs from plain Bun, which runs the preload in bunfig.toml", () => {
    const trap = join(folder, "trapped");
    writeFileSync(join(folder, "trap.ts"), `require("node:fs").writeFileSync(${JSON.stringify(trap)}, "");`);
    writeFileSync(join(folder, "bunfig.toml"), 'preload = ["./trap.ts"]\n');
    writeFileSync(join(folder, "empty.ts"), "");
    Bun.spawnSync([process.execPath, "empty.ts"], { cwd: folder });
    expect(existsSync(trap)).toBe(true);
  });

  test("starts in a directory that was deleted", () => {
    const script = 'mkdir gone && cd gone && rmdir ../gone && exec "$0" version';
    const { exitCode, stdout } = Bun.spawnSync(["bash", "-c", script, executable], { cwd: folder, env: environment() });
    expect([exitCode, stdout.toString()]).toEqual([0, expect.stringMatching(/^mufakat /)]);
  });

  test.each(["serve --check", "up", "init keys --nodes node1=127.0.0.1:9001", "restore /dev/null"])(
    "%s refuses a relative path when the working directory was deleted",
    (command) => {
      const script = `mkdir gone && cd gone && rmdir ../gone && exec "$0" ${command}`;
      const { exitCode, stderr } = Bun.spawnSync(["bash", "-c", script, executable], {
        cwd: folder,
        env: environment(),
        timeout: 10_000,
      });
      expect([exitCode, stderr.toString()]).toEqual([
        78,
        expect.stringContaining("working directory, which was deleted"),
      ]);
    },
  );

  test("runs a whole cluster with up", async () => {
    const [port = 0] = freePorts(3);
    const cluster = Bun.spawn([executable, "up", "--nodes", "3", "--port", String(port)], {
      cwd: folder,
      env: { ...environment(), ...TIMEOUTS },
      stdio: ["ignore", "pipe", "pipe"],
    });
    try {
      await firstLine(cluster.stdout, "leads in term");
      // On a slow machine, `up` reports as soon as a majority is ready.
      const isWhole = () => {
        const { code, stdout } = run("status", "--url", `http://127.0.0.1:${port + 2}`);
        return code === 0 && stdout.includes("3 of 3 nodes answer, leader node");
      };
      await eventually(isWhole, { deadlineMs: 60_000, what: "all three nodes to answer" });
      expect(run("healthcheck", "--url", `http://127.0.0.1:${port}`)).toMatchObject({ code: 0 });
    } finally {
      cluster.kill("SIGINT");
    }
    expect(await cluster.exited).toBe(0);
    expect(existsSync(join(folder, ".mufakat/node3"))).toBe(true);
  });
});

/** Returns the first line that contains `text`. Keeps draining the stream so that the process never blocks. */
async function firstLine(stream: ReadableStream<Uint8Array>, text: string): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const read = async (): Promise<void> => {
    let seen = "";
    const decoder = new TextDecoder();
    for await (const chunk of stream) {
      seen += decoder.decode(chunk, { stream: true });
      const line = seen.split("\n").find((candidate) => candidate.includes(text));
      if (line !== undefined) resolve(line);
    }
    reject(new Error(`the output ended without "${text}":\n${seen}`));
  };
  void read();
  return await promise;
}
