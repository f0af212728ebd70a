/** Each operation as a command of mufakat, and of its peers' programs. Every step starts a process. */
import { cleanEnvironment } from "../../../test/support/cluster/process-cluster.ts";
import { repeat } from "../clients/closed-loop.ts";
import { newEntry } from "../drivers/calls.ts";
import type { CallSetup, OperationName } from "../drivers/setups.ts";
import type { Stage } from "../rounds/stage.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import type { Client } from "./clients.ts";

interface Line {
  readonly words: readonly (string | number)[];
  readonly input?: string;
  /** The output must match the pattern, or contain the cell's data this many times. */
  readonly prints?: RegExp | number;
  /** How often a step runs the command. The default is once. */
  readonly times?: number | undefined;
  /** The operations that one run counts as. The default is one. */
  readonly items?: number;
}

/** `json` is the cell's data, and `key` the caller's own lock or key. */
type Call = CallSetup & { readonly json: string; readonly key: string; readonly stage: Stage };
type LineOf = (call: Call) => Line;

/** The lines of a bulk load. */
const LINES = 100_000;
const NUMBER = /^\d+$/m;

const textOf = (stream: ReadableStream): Promise<string> => new Response(stream).text();

/** The client's CPU time includes that of the command's children. */
function running(lineOf: LineOf): Client["run"] {
  return async (stage, setup, seconds) => {
    const json = JSON.stringify(setup.data);
    const env = cleanEnvironment();
    let [clientCpuSeconds, itemsEach] = [0, 1];
    const rate = await repeat(setup.callers, seconds, async (caller) => {
      const call = { ...setup, json, stage, key: `${setup.name}-${caller}` };
      const { words, input, prints = /^/, times = 1, items = 1 } = lineOf(call);
      itemsEach = items;
      for (let left = times; left > 0; left--) {
        const stdin = input === undefined ? "ignore" : Buffer.from(input);
        const child = Bun.spawn(words.map(String), { env, stdio: [stdin, "pipe", "pipe"] });
        const [code, output, errors] = await Promise.all([child.exited, textOf(child.stdout), textOf(child.stderr)]);
        const isRight = typeof prints === "number" ? output.split(json).length - 1 === prints : prints.test(output);
        if (code !== 0 || !isRight)
          throw new Error(`${words[0]} has exited with ${code}: ${(errors || output).slice(0, 300)}`);
        clientCpuSeconds += Number(child.resourceUsage()?.cpuTime.total) / 1e6;
      }
    });
    return { value: rate.value * itemsEach, operations: rate.operations * itemsEach, clientCpuSeconds };
  };
}

function byOperation(lines: Partial<Record<OperationName, LineOf>>): Client["run"] {
  return running((call) => {
    const lineOf = lines[call.operation];
    if (lineOf === undefined) throw new Error(`This program has no line for "${call.operation}".`);
    return lineOf(call);
  });
}

const urls = ({ ports }: Call): string => ports.map(loopbackUrl).join();
const mufakat = (call: Call, ...words: (string | number)[]): Line["words"] => [
  ...call.stage.program,
  ...words,
  "--url",
  urls(call),
];
const etcdctl = (call: Call, ...words: string[]): Line["words"] => ["etcdctl", `--endpoints=${urls(call)}`, ...words];
const redisCli = ({ ports: [port = 0] }: Call, ...words: string[]): Line["words"] => [
  "redis-cli",
  "-h",
  HOST,
  "-p",
  port,
  ...words,
];

