/** Every setting of `serve` and `up`. After a change, run `npm run docs` for the reference and the example files. */
import { FEATURE_LEVEL, LEDGER_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import {
  DEFAULT_CACHE,
  DEFAULT_CLUSTER_NAME,
  DEFAULT_IDLE_SECONDS,
  DEFAULT_METRICS_QUEUES,
} from "../server/configuration.ts";
import type { SettingDefinitions } from "./setting.ts";

const SAME_EVERYWHERE = "Must match on all nodes.";
const REQUIRED_IF_EXPOSED = { placeholder: "STEP", unset: "require beyond loopback", example: "off" } as const;

/** The settings of `serve`. */
export const nodeSettings = {
  id: { type: "text", placeholder: "ID", default: "node1", alias: "NODE_ID", brief: "Name of this node in --peers" },
  listen: {
    type: "text",
    placeholder: "HOST:PORT",
    default: "127.0.0.1:8001",
    alias: "PORT",
    brief: "Address for clients",
    note: "An address beyond loopback needs --tls or --insecure.",
  },
  peerListen: {
    type: "text",
    placeholder: "HOST:PORT",
    unset: "client port + 1000",
    example: "127.0.0.1:9001",
    brief: "Address for peers",
  },
  advertise: {
    type: "text",
    placeholder: "HOST:PORT",
    unset: "--listen",
    example: "127.0.0.1:8001",
    brief: "Client address to advertise",
  },
  published: {
    type: "text",
    placeholder: "ID=HOST:PORT,…",
    brief: "Members' addresses for the dashboard, if browsers cannot reach the advertised ones",
  },
  hosts: {
    type: "text",
    placeholder: "NAME,…",
    brief: "Additional host names to accept, such as a load balancer's",
    note: "The node also knows the names in its client port's certificate, except wildcards. It refuses other names.",
  },
  sqsUrl: {
    type: "text",
    placeholder: "URL",
    unset: "that of the request",
    brief: "Scheme and host in the URLs of SQS queues, behind a proxy that ends TLS",
  },
  idleTimeout: {
    type: "integer",
    placeholder: "SECONDS",
    range: [0, 255],
    default: DEFAULT_IDLE_SECONDS,
    field: "idleSeconds",
    brief: "Seconds until an idle connection is closed, or 0 for never",
    note: "Must exceed the idle timeout of a load balancer.",
  },
  peers: {
    type: "members",
    placeholder: "LIST",
    alias: "ALL_NODES",
    unset: "the nodes in --genesis, else only this node",
    example: "node1=127.0.0.1:9001,node2=127.0.0.1:9002,node3=127.0.0.1:9003",
    brief: "Members of a new cluster: node1=HOST:PEERPORT,…",
  },
  join: {
    type: "text",
    placeholder: "URL,URL…",
    example: "http://127.0.0.1:8001",
    brief: "Client URLs of nodes in the cluster to join",
    note: "The node retries until it is admitted. The setting can stay afterwards.",
  },
  cluster: {
    type: "text",
    placeholder: "NAME",
    default: DEFAULT_CLUSTER_NAME,
    up: "flag",
    brief: "Name of the cluster",
    note: SAME_EVERYWHERE,
  },
  queueReplicas: {
    type: "choice",
    placeholder: "N",
    choices: ["3", "5"],
    unset: "the cluster's, else 3",
    example: "3",
    up: "flag",
    brief: "Replicas per queue, fixed at cluster creation",
    note: "Must match on all nodes of a new cluster.",
  },
  data: { type: "text", placeholder: "DIR", unset: ".mufakat/ID", example: ".mufakat/node1", brief: "Data directory" },
  queueStore: {
    type: "choice",
    placeholder: "STORE",
    choices: ["embedded", "redis"],
    default: "embedded",
    up: "flag",
    brief: "Queue storage",
    note: SAME_EVERYWHERE,
  },
  redis: {
    type: "text",
    placeholder: "URL",
    default: "redis://127.0.0.1:6379",
    up: "variable",
    brief:
      "redis[s]://[USER:PASSWORD@]HOST[:PORT][/DB], redis[s]+sentinel://…HOST,…/NAME[/DB] or redis[s]+cluster://…HOST,…",
    note: `${SAME_EVERYWHERE} Put a password in MUFAKAT_REDIS, because other users can see command lines.`,
  },
  redisWait: {
    type: "integer",
    placeholder: "N",
    range: [0, 16],
    default: 0,
    up: "flag",
    brief: "Replicas of Redis that must confirm a publish or cache write",
    note: "With fewer replicas, these requests fail. A cache under Sentinel or in a Cluster needs this setting, even if it is 0.",
  },
  redisTlsName: {
    type: "text",
    placeholder: "NAME",
    unset: "each server's host",
    example: "redis.example",
    up: "flag",
    brief: "Name in the certificates of all Redis servers",
  },
  redisSentinelUser: { type: "text", placeholder: "USER", up: "variable", brief: "User at the sentinels" },
  redisSentinelPassword: {
    type: "text",
    placeholder: "PASSWORD",
    up: "variable",
    brief: "Password at the sentinels",
    note: "Put it in MUFAKAT_REDIS_SENTINEL_PASSWORD. The URL has the credentials for the servers that hold data.",
  },
  memoryMib: {
    type: "integer",
    placeholder: "MIB",
    range: [0, 1_048_576],
    default: 0,
    field: "memoryMib",
    up: "flag",
    brief: "Memory budget per node in MiB",
    note: "0 selects the cgroup's limit, else the machine's memory. The nodes of `up` share that.",
  },
  cacheMib: {
    type: "integer",
    placeholder: "MIB",
    // `LogMemory` can address no more.
    range: [1, 8_192],
    default: DEFAULT_CACHE.maxBytes / 2 ** 20,
    up: "flag",
    brief: "Cache memory per node in MiB",
  },
  cacheEntries: {
    type: "integer",
    placeholder: "N",
    range: [1, 10_000_000],
    default: DEFAULT_CACHE.maxEntries,
    up: "flag",
    brief: "Maximum cached values per node",
  },
  cacheStore: {
    type: "choice",
    placeholder: "STORE",
    choices: ["memory", "redis"],
    default: "memory",
    up: "flag",
    brief: "Cache storage",
    note: `With redis, the cache writes through to --redis. ${SAME_EVERYWHERE}`,
  },
  cacheOrigin: {
    type: "text",
    placeholder: "URL",
    example: "https://api.example/items/{key}",
    up: "variable",
    brief: "Read-only origin for cache misses: http[s]://…/{key} or file:PATH",
    note: SAME_EVERYWHERE,
  },
  cacheStaleIfError: {
    type: "integer",
    placeholder: "SECONDS",
    range: [0, limits.maxCacheTtlMs / 1000],
    default: 0,
    up: "flag",
    brief: "Seconds to serve an expired value while the origin fails",
    note: "The origin's response headers take precedence.",
  },
  cacheAbsentTtl: {
    type: "integer",
    placeholder: "SECONDS",
    range: [0, limits.maxAbsentTtlMs / 1000],
    default: 0,
    up: "flag",
    brief: "Seconds to remember that the origin has no value",
    note: "The origin's response headers take precedence.",
  },
  genesis: { type: "text", placeholder: "FILE", unset: "no ledger", brief: 'Ledger genesis file from "mufakat init"' },
  secrets: {
    type: "text",
    placeholder: "FILE",
    brief: "This node's ledger key file; required with --genesis",
    note: "Other users should not be able to read it.",
  },
  tls: {
    type: "text",
    placeholder: "FILE",
    unset: "ID.tls.pem beside --secrets",
    brief: "This node's TLS key and certificate",
  },
  access: {
    type: "text",
    placeholder: "FILE",
    unset: "access.json beside --secrets or --tls",
    brief: "Hash of the first admin token",
  },
  sqsKey: {
    type: "text",
    placeholder: "FILE",
    unset: "sqs.key beside --access",
    brief: "Key from which the secrets of SQS clients derive",
    note: "All nodes need the same one. Without it, SQS clients need session tokens.",
  },
  peerTls: {
    type: "choice",
    choices: ["off", "accept", "dial", "require"],
    ...REQUIRED_IF_EXPOSED,
    brief: "TLS between nodes",
  },
  clientTls: {
    type: "choice",
    choices: ["off", "accept", "require"],
    ...REQUIRED_IF_EXPOSED,
    brief: "TLS for clients",
  },
  tlsPort: {
    type: "integer",
    placeholder: "PORT",
    range: [0, 65_535],
    default: 0,
    brief: "Second client port with TLS, for --client-tls accept, or 0 for none",
    note: "Its distance from the port of --listen must match on all nodes.",
  },
  clientCert: {
    type: "text",
    placeholder: "FILE",
    unset: "that of --tls",
    brief: "Certificate chain for the client port",
  },
  clientKey: { type: "text", placeholder: "FILE", brief: "Private key of --client-cert" },
  ca: {
    type: "text",
    placeholder: "FILE",
    unset: "the public CAs, and the issuers in that file",
    brief: "CA of the nodes' --client-cert",
  },
  tokenFile: {
    type: "text",
    placeholder: "FILE",
    brief: "File with an admin token for --join (or MUFAKAT_TOKEN)",
    note: "It can be deleted once the node has joined.",
  },
  tokens: { type: "choice", choices: ["off", "accept", "require"], ...REQUIRED_IF_EXPOSED, brief: "Client tokens" },
  holdLevel: {
    type: "integer",
    placeholder: "N",
    // The first release has `LEDGER_LEVEL`.
    range: [LEDGER_LEVEL, FEATURE_LEVEL],
    default: FEATURE_LEVEL,
    unset: "no hold",
    example: 7,
    brief: "Hold the feature level, to allow a rollback (5 for 0.1.0, 7 for 0.2.0)",
  },
  chaos: {
    type: "switch",
    up: "flag",
    brief: "Enable POST /pbft/simulate-byzantine (loopback only; discredits the key)",
    note: "The evidence against the key is permanent, so use a disposable cluster.",
  },
  insecure: {
    type: "switch",
    field: "insecure",
    brief: "Allow non-loopback addresses without TLS and tokens",
    note: "Use it only on a trusted network. With it, --peer-tls, --client-tls and --tokens default to off.",
  },
  heartbeatMs: {
    type: "integer",
    placeholder: "MS",
    range: [5, 10_000],
    default: 50,
    field: "heartbeatIntervalMs",
    up: "flag",
    brief: "Heartbeat interval in ms",
  },
  electionTimeoutMs: {
    type: "integer",
    placeholder: "MS",
    range: [15, 60_000],
    default: 300,
    field: "electionTimeoutMs",
    up: "flag",
    brief: "Minimum election timeout in ms, at least three heartbeats",
  },
  metricsQueues: {
    type: "integer",
    placeholder: "N",
    range: [0, 1_000],
    default: DEFAULT_METRICS_QUEUES,
    field: "metricsQueues",
    up: "flag",
    brief: "Queues with metrics of their own",
  },
  otlpEndpoint: {
    type: "text",
    placeholder: "URL",
    unset: "OTEL_* variables, else none",
    up: "flag",
    brief: "OTLP/HTTP collector for traces",
  },
  logFormat: {
    type: "choice",
    placeholder: "FORMAT",
    choices: ["json", "text"],
    unset: "text on a terminal, else json",
    example: "json",
    brief: "Log format",
  },
  logLevel: {
    type: "choice",
    placeholder: "LEVEL",
    choices: ["debug", "info", "warn", "error", "silent"],
    default: "info",
    up: "flag",
    brief: "Log level",
  },
} as const satisfies SettingDefinitions;

type NodeDefinitions = typeof nodeSettings;
export type LogFormat = NodeDefinitions["logFormat"]["choices"][number];
export type LogLevel = NodeDefinitions["logLevel"]["choices"][number];

/** The settings that `up` forwards to its nodes. */
export const forwardedSettings = Object.fromEntries(
  Object.entries(nodeSettings).filter(([, definition]) => "up" in definition),
) as {
  [Name in keyof NodeDefinitions as NodeDefinitions[Name] extends { up: string } ? Name : never]: NodeDefinitions[Name];
};

/** The settings of `up`. */
export const clusterSettings = {
  nodes: { type: "integer", placeholder: "N", range: [1, limits.maxNodes], default: 3, brief: "Number of nodes" },
  port: {
    type: "integer",
    placeholder: "PORT",
    range: [1, 65_535],
    default: 8001,
    brief: "Client port of the first node",
  },
  data: { type: "text", placeholder: "DIR", default: ".mufakat", brief: "Directory for the nodes' data" },
  cacheSeed: {
    type: "text",
    placeholder: "FILE",
    brief: "JSON object to load into the cache at startup; existing keys are kept",
  },
  ...forwardedSettings,
  logFormat: { type: "choice", placeholder: "FORMAT", choices: ["json", "text"], default: "text", brief: "Log format" },
} as const satisfies SettingDefinitions;
