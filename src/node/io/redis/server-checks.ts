import type { Redis } from "ioredis";
import { limits } from "../../../core/kernel/limits.ts";
import type { RedisAddress, RedisTopology } from "./address.ts";

/** What Redis's persistence settings guarantee for a confirmed write. A failover may still lose it. */
export type RedisDurability = "redis_always" | "redis_everysec" | "redis_memory";

const WEAKEST_FIRST: readonly RedisDurability[] = ["redis_memory", "redis_everysec", "redis_always"];

export function weakest(one: RedisDurability, other: RedisDurability = one): RedisDurability {
  return WEAKEST_FIRST.indexOf(one) < WEAKEST_FIRST.indexOf(other) ? one : other;
}

/** The result of checking a Redis instance's configuration. */
export interface ServerHealth {
  readonly durability: RedisDurability;
  /** Why the instance must not be used, with the remedy. Undefined if it is usable. */
  readonly refusal: string | undefined;
  /** The refusal may be temporary, because a replica can be promoted. */
  readonly isTransient: boolean;
  /** The refusal says that the server belongs to another deployment or cluster. */
  readonly isForeign?: boolean;
  /** The refusal depends on what the node hears from its peers, so it may end at any moment. */
  readonly awaitsPeers?: boolean;
  /**
   * The ways in which the server can lose confirmed writes that the operator has not accepted, each with its remedy.
   * They keep a node from starting, but do not stop one that already uses Redis.
   */
  readonly losses?: readonly string[];
  /** Non-fatal configuration problems, each with its remedy. */
  readonly notices: readonly string[];
  /** Risks under Sentinel or in a Cluster that an operator may accept. */
  readonly warnings?: readonly string[] | undefined;
  /** How many replicas are online and current. Undefined if the server does not report them. */
  readonly replicas?: number | undefined;
  /** Identifies the server's process. Undefined if INFO is hidden. */
  readonly runId?: string | undefined;
  /** INFO shows this even where CONFIG is hidden. */
  readonly hasNoAppendOnlyFile?: boolean;
  /** Bounds on how far the server's clock is ahead of this node's. */
  readonly aheadMs?: { readonly least: number; readonly most: number } | undefined;
}

/** Undefined for a single server without Sentinel or Cluster. */
type Topology = RedisTopology["type"] | undefined;

/** Fields from INFO and CONFIG. Those that Redis does not reveal are absent. */
export type RedisFacts = Readonly<Record<string, string>>;

const OLDEST = [6, 2] as const;
/**
 * The oldest Redis version that is supported as a Cluster. On earlier versions, permissions.lua runs commands on a key
 * that it does not declare, which does not work in a Cluster.
 */
const OLDEST_IN_CLUSTER = [7, 0] as const;
/** A replica with more lag than this does not count as current. It reports to its primary once a second. */
const MAX_LAG_SECONDS = 2;
const SETTINGS = [
  ...["maxmemory-policy", "appendonly", "appendfsync", "no-appendfsync-on-rewrite"],
  ...["client-output-buffer-limit", "cluster-require-full-coverage"],
] as const;
/** The smallest `client-output-buffer-limit` that is safe. Several pipelined replies can be in the buffer at once. */
const REPLY_BYTES = 4 * limits.maxReceiveBytes;

/**
 * Reads and checks Redis's configuration. Managed services may restrict, rename or disable INFO and CONFIG; hidden
 * persistence settings count as the weakest durability.
 *
 * @throws if Redis is temporarily unable to answer
 */
export async function examine(redis: Redis, shown: string, address: RedisAddress): Promise<ServerHealth> {
  const requestedAtMs = Date.now();
  const [greeting, info, ...settings] = await Promise.all([
    ifAllowed(redis.call("HELLO") as Promise<readonly unknown[]>),
    ifAllowed(redis.info()),
    ...SETTINGS.map((name) => ifAllowed(redis.config("GET", name) as Promise<readonly string[]>)),
  ]);
  const set = SETTINGS.flatMap((name, i) => (settings[i]?.[1] === undefined ? [] : [[name, settings[i][1]] as const]));
  const facts = { ...factsOfGreeting(greeting ?? []), ...factsOfInfo(info ?? ""), ...Object.fromEntries(set) };
  if (facts["loading"] === "1") throw new Error("it is still loading its data");
  const clockMs = Number(facts["server_time_usec"]) / 1_000;
  const aheadMs = Number.isNaN(clockMs) ? undefined : { least: clockMs - Date.now(), most: clockMs - requestedAtMs };
  return {
    ...healthOf(facts, shown, address.topology?.type),
    losses: lossesOf(facts, shown, address),
    aheadMs,
    runId: facts["run_id"],
    hasNoAppendOnlyFile: facts["aof_enabled"] === "0",
  };
}

