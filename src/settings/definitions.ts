import { FEATURE_LEVEL, LEDGER_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { DEFAULT_CACHE, DEFAULT_IDLE_SECONDS, DEFAULT_METRICS_QUEUES } from "../server/configuration.ts";

/**
 * Defines one setting. Its camelCase name (`peerListen`) yields a flag (`--peer-listen`), an environment variable
 * (`MUFAKAT_PEER_LISTEN`) and a configuration file key (`peer-listen`).
 */
export type SettingDefinition = { readonly brief: string } & (
  | {
      readonly type: "text";
      readonly placeholder: string;
      /** A legacy environment variable that is also accepted. */
      readonly alias?: string;
    }
  /** `ID=HOST:PEERPORT,…` in a flag or variable; a table in a file. */
  | { readonly type: "members"; readonly placeholder: string; readonly alias?: string }
  | {
      readonly type: "integer";
      readonly placeholder: string;
      readonly minimum: number;
      readonly maximum: number;
      readonly default: number;
    }
  | { readonly type: "choice"; readonly placeholder: string; readonly choices: readonly string[] }
  | { readonly type: "switch" }
);

export type SettingDefinitions = Readonly<Record<string, SettingDefinition>>;

export const logFormats = ["json", "text"] as const;
export type LogFormat = (typeof logFormats)[number];

export const logLevels = ["debug", "info", "warn", "error", "silent"] as const;
export type LogLevel = (typeof logLevels)[number];

const monitoring = {
  metricsQueues: {
    type: "integer",
    placeholder: "N",
    minimum: 0,
    maximum: 1_000,
    default: DEFAULT_METRICS_QUEUES,
    brief: "Queues with metrics of their own, 0 to 1000 (default 100)",
  },
  otlpEndpoint: {
    type: "text",
    placeholder: "URL",
    brief: "OTLP/HTTP collector for traces (default: OTEL_* variables, else none)",
  },
} as const;

const times = {
  heartbeatMs: {
    type: "integer",
    placeholder: "MS",
    minimum: 5,
    maximum: 10_000,
    default: 50,
    brief: "Heartbeat interval in ms, 5 to 10000 (default 50)",
  },
  electionTimeoutMs: {
    type: "integer",
    placeholder: "MS",
    minimum: 15,
    maximum: 60_000,
    default: 300,
    brief: "Minimum election timeout in ms, three heartbeats to 60000 (default 300)",
  },
} as const;

const queues = {
  queueStore: {
    type: "choice",
    placeholder: "STORE",
    choices: ["embedded", "redis"],
    brief: "Queue storage: embedded or redis (default embedded)",
  },
  redis: {
    type: "text",
    placeholder: "URL",
    brief: "redis[s]://[USER:PASSWORD@]HOST[:PORT][/DB] (default redis://127.0.0.1:6379)",
  },
} as const;

const cache = {
  cacheMib: {
    type: "integer",
    placeholder: "MIB",
    minimum: 1,
    // The most that `LogMemory` can address.
    maximum: 8_192,
    default: DEFAULT_CACHE.maxBytes / 2 ** 20,
    brief: "Cache memory per node in MiB (default 128)",
  },
  cacheEntries: {
    type: "integer",
    placeholder: "N",
    minimum: 1,
    maximum: 10_000_000,
    default: DEFAULT_CACHE.maxEntries,
    brief: "Maximum cached values per node (default 1000000)",
  },
  cacheStore: {
    type: "choice",
    placeholder: "STORE",
    choices: ["memory", "redis"],
    brief: "memory, or redis to write through to --redis (default memory)",
  },
  cacheOrigin: {
    type: "text",
    placeholder: "URL",
    brief: "Read-only origin for cache misses: http[s]://…/{key} or file:PATH",
  },
  cacheStaleIfError: {
    type: "integer",
    placeholder: "SECONDS",
    minimum: 0,
    maximum: limits.maxCacheTtlMs / 1000,
    default: 0,
    brief: "Seconds to serve an expired value while the origin fails (default 0)",
  },
  cacheAbsentTtl: {
    type: "integer",
    placeholder: "SECONDS",
    minimum: 0,
    maximum: limits.maxAbsentTtlMs / 1000,
    default: 0,
    brief: "Seconds to remember that the origin has no value (default 0)",
  },
} as const;

const queueReplicas = {
  type: "choice",
  placeholder: "N",
  choices: ["3", "5"],
  brief: "Replicas per queue, 3 or 5; fixed at cluster creation (default 3)",
} as const;

const chaos = {
  type: "switch",
  brief: "Enable POST /pbft/simulate-byzantine (loopback only; discredits the key)",
} as const;

const security = {
  tls: {
    type: "text",
    placeholder: "FILE",
    brief: "This node's TLS key and certificate (default: ID.tls.pem beside --secrets)",
  },
  access: {
    type: "text",
    placeholder: "FILE",
    brief: "Hash of the first admin token (default: access.json beside --secrets or --tls)",
  },
  peerTls: {
    type: "choice",
    placeholder: "STEP",
    choices: ["off", "accept", "dial", "require"],
    brief: "TLS between nodes: off, accept, dial or require (default: require beyond loopback)",
  },
  clientTls: {
    type: "choice",
    placeholder: "STEP",
    choices: ["off", "accept", "require"],
    brief: "TLS for clients: off, accept or require (default: require beyond loopback)",
  },
  tlsPort: {
    type: "integer",
    placeholder: "PORT",
    minimum: 0,
    maximum: 65_535,
    default: 0,
    brief: "Second client port with TLS, which --client-tls accept needs (default 0: none)",
  },
  clientCert: {
    type: "text",
    placeholder: "FILE",
    brief: "Certificate chain for the client port (default: that of --tls)",
  },
  clientKey: { type: "text", placeholder: "FILE", brief: "Private key of --client-cert" },
  ca: {
    type: "text",
    placeholder: "FILE",
    brief: "CA of the nodes' --client-cert (default: the public CAs, and the issuers in that file)",
  },
  tokenFile: { type: "text", placeholder: "FILE", brief: "File with an admin token for --join (or MUFAKAT_TOKEN)" },
  tokens: {
    type: "choice",
    placeholder: "STEP",
    choices: ["off", "accept", "require"],
    brief: "Client tokens: off, accept or require (default: require beyond loopback)",
  },
} as const;

const holdLevel = {
  type: "integer",
  placeholder: "N",
  // The level of the first release.
  minimum: LEDGER_LEVEL,
  maximum: FEATURE_LEVEL,
  default: FEATURE_LEVEL,
  brief: "Hold the feature level, to allow a rollback: 5 for 0.1.0, 7 for 0.2.0",
} as const;

const logLevel = {
  type: "choice",
  placeholder: "LEVEL",
  choices: logLevels,
  brief: "debug, info, warn, error or silent (default info)",
} as const;

/** The settings of `serve`. */
export const nodeSettings = {
  id: { type: "text", placeholder: "ID", alias: "NODE_ID", brief: "Name of this node in --peers (default node1)" },
  listen: {
    type: "text",
    placeholder: "HOST:PORT",
    alias: "PORT",
    brief: "Address for clients (default 127.0.0.1:8001)",
  },
  peerListen: {
    type: "text",
    placeholder: "HOST:PORT",
    brief: "Address for peers (default: client port + 1000)",
  },
  advertise: {
    type: "text",
    placeholder: "HOST:PORT",
    brief: "Client address to advertise (default: --listen)",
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
  },
  idleTimeout: {
    type: "integer",
    placeholder: "SECONDS",
    minimum: 0,
    maximum: 255,
    default: DEFAULT_IDLE_SECONDS,
    brief: "Seconds until an idle connection is closed, up to 255; 0: never (default 240)",
  },
  peers: {
    type: "members",
    placeholder: "LIST",
    alias: "ALL_NODES",
    brief: "Members of a new cluster: node1=HOST:PEERPORT,… (default: only this node)",
  },
  join: {
    type: "text",
    placeholder: "URL,URL…",
    brief: "Client URLs of nodes in the cluster to join",
  },
  cluster: {
    type: "text",
    placeholder: "NAME",
    brief: "Cluster name; peers must have the same (default mufakat)",
  },
  queueReplicas,
  data: { type: "text", placeholder: "DIR", brief: "Data directory (default .mufakat/ID)" },
  ...queues,
  ...cache,
  genesis: {
    type: "text",
    placeholder: "FILE",
    brief: 'Ledger genesis file from "mufakat init" (default: no ledger)',
  },
  secrets: {
    type: "text",
    placeholder: "FILE",
    brief: "This node's ledger key file; required with --genesis",
  },
  ...security,
  holdLevel,
  chaos,
  insecure: { type: "switch", brief: "Allow non-loopback addresses without TLS and tokens" },
  ...times,
  ...monitoring,
  logFormat: {
    type: "choice",
    placeholder: "FORMAT",
    choices: logFormats,
    brief: "json or text (default: text on a terminal, else json)",
  },
  logLevel,
} as const satisfies SettingDefinitions;

/** The settings of `up`. */
export const clusterSettings = {
  nodes: {
    type: "integer",
    placeholder: "N",
    minimum: 1,
    maximum: limits.maxNodes,
    default: 3,
    brief: "Number of nodes, 1 to 7 (default 3)",
  },
  port: {
    type: "integer",
    placeholder: "PORT",
    minimum: 1,
    maximum: 65_535,
    default: 8001,
    brief: "Client port of the first node (default 8001)",
  },
  data: { type: "text", placeholder: "DIR", brief: "Directory for the nodes' data (default .mufakat)" },
  cluster: { type: "text", placeholder: "NAME", brief: "Name of the cluster (default mufakat)" },
  queueReplicas,
  ...queues,
  ...cache,
  cacheSeed: {
    type: "text",
    placeholder: "FILE",
    brief: "JSON object to load into the cache at startup; existing keys are kept",
  },
  chaos,
  ...times,
  ...monitoring,
  logFormat: {
    type: "choice",
    placeholder: "FORMAT",
    choices: logFormats,
    brief: "json or text (default text)",
  },
  logLevel,
} as const satisfies SettingDefinitions;

/** `peerListen` → `peer-listen`. */
export function kebabCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `peerListen` → `MUFAKAT_PEER_LISTEN`. */
export function variableName(setting: string): string {
  return `MUFAKAT_${kebabCase(setting).replaceAll("-", "_").toUpperCase()}`;
}
