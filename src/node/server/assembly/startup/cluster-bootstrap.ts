import { resolve } from "node:path";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { replicaOf } from "../../../engine/consensus/members.ts";
import {
  type DataDirectory,
  hasIdentity,
  inspectDataDirectory,
  type InspectedDirectory,
  openDataDirectory,
} from "../../../io/disk/data-directory.ts";
import { refuseReverted } from "../../../io/disk/reverted-mark.ts";
import {
  type DirectoryIdentity,
  type FreshIdentity,
  SHARD_REPLICAS,
  type WantedIdentity,
} from "../../../io/disk/directory-identity.ts";
import { systemRandom } from "../../../io/crypto/random.ts";
import { type HostPort, isLoopback, readHostPort } from "../../../../api/text/addresses.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { Configuration, NodeFacts, ReplicaId } from "../../../../core/raft/types.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { initialReplicaCount, DEFAULT_CLUSTER_NAME } from "../../plumbing/base/configuration.ts";
import { joinCredentials } from "../../plumbing/outgoing/credentials.ts";
import { type ClusterStatus, ExistingCluster } from "../../plumbing/groups/join-cluster.ts";
import { missingKeys } from "../../features/ledger/open-validator.ts";
import { checkLedger } from "../../features/ledger/succession.ts";
import { clusterId, firstConfiguration } from "../../plumbing/groups/membership.ts";
import { readMembership } from "../../../io/disk/unchanged-log.ts";
import { hasNodeData } from "./data-survey.ts";

/** The configuration of a node that has not joined yet. */
const NO_MEMBERS: Configuration = { voters: [], learners: [], facts: { nextReplica: 1, nodes: new Map() } };
const OTHER_COUNT = 'drop --queue-replicas. "mufakat cluster replicas" changes the number.';
/** A new cluster gets more shards than nodes, so that every node leads some. */
export const NEW_CLUSTER_SHARDS = 8;

/** What starting with these settings and this data directory would do. */
export interface StartPlan {
  readonly clusterName: string;
  /** Peer addresses by node id. */
  readonly members: ReadonlyMap<string, HostPort>;
  /**
   * `new`: the data directory would be created. `awaited`: it would be created once the `--join` node answers, which
   * that node does not yet.
   */
  readonly state: "new" | "exists" | "joins" | "awaited";
  /** Set if the node would resume from its data directory. */
  readonly directory?: InspectedDirectory;
}

/**
 * Dry-runs a start.
 *
 * @throws {StartError} if the real start would fail
 */
export function planStart(configuration: NodeConfiguration, warn: (message: string) => void): Promise<StartPlan> {
  const log = { debug: () => {}, info: () => {}, warn: (_: object, message: string) => warn(message), error: () => {} };
  return new ClusterBootstrap(configuration, log, undefined).plan();
}

/**
 * Determines a node's cluster at startup: a new one, one to join, or the one recorded in its data directory. The node
 * calls {@link openDirectory}, then {@link settle} once it has its ports, and {@link confirm} once it has read its log.
 *
 * Bootstrap settings are also checked against an existing directory. A node that ignored them could run a separate
 * cluster and grant the same locks as the intended one.
 */
export class ClusterBootstrap {
  /** The initial membership if this start creates the cluster. */
  readonly first: Configuration;
  /** The node became a member during this start, so no stored state can contradict the settings. */
  private isNew = false;

  /** @throws {StartError} */
  constructor(
    private readonly configuration: NodeConfiguration,
    private readonly log: Logger,
    private readonly signal: AbortSignal | undefined,
  ) {
    const { nodeId, peerAddress, members, join: url, dataDirectory } = configuration;
    this.first = firstConfiguration(members ?? new Map([[nodeId, peerAddress]]));
    if (url === undefined && replicaOf(this.first, nodeId) === undefined && !hasNodeData(dataDirectory)) {
      throw new StartError(`The node ${nodeId} is not among the peers: add it to --peers.`);
    }
    // If a backup was restored into the parent directory by mistake, the node would otherwise silently start empty.
    const outer = resolve(dataDirectory, "..");
    if (hasIdentity(outer) && !hasNodeData(dataDirectory)) {
      throw new StartError(
        `${dataDirectory} is inside another data directory, ${outer}, whose data this node would not use. If you restored a backup there, restore it into the node's own directory instead. Otherwise choose another --data.`,
      );
    }
  }

