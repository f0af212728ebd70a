/** Tests that `serve` and `up` name the settings that they ignore, and stay quiet in the documented setups. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createLogger } from "../../../src/cli/commands/serve/log.ts";
import { Reloader } from "../../../src/cli/commands/serve/reload.ts";
import { forwardedFlags } from "../../../src/cli/commands/up/forward.ts";
import { IDENTITY_FILE } from "../../../src/node/io/disk/directory-identity.ts";
import { memoryLimitBytes } from "../../../src/node/server/plumbing/memory/limit.ts";
import { memoryWarnings } from "../../../src/node/server/plumbing/memory/open.ts";
import { loadSettings } from "../../../src/node/settings/load-settings.ts";
import { nodeConfiguration, type NodeFlags } from "../../../src/node/settings/node-configuration.ts";
import type { Environment } from "../../../src/node/settings/settings.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const wildcard = { listen: "0.0.0.0:8001", insecure: true };
const tracing = { otlpEndpoint: "http://127.0.0.1:4318" };
const forCommands = { MUFAKAT_URL: "a:1", MUFAKAT_CA: "ca.pem", MUFAKAT_TOKEN_FILE: "admin.token" };

test.each<[string, NodeFlags, Environment]>([
  ["--redis is set but unused", { redis: "redis://u:secret@db" }, { REDIS_HOST: "db" }],
  ["--redis-wait, --redis-cert are set but unused", { redisWait: "banana", redisCert: "c" }, {}],
  ["--redis-sentinel-password is set but unused", { queueStore: "redis", redisSentinelPassword: "secret" }, {}],
  ["--cache-absent-ttl is set but unused", { cacheAbsentTtl: "5", cacheOrigin: "file:x" }, {}],
  ["--tls, --access are set but unused", { tls: "t", access: "a", tokens: "off" }, {}],
  ["--access is set but unused", { tls: "t", access: "a", peerTls: "require", tokens: "off" }, {}],
  ["--tls is set but unused: --insecure turns off", { ...wildcard, tls: "t" }, {}],
  ["OTEL_EXPORTER_OTLP_PROTOCOL is ignored", tracing, { OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }],
  ["OTEL_TRACES_SAMPLER_ARG is ignored", tracing, { OTEL_TRACES_SAMPLER_ARG: "0.1" }],
  ["--ca is set but unused", { ca: "c" }, {}],
  ["--token-file is set but unused", { tokenFile: "t" }, {}],
  ["typo.key, which does not exist", { tokens: "require", sqsKey: "typo.key" }, {}],
  ["give --advertise", { ...wildcard, join: "10.0.0.1:8001" }, {}],
  ["--join has a path or credentials", { join: "http://u:secret@127.0.0.1:8002" }, {}],
  ["only {key} is replaced", { cacheOrigin: "https://api.example/{id}?k=secret" }, {}],
  ['MUFAKAT_PORT is a setting of "up"', {}, { MUFAKAT_PORT: "8005" }],
  ["MUFAKAT_PEER_PORT is not a setting", {}, { MUFAKAT_PEER_PORT: "9005" }],
  ["MUFAKAT_ADVERTISE is ignored", {}, { MUFAKAT_ADVERTISE: "tcp://a:8001" }],
  ["MUFAKAT_LOG_LEVLE is not a setting", {}, { MUFAKAT_LOG_LEVLE: "debug" }],
  ["MUFAKAT_MEMORY is not a setting", {}, { MUFAKAT_MEMORY: "1g" }],
  ["MUFAKAT_DATA_DIR is not a setting", { data: "/data" }, { MUFAKAT_DATA_DIR: "/data/" }],
  ["MUFAKAT_REDIS_URL is not a setting", {}, { MUFAKAT_REDIS_URL: "redis://db" }],
])("serve warns once: %s", (text, flags, environment) => {
  const { notices } = nodeConfiguration(flags, environment);
  expect(notices).toEqual([expect.stringContaining(text)]);
  expect(notices[0]).not.toContain("secret");
});

test.each<[string, NodeFlags, Environment]>([
  ["MUFAKAT_TOKENS", {}, { MUFAKAT_TOKNES: "require" }],
  ["MUFAKAT_CLIENT_TLS", {}, { mufakat_client_tls: "require" }],
  ["MUFAKAT_DATA", {}, { MUFAKAT_DATA_DIR: "/data" }],
  ["/var/lib/mufakat", {}, { MUFAKAT_DATA: "/var/lib/mufakat", MUFAKAT_DATA_DIR: "/data" }],
  ["MUFAKAT_PEERS", {}, { MUFAKAT_PEER: "node1=a:9001" }],
  ["MUFAKAT_JOIN", {}, { MUFAKAT_JOIN_URL: "a:8001" }],
  ["MUFAKAT_JOIN", {}, { MUFAKAT_JOIN: "tcp://a:8001" }],
  ["MUFAKAT_HOLD_LEVEL", {}, { MUFAKAT_HOLDLEVEL: "17" }],
  ["MUFAKAT_REDIS", { queueStore: "redis" }, { MUFAKAT_REDIS_URL: "redis://db" }],
  ["--tokens require", { access: "access.json" }, {}],
  ["full path", {}, { MUFAKAT_DATA: "~/locks" }],
  ["its own line", {}, { MUFAKAT_DATA: "/data # on the SSD" }],
])("serve refuses to be less safe than it was asked to be, and names %s", (remedy, flags, environment) => {
  expect(() => nodeConfiguration(flags, environment)).toThrow(remedy);
});

test("a node with data is told where that is, before it is told to rename a variable", () => {
  using directory = temporaryDirectory();
  const data = join(directory.path, ".mufakat", "node1");
  mkdirSync(data, { recursive: true });
  writeFileSync(join(data, IDENTITY_FILE), "");
  const before = process.cwd();
  using _restore = { [Symbol.dispose]: () => process.chdir(before) };
  process.chdir(directory.path);
  expect(() => nodeConfiguration({}, { MUFAKAT_DATA_DIR: "/vol" })).toThrow(data);
  expect(() => nodeConfiguration({ queueStore: "redis" }, { MUFAKAT_REDIS_URL: "redis://db" })).toThrow(
    "redis://127.0.0.1:6379",
  );
  expect(nodeConfiguration({ data }, { MUFAKAT_DATA_DIR: "/vol" }).notices).toHaveLength(1);
});

test.each(["MUFAKAT_TOKENS=require", "MUFAKAT_HOLD_LEVEL=17"])("up refuses to ignore %s", async (assignment) => {
  const [name = "", value] = assignment.split("=");
  // The port is refused too, so no node could start.
  const refused = await cli(["up", "--port=65535"], { environment: { [name]: value } });
  expect(refused.stderr).toStartWith(`mufakat: "up" would ignore ${name}`);
});

test.each<[string, NodeFlags, Environment]>([
  ["the variables of the commands", {}, forCommands],
  ["a key that only signs the audit log", { tls: "t", tokens: "require" }, {}],
  ["a container amid its move to TLS", { ...wildcard, tls: "t", access: "a", peerTls: "accept" }, {}],
  ["a ratio of traces", tracing, { OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.1" }],
  ["empty and default values", { redisCert: "", redisWait: "0", cacheAbsentTtl: "0" }, {}],
  ["a joining container", { ...wildcard, join: "node2:8001", peers: "node1=node1:9001", tokenFile: "t" }, {}],
  ["Sentinel", { queueStore: "redis", redis: "redis+sentinel://a/main", redisSentinelUser: "u" }, {}],
  ["an origin", { cacheOrigin: "https://api.example/{key}", cacheAbsentTtl: "5" }, {}],
  ["Service links", {}, { MUFAKAT_TLS_PORT: "tcp://a:1", MUFAKAT_A_PORT: "tcp://a:1", MUFAKAT_PORT_1_TCP_PORT: "1" }],
])("serve does not warn of %s", (_what, flags, environment) => {
  expect(nodeConfiguration(flags, environment).notices).toEqual([]);
});

test.each([
  ["access.json", "access"],
  ["sqs.key", "sqsKey"],
])("serve warns if it passes over another %s inside the directory of --tls", (name, flag) => {
  using directory = temporaryDirectory();
  const tls = join(directory.path, "tls");
  const noticesOf = (flags = {}) => nodeConfiguration({ tls, tokens: "require", ...flags }, {}).notices;
  mkdirSync(tls);
  for (const folder of [tls, directory.path]) {
    writeFileSync(join(folder, name), "one");
    expect(noticesOf()).toEqual([]);
  }
  writeFileSync(join(tls, name), "another");
  expect(noticesOf()).toEqual([expect.stringContaining(`${join(tls, name)} is ignored`)]);
  expect(noticesOf({ [flag]: join(directory.path, name) })).toEqual([]);
  // No node could use a file of this size, so it is not read to its end.
  writeFileSync(join(tls, name), "x".repeat(100_000));
  expect(noticesOf()).toEqual([]);
});

test("up names what it does not pass on to its nodes", async () => {
  const environment = { ...forCommands, MUFAKAT_STOP_WAIT: "14", MUFAKAT_NODES: "3", MUFAKAT_TOKENS: "" };
  // The port is refused, so no node starts.
  const { stderr } = await cli(["up", "--port=65535", "--redis=db", "--memory-mib=0"], { environment });
  expect(stderr.match(/^warning: \S+/gm)).toEqual([
    "warning: MUFAKAT_STOP_WAIT",
    "warning: --redis",
    "warning: --memory-mib",
  ]);
  expect(forwardedFlags(loadSettings("up", { redisWait: "1" }, {}).settings)).toEqual([]);
});

test("a node warns of a memory budget above its limit", () => {
  const limitMib = Math.floor(memoryLimitBytes() / 2 ** 20);
  expect(memoryWarnings({ memoryMib: limitMib + 1 })).toEqual([expect.stringContaining("lower --memory-mib")]);
  expect(memoryWarnings({ memoryMib: limitMib })).toEqual([]);
});

test("SIGHUP warns of a value that a restart would refuse", () => {
  using directory = temporaryDirectory();
  const config = join(directory.path, "mufakat.toml");
  writeFileSync(config, "");
  let logged = "";
  const write = (line: string): void => void (logged += line);
  const log = createLogger({ format: "json", defaultFormat: "json", level: "info", nodeId: "node1", write });
  const read = () => loadSettings("serve", { config }, {}).settings;
  const reloader = new Reloader(nodeConfiguration({ config }, {}), read, log);
  writeFileSync(config, "cache-mib = 0");
  reloader.reload(undefined);
  expect(logged).toContain("must be a whole number");
});
