/** The table of interfaces: each operation of each feature, through each interface, with a small and a large input. */
import { structuredBody } from "../clients/body.ts";
import type { InterfaceName, OperationName } from "../drivers/setups.ts";
import { type Client, inDriver, type Work } from "./clients.ts";
import * as lines from "./command-lines.ts";
import { etcdFirstWrite, ourFirstWrite } from "./first-write.ts";
import { bullmqRedis, cometbft, etcd, memoryRedis, mufakat, syncedRedis, type System, validators } from "./systems.ts";

const FEATURES = [
  "locks",
  "semaphores",
  "rate-limits",
  "queues",
  "jobs",
  "topics",
  "cache",
  "ledger",
  "stores",
  "nodes",
] as const;
const SIZES = ["small", "large"] as const;
type Feature = (typeof FEATURES)[number];
type Size = (typeof SIZES)[number];

export interface Peer extends Client {
  /** Whether it gives the same guarantee as mufakat, and if not, what differs. */
  readonly guarantee: string;
}

export interface Cell extends Work {
  readonly feature: Feature;
  readonly size: Size;
  readonly title: string;
  readonly input: string;
  /** The two sides, or why the interface lacks the operation. */
  readonly sides: { readonly ours: Client; readonly peer: Peer } | string;
  /** The first version of mufakat that has it. */
  readonly since?: string | undefined;
  /** A turn is one long step, so there are fewer, and none to warm up. */
  readonly isLong?: boolean;
}

const MANY = 32;
/** More processes would mostly measure the scheduler. */
const MANY_COMMANDS = 8;
const SMALL_BYTES = 100;
const LARGE_BYTES = 100_000;
/** The ledger takes entries of up to 64 KiB. */
const LARGE_ENTRY_BYTES = 50_000;

/** The calls that each interface usually has in flight. */
const CALLERS: Record<InterfaceName, number> = {
  javascript: MANY,
  http: MANY,
  function: 1,
  asyncio: MANY,
  python: 1,
  command: 1,
};
const INTERFACES = Object.keys(CALLERS) as InterfaceName[];

interface Operation extends Pick<Cell, "feature" | "title" | "effect" | "since"> {
  /** The interfaces that lack it, each with the reason. */
  readonly lacks?: Partial<Record<InterfaceName, string>>;
}

const NO_WORKER = "a function cannot wait for work";
const OPERATIONS: Record<OperationName, Operation> = {
  lock: { feature: "locks", title: "lock and unlock" },
  acquire: { feature: "semaphores", title: "acquire and release", lacks: { command: "no command acquires a permit" } },
  take: { feature: "rate-limits", title: "take", lacks: { command: "there is no command for rate limits" } },
  publish: { feature: "queues", title: "publish", effect: ["adds", "messages"] },
  consume: { feature: "queues", title: "work off a backlog", effect: ["removes", "messages"] },
  addJob: { feature: "jobs", title: "add", effect: ["adds", "jobs"] },
  runJobs: {
    feature: "jobs",
    title: "work off a backlog",
    effect: ["removes", "jobs"],
    lacks: { function: NO_WORKER, command: "no command runs jobs" },
  },
  emit: { feature: "topics", title: "publish", effect: ["adds", "events"] },
  listen: {
    feature: "topics",
    title: "listen to kept events",
    effect: ["replays", "events"],
    lacks: { function: NO_WORKER },
  },
  cacheSet: { feature: "cache", title: "write", effect: ["writes", "cached"] },
  cacheGet: { feature: "cache", title: "read", effect: ["reads", "cached"] },
  storeSet: { feature: "stores", title: "write", effect: ["writes", "stored"], since: "0.8.0" },
  storeGet: { feature: "stores", title: "read", effect: ["reads", "stored"], since: "0.8.0" },
  submit: { feature: "ledger", title: "submit" },
};

type Way = Pick<Client, "run" | "needs">;

const PYTHON = ["python3"] as const;
const OUR_LIBRARY: Way = { run: inDriver("library-calls.mufakat") };
const OUR_PYTHON: Way = { run: inDriver("python.mufakat"), needs: PYTHON };
const OUR_WAYS: Record<InterfaceName, Way> = {
  javascript: OUR_LIBRARY,
  function: OUR_LIBRARY,
  python: OUR_PYTHON,
  asyncio: OUR_PYTHON,
  http: { run: inDriver("http-calls.mufakat") },
  command: { run: lines.ourCommand },
};