  /** Whether {@link openDirectory} blocks until the `--join` node answers. */
  get waitsForCluster(): boolean {
    const { dataDirectory, join: url } = this.configuration;
    return url !== undefined && !hasNodeData(dataDirectory);
  }

  /** Opens or creates the data directory. A joining node first waits for its cluster. @throws {StartError} */
  async openDirectory(): Promise<DataDirectory> {
    const { dataDirectory, join: url } = this.configuration;
    const fresh =
      url !== undefined && this.waitsForCluster
        ? await this.joiner(await this.existing(url).status())
        : this.initialMember();
    return openDataDirectory(dataDirectory, {
      ...this.wanted(),
      fresh: () => fresh,
      replacesUnused: url !== undefined,
      identity: () => systemRandom.identity(),
    });
  }

  /**
   * Obtains this node's replica id and records it in the directory. A joining node waits until it is admitted.
   *
   * @param node this node's identity and addresses
   * @throws {StartError}
   */
  async settle(directory: DataDirectory, node: NodeFacts): Promise<ReplicaId> {
    const { replica, membership, clusterId: id } = directory.identity;
    if (replica !== undefined && membership !== undefined) return replica;
    this.isNew = true;
    const { join: url } = this.configuration;
    if (url !== undefined) {
      const joined = await this.existing(url).join(node, id);
      directory.settle(joined.replica, joined.membership);
      this.log.info({ replica: joined.replica }, "joined the cluster as a learner");
      return joined.replica;
    }
    if (membership !== undefined) {
      throw new StartError(
        `The data directory ${directory.path} was created to join a cluster but has not joined yet: give --join URL.`,
      );
    }
    const first = replicaOf(this.first, this.configuration.nodeId);
    assert(first !== undefined, "a node that does not join is in the first configuration");
    directory.settle(first, this.first);
    return first;
  }

  /**
   * Checks the settings against the cluster that the directory belongs to.
   *
   * @param members the membership according to log and snapshots
   * @throws {StartError} if the settings describe another cluster
   */
  async confirm(directory: InspectedDirectory, members: Configuration): Promise<void> {
    const missing = missingKeys(directory.path, this.configuration);
    if (missing !== undefined) this.log.warn({}, missing);
    const { join: url } = this.configuration;
    const known = new KnownNodes(directory, members);
    this.checkNamed(directory, known);
    this.checkReplicas(directory, members);
    if (url !== undefined && !this.isNew) await this.checkJoined(url, directory, known);
  }

  /**
   * Dry-runs {@link openDirectory}, {@link settle} and {@link confirm}.
   *
   * @throws {StartError} if one of them would throw
   */
  async plan(): Promise<StartPlan> {
    const { dataDirectory, join: url, nodeId, peerAddress, ledger } = this.configuration;
    const { clusterName = DEFAULT_CLUSTER_NAME } = this.configuration;
    const directory = inspectDataDirectory(dataDirectory, this.wanted());
    if (directory !== undefined) refuseReverted(directory);
    if (directory?.identity.replica !== undefined && !this.waitsForCluster) {
      const { membership, clusterName: name } = directory.identity;
      const members = readMembership(directory.path) ?? membership ?? this.first;
      await this.confirm(directory, members);
      if (ledger !== undefined) checkLedger(directory, ledger);
      return { clusterName: name, members: this.addressesOf(members), state: "exists", directory };
    }
    if (url === undefined) return { clusterName, members: this.addressesOf(this.first), state: "new" };
    const own = [nodeId, peerAddress] as const;
    const found = await this.existing(url).probe();
    if (found === undefined) return { clusterName, members: new Map([own]), state: "awaited" };
    await this.joiner(found);
    const others = found.members.flatMap(({ node_id: id, peer_address: address }) => {
      const place = readHostPort(address);
      return place === undefined ? [] : [[id, place] as const];
    });
    return { clusterName: found.cluster_name, members: new Map([...others, own]), state: "joins" };
  }

  private wanted(): WantedIdentity {
    const { nodeId, clusterName, join: url } = this.configuration;
    // The cluster id is needed only to open a data directory in the old format, from before there were shards.
    const id = url === undefined ? clusterId(clusterName ?? DEFAULT_CLUSTER_NAME, this.first, 0) : undefined;
    return { nodeId, clusterName, clusterId: id };
  }

