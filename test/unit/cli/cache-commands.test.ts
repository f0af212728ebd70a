import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type { CliContext } from "../../../src/cli/context.ts";
import { CacheError } from "../../../src/node/engine/cache/cache-backend.ts";
import { CacheNode } from "../../support/cache/cache-node.ts";
import { cli, TestSignals } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";

let node: CacheNode;

beforeEach(() => {
  node = new CacheNode();
});

afterEach(async () => {
  await node[Symbol.asyncDispose]();
});

const run = (inputs: readonly string[], parts: Partial<CliContext> = {}) =>
  cli(["cache", ...inputs], { environment: { MUFAKAT_URL: node.url }, ...parts });
const cache = (...inputs: string[]) => run(inputs);
const input = (bytes: string | Uint8Array<ArrayBuffer>): Partial<CliContext> => ({
  input: () => new Blob([bytes]).stream(),
});

describe("cache set and get", () => {
  test("preserve JSON from an argument or standard input byte for byte", async () => {
    const written = await cache("set", "a/b", '{ "n": 12345678901234567890 }');
    expect(written).toMatchObject({ code: 0, stderr: "" });
    expect(await cache("get", "a/b")).toEqual({ code: 0, stdout: '{ "n": 12345678901234567890 }\n', stderr: "" });
    await run(["set", "x"], input("[1,\n 2]\n"));
    expect((await cache("get", "x")).stdout).toBe("[1,  2]\n");
    const shown: unknown = JSON.parse((await cache("get", "a/b", "--json")).stdout);
    expect(shown).toMatchObject({ key: "a/b", version: written.stdout.trim(), line_state: "M", served_by: "local" });
  });

  test("accept other content with --type", async () => {
    const bytes = Uint8Array.of(0, 255, 10, 13, 128);
    await run(["set", "logo", "--type", "image/png"], input(bytes));
    const printed: Uint8Array[] = [];
    const { code, stdout } = await run(["get", "logo"], { outputBytes: (part) => void printed.push(part) });
    expect([code, stdout]).toEqual([0, ""]);
    expect(Uint8Array.from(Buffer.concat(printed))).toEqual(bytes);
  });

  test("accept input that starts with a byte order mark", async () => {
    await run(["set", "x"], input(new TextEncoder().encode('\ufeff{"id":12345678901234567890}')));
    expect((await cache("get", "x")).stdout).toBe('{"id":12345678901234567890}\n');
  });

  test("report invalid JSON and missing keys", async () => {
    const text = await cache("set", "x", "hello");
    expect([text.code, text.stderr]).toEqual([
      65,
      'mufakat: the value is not JSON: line 1, column 1: unexpected "h": strings need straight double quotes. Other content needs --type, such as --type text/plain.\n',
    ]);
    const absent = await cache("get", "x", "--json");
    expect(absent.code).toBe(1);
    expect(JSON.parse(absent.stderr)).toMatchObject({ error: { code: "absent" } });
    node.cache.read = async () => "unreachable";
    expect((await cache("get", "x")).code).toBe(69);
    node.cache.read = () => Promise.reject(new CacheError("store_unavailable"));
    expect((await cache("get", "x")).code).toBe(69);
    expect((await cache("get", "..")).code).toBe(64);
  });

  test("apply --if-version and --ttl", async () => {
    const { stdout } = await cache("set", "x", "1", "--if-version", "none", "--ttl", "60");
    const version = stdout.trim();
    expect(await node.cache.read("x")).toMatchObject({ version, expiresInMs: expect.any(Number) });
    expect((await cache("set", "x", "2", "--if-version", "none")).code).toBe(1);
    expect((await cache("set", "x", "2", "--if-version", version)).code).toBe(0);
    expect((await cache("del", "x", "--if-version", version)).code).toBe(1);
    expect((await cache("del", "x")).stdout).toBe("deleted x\n");
    expect((await cache("del", "x")).stdout).toBe("there was no value for x\n");
  });

  test("do not retry a write with an unknown outcome", async () => {
    let asked = 0;
    node.intercept = (request) => {
      if (request.method !== "PUT") return undefined;
      asked += 1;
      return Response.json({ error: { code: "outcome_unknown", message: "Not seen." } }, { status: 504 });
    };
    const { code, stderr } = await cache("set", "x", "1");
    expect([code, asked]).toEqual([69, 1]);
    expect(stderr).toContain("may have taken effect");
  });
});

describe("cache watch", () => {
  test("prints each new value and each deletion until a signal arrives", async () => {
    const signals = new TestSignals();
    let stdout = "";
    let stderr = "";
    const streams = {
      stdout: { write: (text: string) => void (stdout += text) },
      stderr: { write: (text: string) => void (stderr += text) },
    };
    const watching = run(["watch", "x", "--interval", "0.01"], { signals, process: streams });
    await eventually(() => stderr.includes("The key has no value"), { what: "the first poll" });
    for (const value of ["1", '"b"']) {
      await cache("set", "x", value);
      await eventually(() => stdout.endsWith(`${value}\n`), { what: value });
    }
    signals.send("SIGINT");
    expect((await watching).code).toBe(0);
    expect(stdout).toBe('1\n"b"\n');
  });
});

describe("cache stats", () => {
  test("lists every node, including unreachable ones", async () => {
    await cache("set", "x", "1");
    await cache("get", "x");
    const { stdout, code } = await cache("stats");
    expect(code).toBe(0);
    expect(stdout).toMatch(/node +entries +MiB +M +E +S +hits/);
    expect(stdout).toMatch(/node1 +1 +0\.0 +1 +0 +0 +1 +0 +0 +100\.0 % +0 +0/);
    expect(stdout).toMatch(/node2 +unreachable/);
    const { nodes } = JSON.parse((await cache("stats", "--json")).stdout) as { nodes: object[] };
    expect(nodes).toMatchObject([
      { node: "node1", entries: 1 },
      { node: "node2", reachable: false },
      { node: "node3" },
    ]);
  });
});
