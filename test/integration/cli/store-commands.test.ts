/** Runs the `store` commands against a real node. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCli } from "../../../src/cli/application.ts";
import type { CliContext } from "../../../src/cli/context.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { cli, cliContext, type CliRun, TestSignals } from "../../support/cli/cli-context.ts";
import { type Interceptor, interceptingNode } from "../../support/cli/intercepting-node.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const LARGE = '{"id": 12345678901234567890, "price": 1.10}';
const PRETTY = '{\r\n\t"a": 1\n}';
const HOSTILE = "a\u009b2J\u202e\nb";
const CONTROLS = /[\u009b\u202e]/;

let nodes: ProcessCluster;
let cluster: Cluster;
/** Each test has two new stores. Its command lines call them `S` and `COPY`. */
let store: string;
let copy: string;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  cluster = connect(nodes.url("node1"));
});
beforeEach(() => void ([store, copy] = [crypto.randomUUID(), crypto.randomUUID()]));
afterAll(async () => {
  await cluster?.close();
  await nodes?.[Symbol.asyncDispose]();
});

type Line = string | readonly string[];

function wordsOf(line: Line, url = nodes.url("node1")): string[] {
  const words = typeof line === "string" ? line.split(" ") : line;
  return ["store", ...words.map((word) => (word === "S" ? store : word === "COPY" ? copy : word)), "--url", url];
}

const run = (line: Line, parts: Partial<CliContext> = {}): Promise<CliRun> => cli(wordsOf(line), parts);
const json = async (line: string): Promise<unknown> => JSON.parse((await run(`${line} --json`)).stdout) as unknown;
const input = (text: string | Uint8Array<ArrayBuffer>): Partial<CliContext> => ({
  input: () => new Blob([text]).stream(),
});
const set = (key: string, value: unknown, ttl?: number) => cluster.call("stores.set", { store, key, value, ttl });
const size = async (name = store): Promise<number> => (await cluster.call("stores.stats", { store: name })).keys;
const keyAt = (at: number): string => `k${String(at).padStart(5, "0")}`;
const numbers = (count: number): string =>
  Array.from({ length: count }, (_, at) => `{"key":"${keyAt(at)}","value":${at}}\n`).join("");

async function runThrough(intercept: Interceptor, line: string, parts: Partial<CliContext> = {}): Promise<CliRun> {
  await using proxy = interceptingNode(nodes.url("node1"), intercept);
  return await cli(wordsOf(line, `127.0.0.1:${proxy.port}`), parts);
}

/** Runs `act` before the `nth` request whose path ends in `end`. */
function before(end: string, nth: number, act: () => unknown): Interceptor {
  let seen = 0;
  return async (path, forward) => {
    if (path.endsWith(end) && ++seen === nth) await act();
    return forward();
  };
}

/** Loses the reply to the first request whose path ends in `end`. */
function losingReply(end: string): Interceptor {
  let seen = 0;
  return async (path, forward) => {
    const reply = await forward();
    return path.endsWith(end) && ++seen === 1 ? new Response("gateway timeout", { status: 504 }) : reply;
  };
}

function exportedEntries(text: string): Map<string, { value: unknown; ttl?: number }> {
  const lines = text.trimEnd().split("\n").slice(1, -1);
  return new Map(
    lines.map((line) => JSON.parse(line) as { key: string; value: unknown }).map((each) => [each.key, each]),
  );
}