  /** This node's identity in a new cluster. */
  private initialMember(): FreshIdentity {
    const { nodeId, clusterName = DEFAULT_CLUSTER_NAME } = this.configuration;
    const shardReplicas = initialReplicaCount(this.configuration);
    const shards = NEW_CLUSTER_SHARDS;
    const id = clusterId(clusterName, this.first, shards, shardReplicas);
    const replica = replicaOf(this.first, nodeId);
    return { nodeId, clusterName, clusterId: id, replica, membership: this.first, shards, shardReplicas };
  }

  /** This node's identity in an existing cluster, which has yet to assign its replica id. */
  private async joiner(found: ClusterStatus): Promise<FreshIdentity> {
    const { nodeId, clusterName, join: url = "" } = this.configuration;
    const { cluster_name: foundName, cluster_id: id, queue_replicas: replicas = SHARD_REPLICAS } = found;
    if (clusterName !== undefined && clusterName !== foundName) {
      throw new StartError(
        `The node at ${url} belongs to cluster "${foundName}", not to "${clusterName}": check --join and --cluster.`,
      );
    }
    const wanted = initialReplicaCount(this.configuration);
    const isOther = wanted !== undefined && wanted !== replicas;
    if (isOther && (await this.existing(url).detailsIfReachable())?.queue_replicas_set !== true) {
      throw new StartError(
        `The cluster of the node at ${url} keeps each queue on ${replicas} nodes, not on ${wanted}: ${OTHER_COUNT}`,
      );
    }
    const shardReplicas = replicas === SHARD_REPLICAS ? undefined : replicas;
    // Every node lists every group, even those that it does not replicate.
    const shards = found.groups.length - 1;
    const identity = { nodeId, clusterName: foundName, clusterId: id, shards, shardReplicas };
    return { ...identity, replica: undefined, membership: NO_MEMBERS };
  }

  /**
   * Refuses a `--queue-replicas` that differs from the count with which the cluster was created. If the count has been
   * changed since, the flag only causes a warning elsewhere. A node that is still joining skips the check, because it
   * may not know of such a change yet.
   */
  private checkReplicas({ path, identity }: InspectedDirectory, { voters, facts }: Configuration): void {
    const { replica = 0, shardReplicas = SHARD_REPLICAS } = identity;
    const wanted = initialReplicaCount(this.configuration) ?? shardReplicas;
    if (wanted === shardReplicas || facts?.replicaCount !== undefined || !voters.includes(replica)) return;
    throw new StartError(
      `The cluster in ${path} was created with ${shardReplicas} replicas per queue, not ${wanted}: ${OTHER_COUNT}`,
    );
  }

  /**
   * `--peers` lists the members of a new cluster; later it only supplies addresses. Listing a non-member gives a
   * warning. It is an error if half or more of the listed nodes are unknown, because they could have formed the
   * intended cluster without this node. A restored node is exempt: it begins alone, and the listed nodes are meant to
   * join it.
   */
  private checkNamed({ path, identity }: InspectedDirectory, known: KnownNodes): void {
    const { members = new Map<string, HostPort>(), join: url } = this.configuration;
    const unknownNodes = [...members.keys()].filter((nodeId) => !known.all.has(nodeId));
    // The genesis file of a ledger that continues an earlier ledger names the cluster that it runs in. If that is this
    // cluster, the unknown nodes are validators that have yet to join, and no sign of another cluster.
    const isOwn = this.configuration.ledger?.genesis.predecessor?.runsIn === identity.clusterId;
    if (
      url === undefined &&
      !isOwn &&
      !isRestored(identity) &&
      2 * (unknownNodes.length - known.unnamed) >= members.size &&
      unknownNodes.length > 0
    ) {
      const cluster = `cluster "${identity.clusterName}" of ${known.names}`;
      throw new StartError(
        `The data directory ${path} belongs to ${cluster}, but --peers also names ${unknownNodes.join(", ")}: drop --peers to stay in ` +
          `that cluster, or empty the directory to create or join another.`,
      );
    }
    for (const node of members.keys()) {
      if (known.members.has(node)) continue;
      this.log.warn(
        { peer: node },
        `${node} is not a member of this cluster: start it with --join, or drop it from --peers`,
      );
    }
  }

