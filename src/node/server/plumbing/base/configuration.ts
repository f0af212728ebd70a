import type { RedisAddress } from "../../../io/redis/address.ts";
import type { HostPort } from "../../../../api/text/addresses.ts";
import type { ReplicaCount } from "../../../../core/kernel/replica-count.ts";

export const DEFAULT_CLUSTER_NAME = "mufakat";

export interface CacheConfiguration {
  readonly maxEntries: number;
  readonly maxBytes: number;
  /** The backing store or origin, if any. It must be the same on all nodes. */
  readonly behind?:
    | { readonly type: "redis"; readonly address: RedisAddress }
    /** Read-only origins. */
    | { readonly type: "url"; readonly url: string; readonly staleMs?: number; readonly absentMs?: number }
    | { readonly type: "file"; readonly path: string }
    | undefined;
}

export const DEFAULT_CACHE: CacheConfiguration = { maxEntries: 1_000_000, maxBytes: 128 * 1024 * 1024 };

/**
 * Longer than the idle timeouts of common proxies (nginx and AWS 60 s, Traefik 90 s, Caddy 120 s), so that they never
 * send a request on a closing connection. Bun allows at most 255.
 */
export const DEFAULT_IDLE_SECONDS = 240;

export const DEFAULT_METRICS_QUEUES = 100;

/**
 * The files of an *outside* certificate, which is one that the cluster's CA did not issue: `--client-cert` and
 * `--client-key`, or `--redis-cert` and `--redis-key`. Both paths may name the same file.
 */
export interface OutsideFiles {
  readonly cert: string;
  readonly key: string;
}

/**
 * How a node protects its ports. `peerTls`, `clientTls` and `tokens` are each turned on in *steps*: a running cluster
 * moves through their values from left to right.
 */
export interface SecurityConfiguration {
  readonly peerTls: "off" | "accept" | "dial" | "require";
  readonly clientTls: "off" | "accept" | "require";
  readonly tokens: "off" | "accept" | "require";
  /**
   * The path of the node's key, certificate and CA certificate. The file need not exist while `peerTls` and `clientTls`
   * do not use it.
   */
  readonly tlsFile?: string | undefined;
  /** The path of the first admin token's hash. The file need not exist. */
  readonly accessFile?: string | undefined;
  /** The path of the key from which SQS secrets derive. The file need not exist. */
  readonly sqsKeyFile?: string | undefined;
  /** A second client port, which serves TLS. */
  readonly tlsPort?: number | undefined;
  /** Replaces the node's certificate on the client port. */
  readonly outsideFiles?: OutsideFiles | undefined;
  /** The path of the CA that issued the other nodes' `--client-cert` certificates. */
  readonly caFile?: string | undefined;
  /** Reads the token for `--join`. @throws {StartError} */
  readonly joinToken?: (() => string) | undefined;
}

export const NO_SECURITY: SecurityConfiguration = { peerTls: "off", clientTls: "off", tokens: "off" };

/** Whether the node may use addresses beyond loopback without `--insecure`. */
export function isProtected({ peerTls, clientTls, tokens }: SecurityConfiguration = NO_SECURITY): boolean {
  return peerTls === "require" && clientTls === "require" && tokens === "require";
}

export const ACCESS_FILE = "access.json";
export const SQS_KEY_FILE = "sqs.key";
/** The largest size of the access file, and of the SQS key file. */
export const MAX_KEY_FILE_BYTES = 4096;

export function secretsFile(node: string): string {
  return `${node}.secrets.json`;
}

export function tlsFileName(nodeId: string): string {
  return `${nodeId}.tls.pem`;
}

/** The settings whose types do not come from `features/`. `NodeConfiguration` adds the rest. */
export interface BaseConfiguration {
  readonly nodeId: string;
  /** If undefined, the name in the data directory or the default name applies. */
  readonly clusterName: string | undefined;
  /** The replication factor of queue shards. Defaults to the cluster's, or to 3 for a new cluster. */
  readonly queueReplicas?: ReplicaCount;
  readonly listen: HostPort;
  readonly peerListen: HostPort;
  /** The client address announced to others. */
  readonly advertise: HostPort;
  /** Further host names that clients use for this node. */
  readonly hostNames?: readonly string[] | undefined;
  /** The client addresses at which browsers reach members, where they differ from the advertised ones. */
  readonly published?: ReadonlyMap<string, HostPort> | undefined;
  /** The scheme and host in the URLs of SQS queues. By default they are those of the request. */
  readonly sqsUrl?: string | undefined;
  /** The operator declares that the data directory is on an encrypted disk. The node cannot check that. */
  readonly hasEncryptedDisks?: boolean;
  /** Whether a release may name no holder and no grant, as the clients of the original Python system do. */
  readonly allowsAnonymousRelease?: boolean;
  /** The idle timeout of client connections, or 0 for none. Defaults to {@link DEFAULT_IDLE_SECONDS}. */
  readonly idleSeconds?: number;
  /** The peer address announced to other nodes. */
  readonly peerAddress: HostPort;
  /**
   * Peer addresses by node id, if given. For a new cluster this lists every voter, including this node. For an existing
   * cluster it supplies current addresses.
   */
  readonly members: ReadonlyMap<string, HostPort> | undefined;
  /** The client URLs of nodes of the cluster to join, separated by commas. All must have the same scheme. */
  readonly join?: string | undefined;
  readonly dataDirectory: string;
  /** The Redis that stores queues. By default they are stored in the cluster's log. */
  readonly redis?: RedisAddress | undefined;
  /** Defaults to {@link DEFAULT_CACHE}. */
  readonly cache?: CacheConfiguration;
  /** Defaults to {@link NO_SECURITY}. */
  readonly security?: SecurityConfiguration;
  /** Where fencing tokens and lock revisions start, if this node creates the cluster. Defaults to `clock`. */
  readonly numbersFrom?: "clock" | "1";
  /** This node keeps the cluster's feature level from rising above this value. */
  readonly holdLevel?: number;
  /** Allows addresses beyond loopback without TLS and tokens. */
  readonly insecure: boolean;
  /** The memory budget. 0 or undefined selects the limit of the cgroup or the machine. */
  readonly memoryMib?: number;
  /** How many queues get metrics of their own. */
  readonly metricsQueues?: number;
  /** Where the node posts its spans. Absent if tracing is off. */
  readonly tracesUrl?: string;
  readonly heartbeatIntervalMs: number;
  /** Election timeouts are drawn from [this, 2 × this). */
  readonly electionTimeoutMs: number;
}

/**
 * The replica count that is hashed into a new cluster's id, or undefined for the default. `all` also gives undefined,
 * because it is set later through the log.
 */
export function initialReplicaCount({ queueReplicas }: Pick<BaseConfiguration, "queueReplicas">): number | undefined {
  return queueReplicas === "all" ? undefined : queueReplicas;
}