/** The settings with which a crash loses more than the last second, each with the value that it should have. */
const LOSSY_SETTINGS = [
  { name: "appendonly", lossy: "no", safe: "yes" },
  { name: "appendfsync", lossy: "no", safe: "always" },
  { name: "no-appendfsync-on-rewrite", lossy: "yes", safe: "no" },
] as const;

/**
 * Lists how the server can lose confirmed writes, unless the operator has accepted that (rule U2). Settings that the
 * server hides do not count, because a managed service may keep its data in its own way.
 */
export function lossesOf(
  facts: RedisFacts,
  shown: string,
  { topology, wait, allowsLoss }: Pick<RedisAddress, "topology" | "wait" | "allowsLoss">,
): string[] {
  if (allowsLoss === true) return [];
  const losses: string[] = [];
  const lines = LOSSY_SETTINGS.filter(({ name, lossy }) => facts[name] === lossy).map(
    ({ name, safe }) => `${name} ${safe}`,
  );
  if (lines.length > 0) {
    // CONFIG SET comes first, because a Redis that is merely restarted with `appendonly yes` ignores its snapshot.
    const commands = lines.map((line) => `"CONFIG SET ${line}"`).join(" and ");
    losses.push(
      `${shown} loses confirmed writes in a crash: run ${commands} there and put the same into its configuration, or accept the loss with --redis-allow-loss.`,
    );
  }
  const replicas = onlineReplicas(facts).length;
  const isPrimary = facts["role"] === "master";
  if (wait === undefined && isPrimary && (topology !== undefined || replicas > 0)) {
    const online = replicas === 0 ? "none is online" : `now ${replicas}`;
    losses.push(
      `${shown} can lose confirmed writes in a failover: set --redis-wait to the number of replicas that it should have (${online}), or to 0 to accept the loss.`,
    );
  }
  return losses;
}

export function healthOf(facts: RedisFacts, shown: string, topology?: Topology): ServerHealth {
  const refusal = refusalOf(facts, shown, topology);
  const durability = durabilityOf(facts);
  if (refusal === undefined && (facts["role"] === "slave" || facts["role"] === "replica")) {
    const sentence = `${shown} is a replica and rejects writes: use its primary, or promote it.`;
    return { durability, refusal: sentence, isTransient: true, notices: [] };
  }
  const warnings = topology && warningsOf(facts, shown, topology);
  const notices = noticesOf(facts, shown);
  return { durability, refusal, isTransient: false, notices, warnings, replicas: replicasOf(facts) };
}

/** The lines of INFO about the replicas that follow this server. A client that only fetches a snapshot is not among them. */
function onlineReplicas(facts: RedisFacts): string[] {
  const all = Array.from({ length: Number(facts["connected_slaves"] ?? 0) }, (_, at) => facts[`slave${at}`] ?? "");
  return all.filter((replica) => replica.includes("state=online"));
}

function replicasOf(facts: RedisFacts): number | undefined {
  if (facts["connected_slaves"] === undefined) return undefined;
  return onlineReplicas(facts).filter((replica) => Number(/lag=(\d+)/.exec(replica)?.[1]) <= MAX_LAG_SECONDS).length;
}

function warningsOf(facts: RedisFacts, shown: string, topology: Topology): string[] {
  if (topology !== "cluster" || facts["cluster-require-full-coverage"] !== "yes") return [];
  return [`${shown} stops when any shard is down: set cluster-require-full-coverage no.`];
}

/** The durability of a write that Redis has acknowledged (rule U2). */
export function durabilityOf(facts: RedisFacts): RedisDurability {
  const isAppendOnly = (facts["aof_enabled"] ?? facts["appendonly"]?.replace("yes", "1")) === "1";
  // `no-appendfsync-on-rewrite` acts like `appendfsync no` during a rewrite, which can lose about 30 s of writes.
  if (!isAppendOnly || facts["no-appendfsync-on-rewrite"] === "yes") return "redis_memory";
  if (facts["appendfsync"] === "always") return "redis_always";
  return facts["appendfsync"] === "everysec" ? "redis_everysec" : "redis_memory";
}

export function refusalOf(facts: RedisFacts, shown: string, topology?: Topology): string | undefined {
  const version = facts["redis_version"];
  const oldest = topology === "cluster" ? OLDEST_IN_CLUSTER : OLDEST;
  const [major = 0, minor = 0] = (version ?? oldest.join(".")).split(".").map(Number);
  if (major < oldest[0] || (major === oldest[0] && minor < oldest[1])) {
    return `${shown} is Redis ${version}: ${oldest.join(".")} or later is needed.`;
  }
  // Valkey calls it `server_mode`.
  const mode = facts["redis_mode"] ?? facts["server_mode"];
  const isCluster = mode === "cluster" || facts["cluster_enabled"] === "1";
  if (isCluster && topology !== "cluster") return clusterRefusal(shown, facts["server_name"]);
  if (mode === "sentinel") return `${shown} is a Sentinel and stores no data: use redis+sentinel://HOST:PORT,…/NAME.`;
  const policy = facts["maxmemory-policy"] ?? facts["maxmemory_policy"];
  if (policy === undefined || policy === "noeviction") return undefined;
  const remedy = "set its maxmemory-policy to noeviction";
  return `${shown} would evict data when its memory is full (maxmemory-policy ${policy}): ${remedy}.`;
}

