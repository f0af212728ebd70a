import { afterAll, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { kebabCase } from "../../../src/node/settings/setting.ts";
import { nodeSettings } from "../../../src/node/settings/definitions.ts";
import { closestSpelling } from "../../../src/api/text/spelling.ts";
import { nodeConfiguration, type NodeFlags } from "../../../src/node/settings/node-configuration.ts";
import { nodeUrls } from "../../../src/cli/support/cluster/node-url.ts";
import { StartError } from "../../../src/core/kernel/start-error.ts";
import { DEFAULT_CACHE } from "../../../src/node/server/plumbing/base/configuration.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

const directory = temporaryDirectory();
let files = 0;

afterAll(() => directory[Symbol.dispose]());

function fileOf(content: string | Uint8Array): string {
  const path = join(directory.path, `${++files}.toml`);
  writeFileSync(path, content);
  return path;
}

function configure(content: string, flags: NodeFlags = {}, environment: Record<string, string> = {}) {
  return nodeConfiguration({ ...flags, config: fileOf(content) }, environment).configuration;
}

/** Returns the error message for a file, with its path replaced by FILE. */
function refusal(content: string | Uint8Array, config = fileOf(content)): string {
  try {
    nodeConfiguration({ config }, {});
  } catch (error) {
    if (error instanceof StartError) return error.message.replaceAll(config, "FILE");
    throw error;
  }
  return "(not refused)";
}

describe("a configuration file", () => {
  test("supports the same settings as flags", () => {
    const made = configure(`
      id = "node2"
      listen = "127.0.0.1:8102"
      peer-listen = "127.0.0.1:9102"
      advertise = "locks.example:80"
      cluster = "shop"
      data = "elsewhere"
      insecure = true
      heartbeat-ms = 20
      election-timeout-ms = 100
      log-level = "warn"
      [peers]
      node1 = "10.0.0.1:9101"
      node2 = "10.0.0.2:9102"
    `);
    expect(made).toEqual({
      cache: { maxEntries: 1_000_000, maxBytes: 128 * 1024 * 1024 },
      nodeId: "node2",
      clusterName: "shop",
      listen: { host: "127.0.0.1", port: 8102 },
      peerListen: { host: "127.0.0.1", port: 9102 },
      advertise: { host: "locks.example", port: 80 },
      peerAddress: { host: "10.0.0.2", port: 9102 },
      members: new Map([
        ["node1", { host: "10.0.0.1", port: 9101 }],
        ["node2", { host: "10.0.0.2", port: 9102 }],
      ]),
      dataDirectory: "elsewhere",
      security: { peerTls: "off", clientTls: "off", tokens: "off" },
      idleSeconds: 240,
      memoryMib: 0,
      metricsQueues: 100,
      numbersFrom: "clock",
      insecure: true,
      hasEncryptedDisks: false,
      allowsAnonymousRelease: false,
      heartbeatIntervalMs: 20,
      electionTimeoutMs: 100,
    });
  });

  test("may be empty, start with a byte order mark or use CRLF", () => {
    expect(configure("")).toMatchObject({ nodeId: "node1" });
    expect(configure('\ufeffid = "a"\r\ncluster = "b"\r\n')).toMatchObject({ nodeId: "a", clusterName: "b" });
  });

  test("tolerates unambiguous differences in quoting, case and spacing", () => {
    const content = `
      queue-replicas = 5
      log-level = "INFO"
      heartbeat-ms = "20"
      insecure = "yes"
      listen = " LOCALHOST:8001 "
      [peers]
      db = "db.example:9001"
      node1 = "localhost:9001 "
    `;
    expect(configure(content)).toMatchObject({
      queueReplicas: 5,
      heartbeatIntervalMs: 20,
      insecure: true,
      listen: { host: "LOCALHOST", port: 8001 },
      members: new Map([
        ["db", { host: "db.example", port: 9001 }],
        ["node1", { host: "localhost", port: 9001 }],
      ]),
    });
    expect(configure('listen = "LOCALHOST:8001"').insecure).toBe(false);
  });

  test("ranks below flags and variables, and above legacy variables", () => {
    const content = 'id = "file"\nlisten = "127.0.0.1:8003"\ncluster = "file"\n';
    const environment = { MUFAKAT_CLUSTER: "variable", MUFAKAT_ID: "variable", NODE_ID: "older", PORT: "8009" };
    expect(configure(content, { id: "flag" }, environment)).toMatchObject({
      nodeId: "flag",
      clusterName: "variable",
      listen: { port: 8003 },
    });
  });

  test("is read only if --config or MUFAKAT_CONFIG names it", () => {
    const [one, two] = [fileOf('id = "one"'), fileOf('id = "two"')];
    const idOf = (flags: NodeFlags, environment: Record<string, string>) =>
      nodeConfiguration(flags, environment).configuration.nodeId;
    expect(idOf({}, { MUFAKAT_CONFIG: two })).toBe("two");
    expect(idOf({ config: one }, { MUFAKAT_CONFIG: two })).toBe("one");
    expect(idOf({}, { MUFAKAT_CONFIG: "" })).toBe("node1");
  });

  test("tells commands on the same machine where the node listens", () => {
    const here = (content: string, more: Record<string, string> = {}) =>
      nodeUrls(undefined, { MUFAKAT_CONFIG: fileOf(content), ...more });
    expect(here('listen = "0.0.0.0:8105"')).toEqual(["http://127.0.0.1:8105"]);
    expect(here('listen = "0.0.0.0:8105"', { PORT: "1" })).toEqual(["http://127.0.0.1:8105"]);
    expect(here('listen = "0.0.0.0:8105"', { MUFAKAT_LISTEN: "[::1]:2" })).toEqual(["http://[::1]:2"]);
    expect(here("port = 18001\nnodes = 5")).toEqual(["http://127.0.0.1:18001"]);
    expect(here("", { PORT: "8007" })).toEqual(["http://127.0.0.1:8007"]);
  });

  test("is shown by serve --check", async () => {
    const path = fileOf('cluster = "shop"');
    const { stdout } = await cli(["serve", "--check", "--config", path, "--data", `${path}.data`]);
    expect(stdout).toContain(`file      ${path}\n`);
    expect(stdout).toContain("cluster   shop\n");
    const asJson = await cli(["serve", "--check", "--json", "--data", `${path}.data`], {
      environment: { MUFAKAT_CONFIG: path },
    });
    expect(JSON.parse(asJson.stdout)).toMatchObject({ cluster: "shop", configuration_file: path });
    expect(JSON.parse((await cli(["serve", "--check", "--json"])).stdout)).toMatchObject({ configuration_file: null });
  });

  test("also configures `up`", async () => {
    const port = await cli(["up", "--config", fileOf("port = 65000")]);
    expect(port).toMatchObject({ code: 78, stderr: expect.stringContaining("1 65000 leaves no room for 3 nodes") });
    const nodes = await cli(["up", "--config", fileOf("nodes = 8")]);
    expect(nodes.stderr).toMatch(/^mufakat: nodes in \S+\.toml:1 must be a whole number from 1 to 7, not "8"\.\n$/);
    const foreign = await cli(["up"], { environment: { MUFAKAT_CONFIG: fileOf('id = "a"') } });
    expect(foreign.stderr).toMatch(/^mufakat: id in \S+\.toml:1 is a setting of "serve", not of "up"\.\n$/);
  });
});

describe("a configuration file is refused for", () => {
  const cases: readonly [what: string, content: string, sentence: string | RegExp][] = [
    [
      "an unknown key, with a suggestion",
      "\npeer-lisen = 1",
      "peer-lisen in FILE:2 is not a setting (did you mean peer-listen?).",
    ],
    ["a key in snake case", 'peer_listen = "x"', "peer_listen in FILE:1 is not a setting (did you mean peer-listen?)."],
    [
      "an unknown key without a close match",
      "xyzzy = 1",
      /^xyzzy in FILE:1 is not a setting: valid keys are id, listen, .*, log-level\.$/,
    ],
    ["an unknown table", '[log]\nlevel = "info"', /^log in FILE:1 is not a setting: valid keys are /],
    ["an array of tables", "[[nodes]]\na = 1", 'nodes in FILE:1 is a setting of "up", not of "serve".'],
    ["the name of an object's prototype", "__proto__ = 1", /^__proto__ in FILE:1 is not a setting/],
    ["a key of `up`", "port = 1", 'port in FILE:1 is a setting of "up", not of "serve".'],
    ["a duplicate key", 'id = "a"\ncluster = "x"\nid = "b"\n\n', "FILE is not TOML: Cannot redefine key 'id'."],
    ["a value without quotes", 'id = "a"\n\nlisten = 127.0.0.1:1\ndata = "x"', /^FILE is not TOML: /],
    ["a number instead of a string", "listen = 8001", "listen in FILE:1 must be a quoted string, not a number."],
    ["a date instead of a string", "id = 2020-01-01", "id in FILE:1 must be a quoted string, not a date."],
    ["a list instead of a string", 'id = ["a"]', "id in FILE:1 must be a quoted string, not a list."],
    [
      "a word instead of a number",
      'heartbeat-ms = "x"',
      /^heartbeat-ms in FILE:1 must be a whole number from 5 to 10000/,
    ],
    ["a list instead of a number", "heartbeat-ms = [50]", "heartbeat-ms in FILE:1 must be a number, not a list."],
    ["a number instead of a boolean", "insecure = 2", 'insecure in FILE:1 must be true or false, not "2".'],
    ["a setting in quotes below the peers", '[peers]\nnode1 = "a:1"\n"listen" = "b:1"', /^listen in FILE:3 is below/],
    [
      "a setting among the peers on one line",
      'peers = { node1 = "a:1", listen = "b:1" }',
      /^listen in FILE:1 is below/,
    ],
    [
      "a setting below the peers, where it would be a node",
      'log-level = "info"\n[peers]\nnode1 = "127.0.0.1:9001"\n\nlog_level = "debug"',
      "log_level in FILE:5 is below [peers], where every line names a node: move it above line 2. If a node has that name, list the nodes in MUFAKAT_PEERS.",
    ],
    [
      "an address of this node below the peers",
      '[peers]\nnode1 = "127.0.0.1:9001"\nlisten = "127.0.0.1:8001"',
      /^listen in FILE:3 is below \[peers\]/,
    ],
    [
      "the variable of a setting below the peers",
      '[peers]\nnode1 = "127.0.0.1:9001"\nMUFAKAT_LISTEN = "127.0.0.1:8001"',
      /^MUFAKAT_LISTEN in FILE:3 is below \[peers\]/,
    ],
    ["a switch below the peers", '[peers]\nnode1 = "127.0.0.1:9001"\ninsecure = true', /^insecure in FILE:3 is below/],
    ["a value with a line break", 'cluster = "a\\nb"', /^cluster in FILE:1 has a control character/],
    ["a fraction", "heartbeat-ms = 5.5", 'heartbeat-ms in FILE:1 must be a whole number from 5 to 10000, not "5.5".'],
    [
      "a number out of range",
      "heartbeat-ms = -1",
      'heartbeat-ms in FILE:1 must be a whole number from 5 to 10000, not "-1".',
    ],
    ["NaN", "heartbeat-ms = nan", 'heartbeat-ms in FILE:1 must be a whole number from 5 to 10000, not "NaN".'],
    ["an invalid choice", 'log-format = "xml"', 'log-format in FILE:1 must be one of json, text, not "xml".'],
    ["an invalid address", "listen = 'x'", /^listen in FILE:1 must be HOST:PORT, /],
    [
      "an address beyond loopback",
      'listen = "0.0.0.0:1"',
      /^listen in FILE:1 opens 0\.0\.0\.0:1 to other machines, .*--insecure/,
    ],
    ["peers as text", 'peers = "a=b:1"', /^peers in FILE:1 must be a table of ids with one address each/],
    [
      "a peer without an address",
      "[peers]\nnode1 = 1",
      /^peers in FILE:1 must be a table of ids with one address each/,
    ],
    ["two peers in one", '[peers]\nnode1 = "a:1,node2=b:1"', /^peers in FILE:1 must be a table/],
    ["two ids in one", '[peers]\n"node1=127.0.0.1:9001,x" = "a:1"', /^peers in FILE:1 must be a table/],
    ["an invalid peer address", 'peers.node1 = "x"', /^peers in FILE:1 must be HOST:PORT/],
    [
      "peers without this node",
      // Only a new node needs the entry, and `npm start` may have filled the default data directory.
      `data = '${join(directory.path, "new")}'\n[peers]\nnode9 = "127.0.0.1:1"`,
      /^peers in FILE:2 does not list this node node1/,
    ],
    [
      "inconsistent timeouts",
      "heartbeat-ms = 200",
      /^--election-timeout-ms is 300 .* or lower heartbeat-ms in FILE:1, which is 200\.$/,
    ],
  ];

  test.each(cases)("%s", (_what, content, sentence) => {
    const said = refusal(content);
    if (typeof sentence === "string") expect(said).toBe(sentence);
    else expect(said).toMatch(sentence);
    expect(said).toEndWith(".");
    expect(said).not.toContain("\n");
  });

  test("being binary, too large or missing", () => {
    expect(refusal(new Uint8Array([0x69, 0xff]))).toBe(
      "--config names FILE, which is not UTF-8 text: save it as UTF-8.",
    );
    expect(refusal("#".repeat(65_536))).toBe("(not refused)");
    expect(refusal("#".repeat(65_537))).toBe("--config names FILE, which has more than 65536 bytes.");
    if (has("posix")) expect(refusal("", "/dev/zero")).toBe("--config names FILE, which has more than 65536 bytes.");
    expect(refusal(Buffer.from('id = "a"', "utf16le"))).toBe(
      "--config names FILE, which is not UTF-8 text: save it as UTF-8.",
    );
    expect(refusal("", join(directory.path, "none"))).toBe(
      "--config names FILE, which cannot be read: there is no such file.",
    );
    mkdirSync(join(directory.path, "folder"));
    expect(refusal("", join(directory.path, "folder"))).toBe(
      "--config names FILE, which cannot be read: it is a directory.",
    );
    expect(() => nodeConfiguration({}, { MUFAKAT_CONFIG: "/none" })).toThrow(
      "MUFAKAT_CONFIG names /none, which cannot be read",
    );
  });
});

describe("deploy/mufakat.example.toml", () => {
  const path = join(projectRoot, "deploy", "mufakat.example.toml");
  const text = readFileSync(path, "utf8");

  test("can be used as it is", () => {
    const { configuration } = nodeConfiguration({ config: path }, {});
    expect(configuration).toMatchObject({ nodeId: "node1", members: { size: 3 } });
  });

  test("lists every key of `serve` with its default", () => {
    // A commented-out key follows its "#" directly; prose has a space.
    const complete = text.replaceAll(/^#(?=[a-z])/gm, "");
    const keys = Object.keys(Bun.TOML.parse(complete)).toSorted();
    expect(keys).toEqual(Object.keys(nodeSettings).map(kebabCase).toSorted());
    const withDefaults = nodeConfiguration({ config: path }, {}).configuration;
    const behind = { type: "url" as const, url: "https://api.example/items/{key}" };
    const shown = {
      clusterName: "mufakat",
      holdLevel: 17,
      queueReplicas: 3,
      join: "http://127.0.0.1:8001",
      cache: { ...DEFAULT_CACHE, behind },
      pushTo: configure('push-to = "https://shop.example"').pushTo,
    };
    expect(configure(complete)).toEqual({ ...withDefaults, ...shown });
  });
});

describe("the nearest of several words", () => {
  const words = ["listen", "peer-listen", "peers", "id", "heartbeat-ms"];

  test.each([
    ["lisetn", "listen"],
    ["peerListen", "peer-listen"],
    ["PEER_LISTEN", "peer-listen"],
    ["peer", "peers"],
    ["heartbeat", "heartbeat-ms"],
    ["ids", "id"],
  ])("to %s is %s", (text, word) => {
    expect(closestSpelling(text, words)).toBe(word);
  });

  test.each(["xyzzy", "", "log", "heart"])("to %j is none", (text) => {
    expect(closestSpelling(text, words)).toBeUndefined();
  });
});