export const ourCommand: Client["run"] = byOperation({
  lock: (call) => ({
    words: [...mufakat(call, "lock", "run", call.key, "--wait", 0), "--", "printenv", "MUFAKAT_FENCING_TOKEN"],
    prints: NUMBER,
  }),
  publish: (call) => ({ words: mufakat(call, "queue", "publish", call.name), input: call.json }),
  consume: (call) => ({ words: mufakat(call, "queue", "receive", call.name, "--ack"), prints: 1, times: call.backlog }),
  addJob: (call) => ({ words: mufakat(call, "jobs", "add", call.name), input: call.json }),
  emit: (call) => ({ words: mufakat(call, "topic", "publish", call.name), input: call.json }),
  listen: ({ backlog = 0, ...call }) => ({
    words: mufakat(call, "topic", "listen", call.name, "--after", "start", "--count", backlog),
    prints: backlog,
  }),
  cacheSet: (call) => ({ words: mufakat(call, "cache", "set", call.key), input: call.json }),
  cacheGet: (call) => ({ words: mufakat(call, "cache", "get", call.key), prints: 1 }),
  submit: (call) => ({
    words: mufakat(call, "ledger", "submit", JSON.stringify(newEntry(call)), "--json"),
    prints: /"sequence": ?[1-9]/,
  }),
  storeSet: (call) => ({ words: mufakat(call, "store", "set", call.name, call.key), input: call.json }),
  storeGet: (call) => ({ words: mufakat(call, "store", "get", call.name, call.key), prints: 1 }),
});

export const etcdCommand: Client["run"] = byOperation({
  lock: (call) => ({ words: etcdctl(call, "lock", call.key, "--", "printenv", "ETCD_LOCK_REV"), prints: NUMBER }),
  publish: (call) => ({ words: etcdctl(call, "put", `${call.name}-${crypto.randomUUID()}`), input: call.json }),
  storeSet: (call) => ({ words: etcdctl(call, "put", call.key), input: call.json }),
  storeGet: (call) => ({ words: etcdctl(call, "get", call.key), prints: 1 }),
});

const append: LineOf = (call) => ({ words: redisCli(call, "-x", "XADD", call.name, "*", "data"), input: call.json });

export const redisCommand: Client["run"] = byOperation({
  publish: append,
  consume: (call) => ({
    words: redisCli(call, "XREADGROUP", "GROUP", "workers", "one", "COUNT", "1", "NOACK", "STREAMS", call.name, ">"),
    prints: 1,
    times: call.backlog,
  }),
  addJob: append,
  emit: append,
  listen: (call) => ({ words: redisCli(call, "XREAD", "STREAMS", call.name, "0"), prints: call.backlog ?? 0 }),
  cacheSet: (call) => ({ words: redisCli(call, "-x", "SET", call.key), input: call.json }),
  cacheGet: (call) => ({ words: redisCli(call, "GET", call.key), prints: 1 }),
});

export const curlToCometBft: Client["run"] = running((call) => {
  const params = { tx: Buffer.from(JSON.stringify(newEntry(call))).toString("base64") };
  return {
    words: ["curl", "--silent", "--show-error", "--noproxy", HOST, "--json", "@-", loopbackUrl(call.ports[0] ?? 0)],
    input: JSON.stringify({ jsonrpc: "2.0", id: 1, method: "broadcast_tx_commit", params }),
    prints: /"height": ?"[1-9]/,
  };
});

const VERSION = /\d+\.\d+\.\d+/;
export const ourVersion: Client["run"] = running(({ stage }) => ({
  words: [...stage.program, "--version"],
  prints: VERSION,
}));
export const etcdVersion: Client["run"] = running(() => ({ words: ["etcdctl", "version"], prints: VERSION }));

export const ourStatus: Client["run"] = running((call) => ({ words: mufakat(call, "status"), prints: /node3/ }));
export const etcdStatus: Client["run"] = running((call) => ({
  words: etcdctl(call, "endpoint", "status"),
  prints: new RegExp(`:${call.ports.at(-1)},`),
}));

function bulk({ stage }: Call, words: Line["words"], line: string): Line {
  const items = stage.sized(LINES);
  return { words, items, input: line.repeat(items) };
}

export const ourBulkLoad: Client["run"] = running((call) => {
  const command = call.operation === "addJob" ? ["jobs", "add"] : ["queue", "publish"];
  return bulk(call, mufakat(call, ...command, call.name, "--ndjson"), `${call.json}\n`);
});

/** The input is in Redis's own protocol already, which favours it. */
export const redisBulkLoad: Client["run"] = running((call) => {
  const words = ["XADD", call.name, "*", "data", call.json].map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`);
  return bulk(call, redisCli(call, "--pipe"), `*${words.length}\r\n${words.join("")}`);
});
