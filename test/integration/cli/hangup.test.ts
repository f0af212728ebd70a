/** Tests what SIGHUP and a closed terminal do to `serve` and `up`. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { NodeClient } from "../../support/cluster/node-client.ts";
import { cleanEnvironment, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

let directory: ReturnType<typeof temporaryDirectory>;
let port: number;
const children: Bun.Subprocess[] = [];
const at = (name: string): string => join(directory.path, name);
const serve = (...flags: string[]): string[] => [
  ...sourceProgram,
  ...["serve", "--listen", `127.0.0.1:${port}`, "--data", at("data"), ...flags],
];
const up = (): string[] => [...sourceProgram, "up", "--nodes", "1", "--port", String(port), "--data", at("data")];

beforeEach(() => {
  directory = temporaryDirectory();
  port = freePorts(1)[0]!;
});
afterEach(async () => {
  for (const child of children.splice(0)) {
    child.kill("SIGTERM");
    await child.exited;
  }
  directory[Symbol.dispose]();
});

/** Starts a command whose output goes to a file. */
function start(command: string[]): Bun.Subprocess {
  const child = Bun.spawn(command, { env: cleanEnvironment(), stdout: Bun.file(at("log")), stdin: "ignore" });
  children.push(child);
  return child;
}

/** Waits for the `count`th line of the output that has the text. */
async function logged(text: string, count = 1): Promise<string> {
  const found = (): string | undefined =>
    readFileSync(at("log"), "utf8")
      .split("\n")
      .slice(0, -1)
      .filter((line) => line.includes(text))[count - 1];
  await eventually(() => found() !== undefined, { deadlineMs: 30_000, what: text });
  return found()!;
}

function ready(): Promise<unknown> {
  const client = new NodeClient(`http://127.0.0.1:${port}`);
  return eventually(async () => (await client.call("GET", "/readyz")).status === 200, {
    deadlineMs: 30_000,
    what: "ready",
  });
}

test("SIGHUP reloads a node's certificate and log settings, and names what needs a restart", async () => {
  await cli(["init", at("keys"), "--nodes", `node1=127.0.0.1:${port + 1000}`]);
  const settings = (text: string): void => writeFileSync(at("config"), `peer-tls = "require"\n${text}\n`);
  settings("");
  const node = start(serve("--config", at("config"), "--tls", at("keys/node1.tls.pem"), "--tokens", "accept"));
  await ready();
  let hangups = 0;
  const reload = (): Promise<string> => {
    node.kill("SIGHUP");
    return logged("SIGHUP", ++hangups);
  };
  expect(JSON.parse(await reload())).toMatchObject({ level: "info", reloaded: ["tls"], needs_restart: [] });

  settings('log-level = "debug"\ncache-mib = 7');
  writeFileSync(at("keys/access.json"), "{}");
  expect(JSON.parse(await reload())).toMatchObject({
    level: "warn",
    reloaded: ["log-level", "tls"],
    needs_restart: ["access", "cache-mib"],
  });

  settings('log-level = "loud"');
  writeFileSync(at("keys/node1.tls.pem"), "");
  expect(JSON.parse(await reload())).toMatchObject({ reloaded: [], failed: ["config", "tls"] });
  expect(await logged("keeping the former settings")).toContain("must be one of");

  settings('log-format = "text"');
  expect(await reload()).toMatch(/^\d\d:\d\d.* warn /);
  await ready();
  node.kill("SIGTERM");
  expect(await node.exited).toBe(0);
});

test("SIGHUP leaves a node running that is still starting, also under nohup", async () => {
  const node = start(["nohup", ...serve("--join", `127.0.0.1:${freePorts(1)[0]}`)]);
  await logged("has not joined yet");
  node.kill("SIGHUP");
  await logged("SIGHUP");
  node.kill("SIGTERM");
  expect(await node.exited).toBe(0);
});

test("up passes SIGHUP on to its nodes", async () => {
  const cluster = start(up());
  await ready();
  cluster.kill("SIGHUP");
  await logged("needs_restart");
  await ready();
  expect(readFileSync(at("log"), "utf8")).not.toContain("restarting");
});

test.each([
  ["serve", serve],
  ["up", up],
])("%s survives SIGHUP at a terminal, and stops in order when the terminal closes", async (_name, command) => {
  // The output goes to a file, so that it can be read after the terminal has closed.
  const child = Bun.spawn(["sh", "-c", 'exec "$@" >"$0"', at("log"), ...command()], {
    env: cleanEnvironment(),
    terminal: {},
  });
  children.push(child);
  await ready();
  child.kill("SIGHUP");
  await logged("needs_restart");
  await ready();
  child.terminal!.close();
  expect(await child.exited).toBe(0);
  await logged("the terminal was closed");
});