function ourClient(feature: Feature, via: InterfaceName): Client {
  const way =
    feature === "jobs" && via === "javascript" ? { run: inDriver("library-calls.bullmqOnMufakat") } : OUR_WAYS[via];
  return { ...way, name: "mufakat", system: feature === "ledger" ? validators : mufakat };
}

type Peers = Record<InterfaceName, Peer>;

const ONE_COPY = "no: one copy";

/** Redis has no HTTP interface, so the peer of HTTP is ioredis, unless a feature names another. */
function onRedis(system: System, guarantee: string, library = "ioredis"): Peers {
  const server = system === syncedRedis ? "synced Redis" : "Redis in memory";
  const peer = (client: string, way: Way): Peer => ({ ...way, name: `${server}, ${client}`, system, guarantee });
  const inNode = peer(library, { run: inDriver("library-calls.ioredis") });
  const inPython = peer("redis-py", { run: inDriver("python.redis"), needs: PYTHON });
  const command = peer("redis-cli", { run: lines.redisCommand, needs: ["redis-cli"] });
  return { javascript: inNode, function: inNode, python: inPython, asyncio: inPython, http: inNode, command };
}

function onCometBft(client: string, way: Way): Peer {
  return { ...way, name: `CometBFT, ${client}`, system: cometbft, guarantee: "nearly: it returns no proof" };
}

const streams = onRedis(syncedRedis, ONE_COPY);
const bullmq: Peer = {
  name: "synced Redis, BullMQ",
  system: bullmqRedis,
  guarantee: ONE_COPY,
  run: inDriver("library-calls.bullmqOnRedis"),
};
const gateway: Peer = { name: "etcd, its gateway", system: etcd, guarantee: "yes", run: inDriver("http-calls.etcd") };
const etcdctl: Peer = {
  name: "etcd, etcdctl",
  system: etcd,
  guarantee: "yes",
  needs: ["etcdctl"],
  run: lines.etcdCommand,
};
const ONLY_KEYS = { guarantee: "partly: as durable, but plain keys" };
const cometOverHttp = onCometBft("HTTP", { run: inDriver("http-calls.cometbft") });
const cometInPython = onCometBft("http.client", { run: inDriver("python.cometbft"), needs: PYTHON });

const PEERS: Record<Exclude<Feature, "nodes">, Peers> = {
  locks: { ...onRedis(syncedRedis, `${ONE_COPY}, no fencing token`, "Redlock"), http: gateway, command: etcdctl },
  semaphores: { ...onRedis(syncedRedis, `${ONE_COPY}, no fencing token`), http: gateway },
  "rate-limits": onRedis(memoryRedis, "yes", "rate-limiter-flexible"),
  queues: { ...streams, javascript: bullmq, http: { ...gateway, ...ONLY_KEYS } },
  jobs: { ...onRedis(syncedRedis, `${ONE_COPY}, a plain stream`), javascript: bullmq, function: bullmq, http: bullmq },
  topics: { ...streams, http: { ...gateway, ...ONLY_KEYS } },
  cache: onRedis(memoryRedis, "yes"),
  ledger: {
    javascript: onCometBft("WebSocket", { run: inDriver("cometbft.entries") }),
    function: cometOverHttp,
    python: cometInPython,
    asyncio: cometInPython,
    http: cometOverHttp,
    command: onCometBft("curl", { run: lines.curlToCometBft, needs: ["curl"] }),
  },
  stores: { ...streams, http: gateway, command: etcdctl },
};

const bodies = new Map<number, Cell["data"]>();

/** An operation without data has one caller as its small input, and many as its large one. */
function gridCell(operation: OperationName, via: InterfaceName, size: Size): Cell {
  const { lacks, ...facts } = OPERATIONS[operation];
  const { feature } = facts;
  const hasData = facts.effect !== undefined || feature === "ledger";
  const large = feature === "ledger" ? LARGE_ENTRY_BYTES : LARGE_BYTES;
  const bytes = hasData && size === "large" ? large : SMALL_BYTES;
  const many = via === "command" ? MANY_COMMANDS : MANY;
  const sizedCallers = size === "large" ? many : 1;
  const callers = operation === "listen" ? 1 : hasData ? CALLERS[via] : sizedCallers;
  const amount = bytes < 1000 ? `${bytes} B, ` : `${bytes / 1000} kB, `;
  return {
    ...facts,
    operation,
    via,
    size,
    callers,
    name: `${operation}-${via}-${size}`,
    data: bodies.getOrInsertComputed(bytes, structuredBody),
    input: `${hasData ? amount : ""}${callers} at once`,
    sides: lacks?.[via] ?? { ours: ourClient(feature, via), peer: PEERS[feature as keyof typeof PEERS][via] },
  };
}

