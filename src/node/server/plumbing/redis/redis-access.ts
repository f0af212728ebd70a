/**
 * Reads what a node needs before it connects to Redis: its client certificate, and which Redis deployment the cluster
 * uses.
 */
import { join } from "node:path";
import { z } from "zod";
import { RedisIdentity } from "../../../../api/cluster.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { readFileIfThere, writeFileDurably } from "../../../io/disk/durable-file.ts";
import type { ClientCertificate, RedisAddress } from "../../../io/redis/address.ts";
import { type Announcement, decodeAnnouncement, encodeAnnouncement } from "../../../io/redis/announcement.ts";
import { type DeploymentMemory, type KnownDeployment, NO_DEPLOYMENT } from "../../../io/redis/deployment.ts";
import type { ClusterLink, ClusterView } from "../../../io/redis/ownership.ts";
import type { InspectedDirectory } from "../../../io/disk/data-directory.ts";
import { type HostPort, isSameAddress } from "../../../../api/text/addresses.ts";
import { type ClusterStatus, ExistingCluster } from "../groups/join-cluster.ts";
import type { BaseConfiguration } from "../base/configuration.ts";
import { joinCredentials } from "../outgoing/credentials.ts";
import { parseRedisUrl } from "./redis-url.ts";
import { identityView } from "./redis-health.ts";
import { FollowedFiles } from "../tls/followed-files.ts";
import { readOutsideCertificate } from "../tls/outside-certificate.ts";

const FILE = "redis.json";
const Stored = RedisIdentity.extend({ version: z.literal(1), url: z.string(), epoch: z.int().optional() });

export interface RedisAccess {
  readonly address: RedisAddress;
  readonly memory: DeploymentMemory;
}

/** What a running node's peer port knows about the other nodes. */
export interface RedisPeers {
  /** This node's encoded {@link Announcement}. */
  redisInstance: string | undefined;
  redisView(): Pick<ClusterView, "hasContact"> & { readonly peerInstances: ReadonlyMap<string, string | undefined> };
}

/**
 * @param directory undefined if the node has no data directory yet
 * @param peers undefined for a check, which writes nothing to the data directory or to Redis
 * @returns undefined if neither the queues nor the cache use Redis
 * @throws {StartError} if the certificate is unusable
 */
export async function openRedisAccess(
  configuration: BaseConfiguration,
  log: Logger,
  directory: InspectedDirectory | undefined,
  peers?: RedisPeers,
): Promise<RedisAccess | undefined> {
  const { redis, cache, dataDirectory } = configuration;
  const given = redis ?? (cache?.behind?.type === "redis" ? cache.behind.address : undefined);
  if (given === undefined) return undefined;
  const files = given.certificateFiles;
  const address = files === undefined ? given : { ...given, certificate: followCertificate(files, log) };
  const path = join(dataDirectory, FILE);
  const stored = readStored(path, address, log);
  const joined = stored === undefined ? await queryCluster(configuration, log) : undefined;
  const reported = joined?.redis_identity && toKnownDeployment(joined.redis_identity);
  const known = stored?.known ?? reported ?? NO_DEPLOYMENT;
  const view = (): ClusterView => {
    const { hasContact = false, peerInstances = [] } = peers?.redisView() ?? {};
    return {
      incarnation: directory && String(directory.identity.incarnation),
      peerIncarnations: [
        ...(directory?.peerIncarnations().map(String) ?? []),
        ...Object.values(joined?.incarnations ?? {}),
      ],
      isJoiner: configuration.join !== undefined || directory?.identity.membership?.voters.length === 0,
      formerMarkId: stored?.formerMarkId,
      hasContact,
      announcements: new Map(
        [...peerInstances].map(([nodeId, text]) => [nodeId, text === undefined ? undefined : decodeAnnouncement(text)]),
      ),
    };
  };
  let latest: Announcement | undefined;
  const cluster: ClusterLink = {
    view,
    get latest() {
      return latest;
    },
    announce(announcement) {
      latest = announcement;
      if (peers !== undefined) peers.redisInstance = encodeAnnouncement(announcement);
      memory?.persist();
    },
    withdraw() {
      if (peers !== undefined) peers.redisInstance = undefined;
    },
  };
  const isCurrent = reported !== undefined;
  const hasMoved = stored?.formerMarkId !== undefined;
  const memory =
    peers && new StoredMemory(path, address.shown, known, { wasReported: isCurrent, hasMoved }, cluster, log);
  return { address, memory: memory ?? { known, cluster, isReadOnly: true, isCurrent } };
}

