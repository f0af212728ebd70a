/** Checks the conventions that every command must follow. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import { exitCode } from "../../../src/cli/support/exit-code.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { commandsUnder } from "../../support/cli/command-tree.ts";
import { LockNode } from "../../support/locks/lock-node.ts";
import { success } from "../../support/cluster/node-client.ts";
import { projectRoot } from "../../support/source-files.ts";

const commands = await loadCommands();

/** Commands that print a child process's output. */
const withoutJson = ["lock run"];

const tree = commandsUnder(commands);
const reference = (page: string) => readFileSync(join(projectRoot, "docs/reference", page), "utf8");
const documentation = reference("commands.md");
const sections = `${documentation}${reference("settings.md")}`.split("\n## ");

/** Returns the section of the reference under a heading. */
function sectionOf(heading: string): string {
  return sections.find((section) => section.startsWith(`${heading}\n`)) ?? "";
}

describe("every command", () => {
  test("is found by the walk", () => {
    expect(tree.map((command) => command.name)).toEqual([
      "up",
      "serve",
      "status",
      "lock run",
      "lock ls",
      "lock release",
      "session ls",
      "session close",
      "semaphore ls",
      "semaphore show",
      "semaphore release",
      "queue publish",
      "queue receive",
      "queue ack",
      "queue nack",
      "queue extend",
      "queue peek",
      "queue show",
      "queue search",
      "queue errors",
      "queue stats",
      "queue workers",
      "queue ls",
      "queue drop",
      "queue purge",
      "queue delete",
      "queue redrive",
      "queue settings",
      "queue defaults",
      "queue pause",
      "queue resume",
      "queue push set",
      "queue push show",
      "queue push stop",
      "queue schedule set",
      "queue schedule ls",
      "queue schedule rm",
      "jobs ls",
      "jobs add",
      "jobs show",
      "jobs wait",
      "jobs logs",
      "jobs search",
      "jobs errors",
      "jobs failures",
      "jobs retry",
      "jobs rm",
      "jobs edit",
      "jobs promote",
      "jobs cancel",
      "jobs pause",
      "jobs resume",
      "jobs schedulers set",
      "jobs schedulers ls",
      "jobs schedulers rm",
      "jobs bound",
      "jobs purge",
      "topic publish",
      "topic listen",
      "topic subscribe",
      "topic unsubscribe",
      "topic configure",
      "topic stats",
      "topic ls",
      "store get",
      "store set",
      "store delete",
      "store increment",
      "store keys",
      "store watch",
      "store export",
      "store import",
      "store stats",
      "store ls",
      "store drop",
      "cache get",
      "cache set",
      "cache del",
      "cache watch",
      "cache stats",
      "ledger submit",
      "ledger get",
      "ledger tail",
      "ledger export",
      "ledger verify",
      "ledger status",
      "ledger evidence",
      "ledger rotate",
      "ledger add",
      "ledger remove",
      "ledger continue",
      "cluster add",
      "cluster remove",
      "cluster recover",
      "cluster replace",
      "cluster replicas",
      "cluster transfer",
      "ring show",
      "init",
      "certs issue",
      "certs show",
      "certs renew",
      "certs secret",
      "token create",
      "token ls",
      "token revoke",
      "token bootstrap",
      "token env",
      "token sqs-key",
      "audit tail",
      "audit verify",
      "backup",
      "backups list",
      "backups stage",
      "backups cat",
      "backups wait",
      "restore",
      "recover",
      "healthcheck",
      "bench locks",
      "bench queue",
      "bench cache",
      "bench ledger",
      "sim",
      "demo",
      "completion bash",
      "version",
      "licenses",
    ]);
  });

  test("has --json, except lock run", () => {
    const without = tree.filter((command) => !command.flags.includes("--json")).map((command) => command.name);
    expect(without).toEqual(withoutJson);
  });

  test("has all its flags in the reference, and a link in the index", () => {
    for (const { name, flags } of tree) {
      const shared =
        name === "up" || name === "serve" ? [`Settings of \`${name}\``, "Settings of `serve` and `up`"] : [];
      const text = [`mufakat ${name}`, ...shared].map(sectionOf).join("\n");
      const documented = text.match(/(?<=^\| `)--[a-z-]+|(?<=\[)--(?:url|ca|token-file)\b/gm) ?? [];
      const expected = flags.filter((flag) => flag !== "--json");
      expect({ name, flags: documented.toSorted() }).toEqual({ name, flags: expected.toSorted() });
      expect(documentation).toContain(`](#mufakat-${name.replaceAll(" ", "-")})`);
    }
  });

  test("lists its exit codes in --help", async () => {
    for (const { name } of tree) expect((await cli([...name.split(" "), "--help"])).stdout).toMatch(/^Exit codes: /m);
  });

  test("rejects an invalid flag value with 64 and names the flag", async () => {
    // An invalid setting of `serve` or `up` exits with 78, even if it came from a flag.
    const unfit: Readonly<Record<string, string>> = {
      SECONDS: "5x",
      N: "high",
      CODE: "256",
      HOW: "x",
      STATE: "x",
      VERSION: "a b",
    };
    const refused: string[] = [];
    for (const { name, placeholders } of tree.filter(({ name }) => name !== "serve" && name !== "up")) {
      for (const [flag, placeholder] of placeholders) {
        const value = unfit[placeholder];
        if (value === undefined) continue;
        const { code, stderr } = await cli([
          ...name.split(" "),
          flag,
          value,
          ...(name === "lock run" ? ["--", "true"] : []),
        ]);
        expect({ name, flag, code, stderr }).toEqual({ name, flag, code: 64, stderr: expect.stringContaining(flag) });
        refused.push(flag);
      }
    }
    expect(refused).toEqual(
      expect.arrayContaining(["--delay", "--priority", "--ttl", "--max", "--wait", "--rate-limit", "--state"]),
    );
  });

  test("refuses an unknown flag with 64 and, under --json, one line of JSON", async () => {
    for (const { name } of tree) {
      const separator = name === "lock run" ? ["--", "true"] : [];
      const { code, stdout, stderr } = await cli([...name.split(" "), "--json", "--no-such-flag", ...separator]);
      const [line = ""] = stderr.split("\n");
      expect({ name, code, stdout, error: JSON.parse(line) as unknown }).toMatchObject({
        name,
        code: 64,
        stdout: "",
        error: { error: { code: "usage" } },
      });
    }
  });
});

describe("docs/reference/commands.md", () => {
  test("has every exit code in its table, and no other", () => {
    const table = sectionOf("Exit codes");
    const documented = [...table.matchAll(/^\| (\d+)( \+ n)? \|/gm)].map(([, code]) => Number(code));
    expect(documented).toEqual(Object.values(exitCode).toSorted((a, b) => a - b));
  });
});

describe("an error under --json", () => {
  let node: LockNode;

  beforeAll(() => {
    node = new LockNode();
  });

  afterAll(() => node.stop());

  async function errorOf(inputs: readonly string[], parts: Parameters<typeof cli>[1] = {}) {
    const { code, stdout, stderr } = await cli([...inputs, "--json"], parts);
    expect(stdout).toBe("");
    expect(stderr).toMatch(/^\{[^\n]*\}\n$/);
    return { exit: code, ...(JSON.parse(stderr) as { error: object }).error };
  }

  test("from a node keeps the node's code and details", async () => {
    success(await node.client.acquire("r", { owner: "a" }));
    const environment = { MUFAKAT_URL: node.url };
    expect(await errorOf(["lock", "release", "r", "--owner", "b"], { environment })).toMatchObject({
      exit: 1,
      code: "not_owner",
      message: "The lock is held by another client.",
    });
    expect(await errorOf(["lock", "release", "q", "--owner", "b"], { environment })).toMatchObject({
      exit: 1,
      code: "not_held",
    });
    const token = ["--fencing-token", "9999"];
    expect(await errorOf(["lock", "release", "r", "--owner", "a", ...token], { environment })).toMatchObject({
      exit: 1,
      code: "stale_token",
    });
  });

  test("from the CLI has one of the CLI's codes", async () => {
    const nowhere = ["--url", "http://127.0.0.1:1"];
    expect(await errorOf(["status", ...nowhere])).toMatchObject({ exit: 69, code: "unreachable" });
    expect(await errorOf(["session", "ls", ...nowhere])).toMatchObject({ exit: 69, code: "unreachable" });
    expect(await errorOf(["cluster", "transfer", ...nowhere])).toMatchObject({ exit: 69, code: "unreachable" });
    expect(await errorOf(["lock", "ls", "--url", "x"])).toMatchObject({ exit: 78, code: "configuration" });
    expect(await errorOf(["serve", "--listen", "x"])).toMatchObject({ exit: 78, code: "configuration" });
    expect(await errorOf(["up", "--nodes", "x"])).toMatchObject({ exit: 78, code: "configuration" });
    expect(await errorOf(["lock", "release", "r"])).toMatchObject({ exit: 64, code: "usage" });
    expect(await errorOf(["no-such-command"])).toMatchObject({ exit: 64, code: "usage" });
    const startNode = () => Promise.reject(new Error("a defect"));
    expect(await errorOf(["serve"], { startNode })).toMatchObject({
      exit: 70,
      code: "unexpected",
      message: expect.stringContaining("a defect"),
    });
  });

  test("from a leaderless node keeps its code and exits 69", async () => {
    const body = { detail: "x", error: { code: "no_leader", message: "No leader." } };
    const member = {
      node_id: "n",
      replica: 1,
      role: "voter",
      address: null,
      peer_address: "127.0.0.1:1",
      connected: true,
      is_leader: false,
      disk: "ok",
      match_index: null,
    };
    const cluster = {
      cluster_name: "c",
      cluster_id: "c",
      node_id: "n",
      incarnation: "i",
      version: "0",
      members: [member],
      groups: [],
      lease_time_ms: 0,
      as_of_index: 0,
    };
    await using server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: (request) =>
        new URL(request.url).pathname === "/cluster" ? Response.json(cluster) : Response.json(body, { status: 503 }),
    });
    expect(await errorOf(["lock", "ls", "--url", `http://127.0.0.1:${server.port}`])).toMatchObject({
      exit: 69,
      code: "no_leader",
      message: expect.stringContaining("No leader."),
    });
  });

  test("is not requested by a --json after --", async () => {
    const { stderr } = await cli(["lock", "release", "--", "--json"]);
    expect(stderr).toStartWith("mufakat: ");
  });
});

describe("the result under --json", () => {
  test("of healthcheck reports a failure on standard output", async () => {
    await using node = new LockNode();
    const alive = await cli(["healthcheck", "--json", "--url", node.url]);
    expect(alive.code).toBe(0);
    expect(JSON.parse(alive.stdout)).toEqual({ url: node.url, alive: true, reason: null });
    const gone = await cli(["healthcheck", "--json", "--url", "http://127.0.0.1:1"]);
    expect(gone.code).toBe(1);
    expect(JSON.parse(gone.stdout)).toMatchObject({ alive: false, reason: expect.stringContaining("does not answer") });
  });

  test("of sim is a line for each run", async () => {
    const runs = await cli(["sim", "--json", "--seeds", "2", "--events", "50", "--nodes", "1"]);
    expect(runs.code).toBe(0);
    const lines = runs.stdout.trimEnd().split("\n");
    expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject([
      { seed: 0, nodes: 1, hash: expect.any(String), virtual_ms: expect.any(Number), ends: {}, failure: null },
      { seed: 1, nodes: 1, failure: null },
    ]);
  });
});