describe("a key", () => {
  test.each([LARGE, PRETTY, "-5", "null"])("keeps the value %j byte for byte", async (value) => {
    await run(["set", "S", "k", value]);
    expect((await run("get S k")).stdout).toBe(`${value}\n`);
  });

  test("is printed with its version and its exact value by --json", async () => {
    const version = (await run("set S k", input(`${LARGE}\n`))).stdout.trim();
    const { stdout } = await run("get S k --json");
    expect(stdout).toContain(`"value":${LARGE}`);
    expect(JSON.parse(stdout)).toMatchObject({ key: "k", version });
  });

  test("that is missing fails get, which names it", async () => {
    expect(await run("get S nothing")).toMatchObject({ code: 1, stderr: expect.stringContaining('no key "nothing"') });
  });

  test("is not set to text that is no JSON", async () => {
    expect(await run("set S k hello")).toMatchObject({ code: 65, stderr: expect.stringContaining("double quotes") });
  });

  test("keeps its TTL with --keep-ttl", async () => {
    await run("set S k 1 --ttl 1h");
    await run("set S k 2 --keep-ttl");
    expect(await json("get S k")).toMatchObject({ value: 2, expires_in_ms: expect.any(Number) });
  });

  test.each(["set S k 2 --if-version none", "delete S k --if-version 1"])("is guarded in %s", async (line) => {
    await set("k", 1);
    expect((await run(line)).code).toBe(1);
    expect((await run("get S k")).stdout).toBe("1\n");
  });

  test("is deleted once", async () => {
    await set("k", 1);
    expect(await json("delete S k")).toMatchObject({ existed: true });
    expect(await json("delete S k")).toMatchObject({ existed: false });
  });

  test("is incremented within its bounds", async () => {
    expect((await run("increment S n --by 3")).stdout).toBe("3\n");
    expect((await run("increment S n --by -2 --min 0")).stdout).toBe("1\n");
    expect((await run("increment S n --by -2 --min 0")).code).toBe(1);
  });

  test("is incremented once although a reply is lost", async () => {
    expect((await runThrough(losingReply("/increment"), "increment S n")).stdout).toBe("1\n");
  });
});

test.each(["delete S", "drop S k", "get S ..", "get .. k", "increment S n --min 2 --max 1", "set S k 1 --ttl 0"])(
  "store %s is a usage error, and changes nothing",
  async (line) => {
    await set("k", 7);
    expect((await run(line)).code).toBe(64);
    expect((await run("keys S --values")).stdout).toBe("k\t7\n");
  },
);

describe("keys", () => {
  test("goes through all pages, in either direction", async () => {
    await run("import S", input(numbers(2_100)));
    const all = Array.from({ length: 2_100 }, (_, at) => `${keyAt(at)}\n`);
    expect((await run("keys S")).stdout).toBe(all.join(""));
    expect((await run("keys S --reverse --limit 1001")).stdout).toBe(all.toReversed().slice(0, 1_001).join(""));
  });

  test("keeps to its prefix and bounds", async () => {
    for (const key of ["a", "b1", "b2", "b3", "c"]) await set(key, 1);
    expect((await run("keys S --prefix b --after b1 --before d")).stdout).toBe("b2\nb3\n");
  });

  test("prints each key and value on one harmless line", async () => {
    await run(["set", "S", HOSTILE, PRETTY]);
    expect((await run("keys S --values")).stdout).toBe('a\ufffd2J\ufffd\ufffdb\t{  "a": 1 }\n');
  });
});

describe("watch", () => {
  const position = async (): Promise<string> => (await cluster.call("stores.changes", { store })).next;

  test("prints new changes with its prefix, safely on a terminal, until a signal", async () => {
    await set("a:old", 0);
    const output = { stdout: "", stderr: "" };
    const signals = new TestSignals();
    const streams = {
      stdout: { write: (text: string) => void (output.stdout += text), isTTY: true },
      stderr: { write: (text: string) => void (output.stderr += text) },
    };
    const code = runCli(wordsOf("watch S --prefix a:"), cliContext(streams, { signals }));
    await eventually(() => output.stderr.includes("watching"), { what: "the start" });
    await set("b", 1);
    await set("a:new", "\u009b");
    await cluster.call("stores.delete", { store, key: "a:old" });
    await eventually(() => output.stdout.includes("a:old"), { what: "the deletion" });
    signals.send("SIGINT");
    expect(await code).toBe(0);
    expect(output.stdout).toBe('a:new\t"\\u009b"\na:old\n');
  });

  test("does not stop inside a transaction", async () => {
    const after = await position();
    const operations = ["a", "b"].map((key) => ({ op: "set" as const, key, value: 1 }));
    await cluster.call("stores.transaction", { store, operations });
    await set("c", 1);
    expect((await run(`watch S --after ${after} --count 1`)).stdout).toBe("a\t1\nb\t1\n");
  });

  test("fails at a gap", async () => {
    await set("a", 1);
    const after = await position();
    await cluster.call("stores.drop", { store });
    const { code, stderr } = await run(`watch S --after ${after} --json`);
    expect(code).toBe(1);
    expect(JSON.parse(stderr)).toMatchObject({ error: { details: { gap: { after } } } });
  });
});