function clusterRefusal(shown: string, server: string | undefined): string {
  const name = server === "valkey" ? "Valkey Cluster" : "Redis Cluster";
  return `${shown} is part of a ${name}: use redis+cluster://HOST:PORT,…, without a database.`;
}

/** Explains a connection error caused by the URL or its credentials. Returns undefined for other errors. */
export function barredBy(reason: string, shown: string): string | undefined {
  const remedy = "put it in --redis, or in MUFAKAT_REDIS to keep it off the command line";
  if (reason.startsWith("NOAUTH")) return `${shown} requires a password: ${remedy}.`;
  if (/^(WRONGPASS|ERR invalid password)/.test(reason)) {
    return `${shown} rejects the user name or password: ${remedy}.`;
  }
  const rejection = certificateRefusal(reason);
  if (rejection !== undefined) return `${shown} ${rejection}.`;
  if (reason.startsWith("DENIED")) {
    return `${shown} accepts only local connections (protected mode): give it a password.`;
  }
  if (/^ERR .*cluster mode/i.test(reason)) return clusterRefusal(shown, undefined);
  if (reason.startsWith("ERR DB index")) {
    return `${shown} names a database that this Redis does not have. A Cluster needs redis+cluster://, without one.`;
  }
  if (!/^NOPERM .*'select'/.test(reason)) return undefined;
  return `${shown} does not let its user select a database: allow it (ACL SETUSER … +select), or omit the database.`;
}

/** Explains a TLS alert that a server sends about the client's certificate. Returns undefined for other errors. */
export function certificateRefusal(reason: string): string | undefined {
  const alert = /(?:TLSV1|TLSV13|SSLV3)_ALERT_([A-Z_]+)/.exec(reason)?.[1] ?? "";
  const remedy = "set --redis-cert and --redis-key";
  if (alert === "CERTIFICATE_REQUIRED") return `demands a client certificate: ${remedy}`;
  // TLS 1.2 has no alert of its own for a missing certificate.
  if (alert === "HANDSHAKE_FAILURE")
    return `ends the TLS handshake, probably for lack of a client certificate: ${remedy}`;
  if (!/CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR/.test(alert)) return undefined;
  const cause = alert.toLowerCase().replaceAll("_", " ");
  return `rejects the certificate of --redis-cert (${cause}): use a valid client certificate from the CA in its tls-ca-cert-file`;
}

function noticesOf(facts: RedisFacts, shown: string): string[] {
  const limit = Number(/\bnormal (\d+)/.exec(facts["client-output-buffer-limit"] ?? "")?.[1] ?? 0);
  if (limit === 0 || limit >= REPLY_BYTES) return [];
  const remedy = `set client-output-buffer-limit to "normal 0 0 0"`;
  return [`${shown} closes connections whose replies exceed ${limit} bytes, which large receives can: ${remedy}.`];
}

export function factsOfInfo(text: string): RedisFacts {
  const lines = text.matchAll(/^([a-z_\d]+):([^\r\n]*)/gm);
  return Object.fromEntries([...lines].map(([, name = "", value = ""]) => [name, value]));
}

/** Reads a list of names and values. */
export function factsOfPairs(fields: readonly unknown[]): RedisFacts {
  const found: Record<string, string> = {};
  for (let i = 0; i + 1 < fields.length; i += 2) found[String(fields[i])] = String(fields[i + 1]);
  return found;
}

/** Reads the server's facts from its reply to `HELLO`, a command that every ACL allows. */
function factsOfGreeting(fields: readonly unknown[]): RedisFacts {
  const { server, mode, role } = factsOfPairs(fields);
  return {
    ...(server !== undefined && { server_name: server }),
    ...(mode !== undefined && { redis_mode: mode }),
    ...(role !== undefined && { role }),
  };
}

/** Errors caused by the server's state rather than by the command. */
const NOT_NOW = /^(LOADING|BUSY|NOAUTH|MASTERDOWN|CLUSTERDOWN|MISCONF|NOREPLICAS|READONLY)\b/;

/** @returns undefined if the command is forbidden or unknown */
export async function ifAllowed<T>(pendingReply: Promise<T>): Promise<T | undefined> {
  try {
    return await pendingReply;
  } catch (error) {
    if (error instanceof Error && error.name === "ReplyError" && !NOT_NOW.test(error.message)) return undefined;
    throw error;
  }
}