function toKnownDeployment({ mark, shards }: z.output<typeof RedisIdentity>): KnownDeployment {
  return {
    markId: mark,
    shards: shards.map((servers) => servers.map(({ host, port, node_id: nodeId }) => ({ host, port, nodeId }))),
  };
}

function followCertificate(files: NonNullable<RedisAddress["certificateFiles"]>, log: Logger): () => ClientCertificate {
  const read = (): ClientCertificate => readOutsideCertificate(files, Date.now(), "redis").pem;
  const followed = new FollowedFiles("--redis-cert", [files.cert, files.key], read);
  return () => {
    followed.refresh({ log });
    return followed.latest;
  };
}

/** Reads the stored record of the node's Redis deployment. @returns undefined if there is no usable record */
function readStored(
  path: string,
  address: RedisAddress,
  log: Logger,
): { readonly known: KnownDeployment; readonly formerMarkId?: string | undefined } | undefined {
  try {
    const text = readFileIfThere(path);
    if (text === undefined) return undefined;
    const stored = Stored.parse(JSON.parse(text));
    const former = parseRedisUrl(stored.url);
    if (former !== undefined && namesSameDeployment(former, address))
      return { known: { ...toKnownDeployment(stored), epoch: stored.epoch } };
    log.warn({}, `This node moves from ${stored.url} to ${address.shown}, which must be the Redis of all nodes.`);
    return { known: NO_DEPLOYMENT, formerMarkId: stored.mark };
  } catch {
    log.warn({}, `${path} is unreadable, so this node cannot check that Redis is the one that it has used`);
    return undefined;
  }
}

/** Whether two URLs name the same deployment. They must agree in topology and database, and share a server. */
function namesSameDeployment(former: RedisAddress, present: RedisAddress): boolean {
  const kindOf = ({ topology, options }: RedisAddress): string =>
    JSON.stringify([topology?.type, topology?.type === "sentinel" && topology.masterName, options.db]);
  const seedsOf = ({ topology, options }: RedisAddress): readonly HostPort[] => topology?.seeds ?? [options];
  const isShared = (seed: HostPort): boolean => seedsOf(present).some((other) => isSameAddress(seed, other));
  return kindOf(former) === kindOf(present) && seedsOf(former).some(isShared);
}

/**
 * Asks the cluster which Redis deployment it uses. A joining node stores that answer as its own Redis deployment, even
 * if its own URL leads to another deployment.
 */
async function queryCluster(configuration: BaseConfiguration, log: Logger): Promise<ClusterStatus | undefined> {
  const urls = configuration.join?.split(",");
  return urls && new ExistingCluster(urls, log, undefined, () => joinCredentials(configuration)).detailsIfReachable();
}

/** Stores in the data directory what the node knows about its Redis deployment. */
class StoredMemory implements DeploymentMemory {
  readonly isReadOnly = false;
  private written: string | undefined;
  private hasWarned = false;

  constructor(
    private readonly path: string,
    private readonly url: string,
    private latest: KnownDeployment,
    private readonly origin: { readonly wasReported: boolean; readonly hasMoved: boolean },
    readonly cluster: ClusterLink,
    private readonly log: Logger,
  ) {
    this.known = latest;
  }

  /** Once the node has used its Redis, that may lose its data like any other. */
  get isCurrent(): boolean {
    return this.origin.wasReported && this.cluster.latest === undefined;
  }

  get known(): KnownDeployment {
    return this.latest;
  }

  set known(known: KnownDeployment) {
    this.latest = known;
    this.persist();
  }

  persist(): void {
    const { known } = this;
    // The start under a new URL may be refused, and the next one needs the former mark to recognize the cluster's data.
    if (this.origin.hasMoved && this.cluster.latest?.isAdmitted !== true) return;
    // A start with a mistyped URL reaches no Redis, and must not erase the record.
    if (known.markId === undefined && known.shards.length === 0) return;
    // Sort the replicas. Servers list them in different orders, and a change of order alone must not rewrite the file.
    const shards = known.shards.map((servers) => [...servers.slice(0, 1), ...servers.slice(1).toSorted(byAddress)]);
    const text = `${JSON.stringify({ version: 1, url: this.url, epoch: known.epoch, ...identityView({ ...known, shards }) })}\n`;
    if (text === this.written) return;
    try {
      writeFileDurably(this.path, text);
      this.written = text;
    } catch (error) {
      if (!this.hasWarned) this.log.warn({ error: String(error) }, `cannot record this node's Redis in ${this.path}`);
      this.hasWarned = true;
    }
  }
}

function byAddress(one: HostPort, other: HostPort): number {
  return one.host.localeCompare(other.host) || one.port - other.port;
}