describe("a whole store", () => {
  test("with blocked effects is named by ls, stats and status", async () => {
    await cluster.call("queues.configure", { queue: copy, max_messages: 1 });
    const operations = [1, 2, 3].map((data) => ({ op: "publish" as const, queue: copy, data }));
    await cluster.call("stores.transaction", { store, operations });
    const blocked = async () => (await cluster.call("stores.stats", { store })).blocked_effects;
    await eventually(async () => (await blocked()) === 2, { what: "the blocked effects" });
    expect((await run("ls --blocked --names")).stdout).toBe(`${store}\n`);
    expect((await run("stats S")).stdout).toContain(`queue ${copy}: The queue is full`);
    const status = ["status", "--url", nodes.url("node1")];
    expect((await cli(status)).stdout).toContain(`mufakat store stats ${store}`);
    expect(JSON.parse((await cli([...status, "--json"])).stdout)).toMatchObject({
      blocked_stores: [{ store, blocked_effects: 2 }],
    });
    expect(await (await fetch(`${nodes.url("node1")}/metrics`)).text()).toContain(
      `mufakat_store_blocked_effects{store="${store}"} 2`,
    );
    await cluster.call("queues.configure", { queue: copy, max_messages: 0 });
    await eventually(async () => (await blocked()) === 0, { what: "the delivery" });
    expect((await cli(status)).stdout).not.toContain(store);
  });

  test.each(["get T k", "keys T", "stats T", "delete T k", "drop T", "export T", "set T k 1"])(
    "is suggested for a typo in %s",
    async (line) => {
      await cluster.call("stores.set", { store: "sessions", key: "k", value: 1 });
      await cluster.call("stores.drop", { store: "sesions" });
      expect((await run(line.replace("T", "sesions"))).stderr).toContain("did you mean sessions?");
    },
  );

  test("is created without a warning", async () => {
    expect(await run("set S k 1")).toMatchObject({ code: 0, stderr: "" });
  });

  test.each([[["ls"]], [["ls", "--names"]], [["stats", HOSTILE]]])("has a harmless name in %j", async (line) => {
    await cluster.call("stores.set", { store: HOSTILE, key: "k", value: 1 });
    expect((await run(line)).stdout).toContain("a\ufffd2J\ufffd\ufffdb");
  });

  test.each([
    ["drop S", "n\n", 1],
    ["drop S", "y\n", 0],
    ["drop S --yes", "", 0],
  ])("at a terminal, after %s and the answer %j, has %d keys", async (line, answer, keys) => {
    await set("k", 1);
    await run(line, { ...input(answer), isInteractive: true });
    expect(await size()).toBe(keys);
  });
});