/** A further row, which differs from a cell of the grid in the given fields. */
function further(base: Cell, name: string, fields: Partial<Cell>, ours: Partial<Client>, peer: Partial<Peer>): Cell {
  if (typeof base.sides === "string") throw new Error(base.sides);
  const sides = { ours: { ...base.sides.ours, ...ours }, peer: { ...base.sides.peer, ...peer } };
  return { ...base, ...fields, name: `${name}-${base.name}`, sides };
}

const NO_SERVERS: System = { needs: [], start: async () => ({ ports: [] }) };

function ofNodes(name: string, title: string, ours: Partial<Client>, peer: Partial<Peer>): Cell {
  return further(gridCell("lock", "command", "small"), name, { feature: "nodes", title }, ours, peer);
}

function bulkLoad(operation: OperationName): Cell {
  const fields = { title: "load with --ndjson", size: "large", input: "100,000 lines of 100 B", isLong: true } as const;
  const pipe = { name: "synced Redis, redis-cli --pipe", run: lines.redisBulkLoad };
  return further(gridCell(operation, "command", "small"), "bulk", fields, { run: lines.ourBulkLoad }, pipe);
}

function verification(size: Size): Cell {
  const base = gridCell("submit", "javascript", size);
  const fields = { title: "verifyReceipt", input: base.input.replace(`${MANY} at`, "1 at") };
  const checks = {
    name: "its signature checks alone",
    guarantee: "no: a lower bound",
    system: validators,
    isLocal: true,
  };
  const ours = { run: inDriver("client-costs.receipts"), isLocal: true };
  return further(base, "verify", fields, ours, { ...checks, run: inDriver("client-costs.signatures") });
}

/** The last rows leave a snapshot or idle listeners behind, which would burden a later one. */
const FURTHER: readonly Cell[] = [
  ...SIZES.map(verification),
  further(gridCell("publish", "command", "small"), "etcdctl", {}, {}, { ...etcdctl, ...ONLY_KEYS }),
  ofNodes(
    "version",
    "--version",
    { system: NO_SERVERS, run: lines.ourVersion },
    { system: NO_SERVERS, run: lines.etcdVersion },
  ),
  ofNodes("status", "status", { run: lines.ourStatus }, { run: lines.etcdStatus }),
  ofNodes(
    "start",
    "from a node's start to its first write",
    { system: NO_SERVERS, run: ourFirstWrite },
    { name: "etcd", system: NO_SERVERS, needs: ["etcd"], run: etcdFirstWrite },
  ),
  bulkLoad("publish"),
  bulkLoad("addJob"),
  further(
    gridCell("emit", "javascript", "small"),
    "keyed",
    { title: "an event to one of 1,000 keyed listeners", input: "100 B, 1 at once", callers: 1_000, effect: undefined },
    { run: inDriver("client-costs.manyListeners") },
    { name: "mufakat with one listener", guarantee: "yes", system: mufakat, run: inDriver("client-costs.oneListener") },
  ),
];

export const CELLS: readonly Cell[] = [
  ...(Object.keys(OPERATIONS) as OperationName[]).flatMap((operation) =>
    INTERFACES.flatMap((via) => SIZES.map((size) => gridCell(operation, via, size))),
  ),
  ...FURTHER,
];

/** The names that `--only` takes. */
export const CELL_NAMES: readonly string[] = [...FEATURES, ...INTERFACES, ...SIZES];

/** The cells that have one of the named features, one of the named interfaces and the named size, as far as any is named. */
export function chosenCells(names: readonly string[]): Cell[] {
  const allows = (axis: readonly string[], name: string): boolean =>
    names.includes(name) || !axis.some((each) => names.includes(each));
  return CELLS.filter(
    ({ feature, via, size }) => allows(FEATURES, feature) && allows(INTERFACES, via) && allows(SIZES, size),
  );
}

/** The fastest cells of the same operation, which warm up the nodes' WebSocket and their HTTP routes for this one. */
export function warmingCells({ operation, feature }: Cell): Cell[] {
  return (["javascript", "http"] as const).flatMap((via) => {
    const same = CELLS.filter((cell) => cell.operation === operation && cell.feature === feature && cell.via === via);
    return same.find(({ callers }) => callers === MANY) ?? same.slice(0, 1);
  });
}