  /**
   * Checks `--join` on a node that is already a member. The flag may stay in a systemd unit, even while the node that
   * it names is down.
   */
  private async checkJoined(url: string, directory: InspectedDirectory, known: KnownNodes): Promise<void> {
    const { path, identity } = directory;
    const remedy = "empty the directory to join, or drop --join to stay in that cluster.";
    const own = `The data directory ${path} belongs to cluster "${identity.clusterName}"`;
    if (known.isAlone && !url.split(",").some((each) => this.isOwn(each)))
      throw new StartError(`${own} with ${known.names} as its only node, not to the cluster of ${url}: ${remedy}`);
    const found = await this.existing(url).statusIfReachable();
    if (found === undefined) {
      this.log.info({ url }, `the --join node does not answer: continuing in the cluster of the data directory`);
      return;
    }
    if (isSameCluster(directory, found)) return;
    const other =
      found.cluster_name === identity.clusterName ? "another cluster with the same name" : `"${found.cluster_name}"`;
    throw new StartError(`${own}, but the node at ${url} belongs to ${other}: ${remedy}`);
  }

  private isOwn(url: string): boolean {
    const { host, port } = new URL(url);
    const { listen, advertise, hostNames = [] } = this.configuration;
    const place = readHostPort(port === "" ? `${host}:80` : host);
    if (place === undefined || ![listen.port, advertise.port].includes(place.port)) return false;
    return isLoopback(place.host) || [listen.host, advertise.host, ...hostNames].includes(place.host);
  }

  /** Addresses in `--peers` take precedence, because nodes may have moved. */
  private addressesOf({ facts }: Configuration): Map<string, HostPort> {
    const { members } = this.configuration;
    const nodes = [...(facts?.nodes.values() ?? [])];
    return new Map(nodes.map(({ nodeId, peerAddress }) => [nodeId, members?.get(nodeId) ?? peerAddress]));
  }

  private existing(url: string): ExistingCluster {
    return new ExistingCluster(url.split(","), this.log, this.signal, () => joinCredentials(this.configuration));
  }
}

/** The nodes of the cluster that a data directory belongs to. */
class KnownNodes {
  readonly members: ReadonlySet<string>;
  /** Current members and the former members whose names are known. */
  readonly all: ReadonlySet<string>;
  /** The number of former members whose names were only in a discarded part of the log. */
  readonly unnamed: number;

  constructor({ identity, hasMet }: InspectedDirectory, { facts }: Configuration) {
    const { nodeId, membership } = identity;
    const namesOf = (nodes: Iterable<NodeFacts> = []) => [...nodes].map((node) => node.nodeId);
    this.members = new Set([nodeId, ...namesOf(facts?.nodes.values())]);
    this.all = new Set([...this.members, ...namesOf(membership?.facts?.nodes.values())]);
    const replicas = (facts?.nextReplica ?? 1) - 1;
    // A node that started alone and later lost its log knows only itself until the repair, although others have
    // joined.
    const hasForgotten = hasMet && this.all.size === 1;
    this.unnamed = hasForgotten ? Number.POSITIVE_INFINITY : Math.max(0, replicas - this.all.size);
  }

  /** No other node has ever belonged to the cluster. */
  get isAlone(): boolean {
    return this.all.size === 1 && this.unnamed === 0;
  }

  get names(): string {
    return [...this.all].join(", ");
  }
}

/** A restore or recovery creates a cluster with one voter, whose replica id follows those of the old cluster. */
function isRestored({ membership }: DirectoryIdentity): boolean {
  return membership?.voters.length === 1 && membership.voters[0] !== 1;
}

/**
 * Two clusters created with the same names have the same id, so this also compares the random ids of the nodes' data
 * directories (incarnations).
 */
function isSameCluster({ identity, knownIncarnation }: InspectedDirectory, found: ClusterStatus): boolean {
  if (found.cluster_id !== identity.clusterId) return false;
  const replica = found.members.find((member) => member.node_id === found.node_id)?.replica;
  const isItself = found.node_id === identity.nodeId;
  const known = isItself ? identity.incarnation : replica === undefined ? undefined : knownIncarnation(replica);
  return known === undefined || String(known) === found.incarnation;
}