describe("export", () => {
  test("and import keep every key and value byte for byte", async () => {
    const keys = ["\0", "\0a", "\ufeffa", "\uffff", "😀", HOSTILE, '"', "key"];
    const values = [LARGE, PRETTY, '"\u2028\\u0000\\ud800"', "null", "1e400", "[]", '"\\n"', '{"key":"end"}'];
    for (const [at, key] of keys.entries()) await run(["set", "S", key, values[at]!]);
    await run("import COPY", input((await run("export S")).stdout));
    const { entries } = await cluster.call("stores.read", { store: copy, keys });
    expect(entries.map(({ value }) => value?.text)).toEqual(values);
  });

  test("and import keep a TTL", async () => {
    await set("k", 1, 3_600);
    await run("import COPY", input((await run("export S")).stdout));
    const { expires_in_ms: ms } = await cluster.call("stores.get", { store: copy, key: "k" });
    expect(ms).toBeWithin(3_000_000, 3_600_001);
  });

  test("and import work for an empty store", async () => {
    expect((await run("import COPY", input((await run("export S --allow-empty")).stdout))).code).toBe(0);
  });

  test.each(["export S", "drop S", "drop S --json"])("or drop of a missing store fails: %s", async (line) => {
    const { code, stdout, stderr } = await run(line);
    expect(code).toBe(1);
    expect(stdout + stderr).toContain("found no store");
  });

  test("can be imported under a similar name without a warning", async () => {
    await set("k", 1);
    expect((await run(["import", `${store}s`], input((await run("export S")).stdout))).stderr).toBe("");
  });

  test("keeps to its prefix", async () => {
    for (const key of ["a", "b1", "c"]) await set(key, 1);
    expect([...exportedEntries((await run("export S --prefix b")).stdout).keys()]).toEqual(["b1"]);
  });

  test("has a transaction whole that commits between two of its pages", async () => {
    await run("import S", input(numbers(1_500)));
    const operations = [
      { op: "increment", key: keyAt(0), by: 7 },
      { op: "increment", key: keyAt(1_400), by: -7 },
      { op: "delete", key: keyAt(1) },
      { op: "set", key: "a", value: "new", ttl: 600 },
    ] as const;
    const commit = () => cluster.call("stores.transaction", { store, operations });
    const entries = exportedEntries((await runThrough(before("/keys", 2, commit), "export S")).stdout);
    expect(entries.get(keyAt(0))?.value).toBe(7);
    expect(entries.get(keyAt(1_400))?.value).toBe(1_393);
    expect(entries.has(keyAt(1))).toBe(false);
    expect(entries.get("a")?.ttl).toBeWithin(300, 600.001);
  });

  test("starts again after a gap in the changes", async () => {
    await run("import S", input(numbers(1_500)));
    const replace = () => cluster.call("stores.drop", { store }).then(() => set("a", 1));
    const { stdout } = await runThrough(before("/keys", 2, replace), "export S");
    expect([...exportedEntries(stdout).keys()]).toEqual(["a"]);
  });

  test("replaces a file only with --force", async () => {
    const file = join(nodes.directory, store);
    writeFileSync(file, "old");
    await set("k", 1);
    expect((await run(["export", "S", file])).code).toBe(78);
    expect((await run(["export", "S", file, "--force"])).stdout).toContain("exported 1 keys");
    expect(readFileSync(file, "utf8")).toContain('{"key":"k","value":1}\n');
  });

  test("leaves no file after a signal", async () => {
    const file = join(nodes.directory, store);
    const signals = new TestSignals();
    const interrupt = before("/keys", 1, () => signals.send("SIGINT"));
    expect((await runThrough(interrupt, `export S ${file}`, { signals })).code).toBe(1);
    expect([file, `${file}.partial`].filter((path) => existsSync(path))).toEqual([]);
  });

  test("fails if its reader has gone", async () => {
    expect((await run("export S", { outputTaken: async () => false })).code).toBe(1);
  });

  test("sends no control character to a terminal", async () => {
    await set(HOSTILE, HOSTILE);
    let shown = "";
    const terminal = { write: (text: string) => void (shown += text), isTTY: true };
    await runCli(wordsOf("export S"), cliContext({ stdout: terminal, stderr: terminal }));
    expect(shown).not.toMatch(CONTROLS);
    expect(exportedEntries(shown).get(HOSTILE)?.value).toBe(HOSTILE);
  });
});

describe("import", () => {
  test("refuses an export that is cut anywhere, or lacks any line", async () => {
    await run("import S", input(numbers(2)));
    const whole = (await run("export S")).stdout.trimEnd();
    const lines = whole.split("\n");
    const cut = Array.from({ length: whole.length }, (_, length) => whole.slice(0, length));
    for (const text of [...cut, ...lines.map((_, at) => lines.toSpliced(at, 1).join("\n"))]) {
      expect((await run("import COPY --json", input(text))).code, text).toBe(65);
    }
    expect(await size(copy)).toBe(0);
  });

  test.each([
    ["oops", "not JSON"],
    ["[1]", "not an object"],
    ["[", "split an array"],
    ['{"key":"a"}', 'no "value"'],
    ['{"value":1}', '"key" must be'],
    ['{"key":7,"value":1}', '"key" must be'],
    ['{"key":"a","vaule":1}', "did you mean value"],
    ['{"key":"a","value":1,"ttl":-1}', '"ttl" must be'],
    ['{"key":"a","text":"{"}', "not JSON"],
    ['{"key":"k00003","value":1}', "of line 4"],
    ['{"export":{"format":2}}', "release that wrote it"],
  ])("names the line of %s, and changes nothing", async (line, cause) => {
    const { code, stderr } = await run("import S", input(`${numbers(1_200)}${line}\n`));
    expect(code).toBe(65);
    expect(stderr).toContain("line 1201");
    expect(stderr).toContain(cause);
    expect(await size()).toBe(0);
  });

  test("refuses a value that is too large before it writes", async () => {
    const { stderr } = await run("import S", input(`${numbers(1)}{"key":"z","value":"${"x".repeat(750_000)}"}`));
    expect(stderr).toContain("line 2");
    expect(await size()).toBe(0);
  });

  test("reads a byte order mark, CRLF, blank lines and a last line without an end", async () => {
    await run("import S", input('\ufeff{"key":"a","value":1}\r\n\r\n { "value" : 2, "key":"b", "ttl":null }'));
    expect((await run("keys S --values")).stdout).toBe("a\t1\nb\t2\n");
  });

  test("says that lines must not end in CR alone", async () => {
    expect((await run("import S", input(numbers(2).replaceAll("\n", "\r")))).stderr).toContain("LF or CRLF");
  });

  test("says that UTF-16 must be saved as UTF-8", async () => {
    const text = new Uint8Array(Buffer.from(`\ufeff${numbers(2)}`, "utf16le"));
    expect((await run("import S", input(text))).stderr).toContain("save it as UTF-8");
  });

  test("keeps to its prefix", async () => {
    await run("import S --prefix k0001", input(numbers(30)));
    expect(await size()).toBe(10);
  });

  test("changes nothing if its last key exists with another value", async () => {
    await set(keyAt(4_999), "mine");
    const { code, stderr } = await run("import S", input(numbers(5_000)));
    expect(code).toBe(1);
    expect(stderr).toContain("line 5000");
    expect(await size()).toBe(1);
  });

  test.each([
    ["--overwrite", "k00000\t0\nk00001\t1\n"],
    ["--skip-existing", 'k00000\t"mine"\nk00001\t1\n'],
    ["--overwrite --dry-run", 'k00000\t"mine"\n'],
  ])("treats an existing key as %s says", async (flags, listing) => {
    await set(keyAt(0), "mine");
    expect((await run(`import S ${flags}`, input(numbers(2)))).code).toBe(0);
    expect((await run("keys S --values")).stdout).toBe(listing);
  });

  test("does not overwrite a key that is created after its check", async () => {
    const race = before("/batch", 1, () => set(keyAt(3), "mine"));
    const { stdout } = await runThrough(race, "import S --skip-existing --json", input(numbers(300)));
    expect(JSON.parse(stdout)).toMatchObject({ imported: 299, skipped: 1 });
    expect((await run(`get S ${keyAt(3)}`)).stdout).toBe('"mine"\n');
  });

  test("goes on after a lost reply", async () => {
    const { stdout } = await runThrough(losingReply("/batch"), "import S --json", input(numbers(10)));
    expect(JSON.parse(stdout)).toMatchObject({ imported: 10 });
  });

  test("finishes when it is repeated after a signal", async () => {
    const signals = new TestSignals();
    const interrupt = before("/batch", 5, () => signals.send("SIGINT"));
    const stopped = await runThrough(interrupt, "import S", { ...input(numbers(10_000)), signals });
    expect(stopped.stderr).toContain("safe to repeat");
    expect(await size()).toBeWithin(1, 10_000);
    expect((await run("import S", input(numbers(10_000)))).code).toBe(0);
    expect(await size()).toBe(10_000);
  });

  test("writes and compares the largest values", async () => {
    const lines = ["a", "b", "c"].map((key) => `{"key":"${key}","value":"${"x".repeat(749_997)}"}\n`);
    expect((await run("import S", input(lines.join("")))).stdout).toContain("imported 3 keys");
    expect((await run("import S", input(lines.join("")))).stdout).toContain("3 had their value already");
  });

  test("compares with existing values that exceed one read", async () => {
    for (let at = 0; at < 8; at++) await set(keyAt(at), "x".repeat(700_000));
    expect((await run("import S --skip-existing", input(numbers(9)))).stdout).toContain("skipped 8");
  });
});
