import type { Redis } from "ioredis";
import { formatHostPort, type HostPort, isSameAddress } from "../../../api/text/addresses.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { optionsFor } from "./address.ts";
import { type Announcement, serverDigests } from "./announcement.ts";
import { readSlots, slotOf } from "./cluster-slots.ts";
import type { RedisOptions } from "./connection.ts";
import {
  acceptedAmong,
  type DeploymentMemory,
  hasKnownNodes,
  type Inspected,
  isKnownServer,
  type KnownDeployment,
  NO_DEPLOYMENT,
  type Recognition,
  serversOf,
} from "./deployment.ts";
import type { ProbeConnections, RedisShard } from "./probe-connections.ts";
import { type FoundMark, markKey, readMark, releaseCommand, writeInstance, writeMark, writeOwners } from "./mark.ts";
import { isOfAnotherCluster, opposingPeers, ownersWithSelf } from "./ownership.ts";
import { factsOfPairs, ifAllowed, type ServerHealth } from "./server-checks.ts";

/** Why a server whose settings are suitable must not be used. */
export type Objection = Pick<ServerHealth, "refusal" | "isTransient" | "isForeign" | "awaitsPeers">;

/** For this long after a node has lost Redis, its peers may still announce the server as it was before a restart. */
const STALE_ANNOUNCEMENT_MS = 5_000;

/**
 * Tells this node's Redis deployment from others (rule U7). It is asked about each list of shards that a sentinel or
 * Cluster node reports, and each connection asks it about its own server, because another Redis can take over an
 * address at any time.
 */
export class Recognizer {
  /** If the Redis user may not read the key that identifies the deployment, says which permission is missing. */
  warning: string | undefined;
  private readonly memory: DeploymentMemory;
  private readonly key: string;
  /** The latest result for the primary that holds a Cluster's mark. It applies to the other primaries too. */
  private objection: Objection | undefined;
  /** The peers because of which this node was refused, until it is admitted. */
  private opposing: ReadonlyMap<string, Announcement> | undefined;
  private lostAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly options: RedisOptions,
    private readonly probes: ProbeConnections,
  ) {
    this.memory = options.memory ?? { known: NO_DEPLOYMENT, isReadOnly: false };
    this.key = markKey(options.clusterName);
  }

  get known(): KnownDeployment {
    return this.memory.known;
  }

  /** The servers that the deployment had when this node last saw it. */
  get knownServers(): readonly HostPort[] {
    return this.memory.known.shards.flat();
  }

  /** Stops announcing this Redis to the peers, because it may come back as another instance. */
  onConnectionLost(): void {
    this.lostAtMs = performance.now();
    this.memory.cluster?.withdraw();
  }

  /** Checks whether these shards belong to this node's deployment. @param source the server that reported them */
  async inspect(source: HostPort, shards: readonly RedisShard[]): Promise<Inspected> {
    const { address } = this.options;
    if (hasKnownNodes(this.memory.known, shards)) return { source, shards, recognition: "own" };
    try {
      const holder = this.holderOfMark(shards);
      if (holder === undefined) throw new Error(`the slot of ${this.key} has no primary`);
      const [greeting = [], found] = await this.probes.query(optionsFor(address, holder), (redis) =>
        Promise.all([ifAllowed(redis.call("HELLO") as Promise<readonly unknown[]>), this.read(redis)]),
      );
      const isReplica = factsOfPairs(greeting)["role"] === "replica";
      return { source, shards, recognition: this.recognitionOf(found), markId: found?.id, isReplica };
    } catch (error) {
      return { source, shards, recognition: "unreadable", failure: messageOf(error) };
    }
  }

  /** Of the layouts (lists of shards) that the servers have reported, picks those of this node's deployment. */
  accepted<Layout extends Inspected>(layouts: readonly Layout[]): Layout[] {
    const { topology } = this.options.address;
    return topology === undefined ? [] : acceptedAmong(layouts, this.memory.known, topology);
  }

  /** Remembers the servers of these shards as belonging to this node's deployment. */
  remember({ shards, recognition }: Inspected, epoch?: number): void {
    // An unchecked address from a sentinel is not recorded, because later checks would trust it as a known server.
    if (recognition === "unreadable" && this.options.address.topology?.type !== "cluster") return;
    this.memory.known = { ...this.memory.known, shards: shards.map(serversOf), epoch };
  }

  /**
   * Explains to the operator why the node does not use the shards that a server has reported. Meant for the case that
   * it has accepted no server's report.
   */
  refusalOf({ source, shards, recognition, failure }: Inspected): string {
    const server = formatHostPort(this.holderOfMark(shards) ?? source);
    if (recognition === "unreadable") return `this node cannot check that ${server} is its own Redis: ${failure}`;
    if (recognition !== "new") return this.foreignSentence(server);
    return "the servers in --redis lead to different Redis deployments, and this node cannot tell which is its own: remove the others from --redis";
  }

  /**
   * Checks the server behind a connection, and writes the *mark*, the key that identifies the deployment, if it is
   * missing.
   *
   * @param wasAdmitted the same connection has passed before, so a missing mark was deleted, as by FLUSHALL
   * @param runId the server's `run_id`, unless it hides INFO
   * @returns why the server must not be used, or undefined
   * @throws if Redis is temporarily unable to answer
   */
  async admit(
    redis: Redis,
    server: HostPort,
    shown: string,
    wasAdmitted: boolean,
    runId?: string,
  ): Promise<Objection | undefined> {
    const { topology } = this.options.address;
    if (topology?.type === "cluster") return this.admitToCluster(redis, server, shown, wasAdmitted);
    const found = await this.read(redis);
    if (found === undefined) return undefined;
    const recognition = this.recognitionOf(found);
    const isFlushed = wasAdmitted && found.id === undefined;
    const isInPlace = topology === undefined || isKnownServer(this.memory.known, server);
    const isRefused = recognition === "foreign" || (recognition === "blank" && !isInPlace);
    if (isRefused && !isFlushed) return foreignServer(`${this.foreignSentence(shown)}.`);
    return this.claim(redis, found, shown, wasAdmitted, topology === undefined ? runId : undefined);
  }

  private async admitToCluster(
    redis: Redis,
    server: HostPort,
    shown: string,
    wasAdmitted: boolean,
  ): Promise<Objection | undefined> {
    const { shards } = await readSlots(redis, server);
    const { recognition } = await this.inspect(server, shards);
    if (recognition !== "own")
      return foreignServer(`${shown} is not part of the Redis Cluster that this node has used.`);
    const holder = this.holderOfMark(shards);
    if (holder === undefined) return this.objection;
    const check = async (atHolder: Redis): Promise<void> => {
      const found = await this.read(atHolder);
      const place = `Redis at ${formatHostPort(holder)}`;
      this.objection = found && (await this.claim(atHolder, found, place, wasAdmitted));
    };
    const checked = isSameAddress(holder, server)
      ? check(redis)
      : this.probes.query(optionsFor(this.options.address, holder), check);
    // Ignore a failure, because the key's slot may be moving or its shard be down. The next periodic check tries again.
    await checked.catch(() => {});
    return this.objection;
  }

  /** Checks that the data belongs to this node's cluster and that its peers use this Redis, and completes the mark. */
  private async claim(
    redis: Redis,
    first: FoundMark,
    shown: string,
    wasAdmitted: boolean,
    runId?: string,
  ): Promise<Objection | undefined> {
    const { key, memory } = this;
    const { cluster, isReadOnly } = memory;
    if (cluster !== undefined && isOfAnotherCluster(first, cluster.view())) return this.anotherCluster(shown, first);
    await this.mark(redis, first, shown);
    if (cluster === undefined || isReadOnly) return undefined;
    let found = first;
    if (found.instance === undefined) {
      // After a FLUSHALL the server is the same, and its old instance keeps the peers in agreement.
      await writeInstance(redis, key, (wasAdmitted ? cluster.latest?.instance : undefined) ?? crypto.randomUUID());
      found = (await this.read(redis)) ?? found;
    }
    const view = cluster.view();
    const owners = ownersWithSelf(found, view);
    // A copy of the cluster's Redis lists this node too, so under a new URL that proves nothing.
    const isOwner = owners === undefined && view.formerMarkId === undefined;
    const isAdmitted = isOwner || cluster.latest?.isAdmitted === true;
    const server = runId === undefined ? undefined : serverDigests(this.options.address.shown, runId);
    const own = found.instance === undefined ? undefined : { instance: found.instance, isAdmitted, server };
    if (own !== undefined) {
      cluster.announce(own);
      const opposing = opposingPeers(own, view, this.opposing);
      if (opposing.size > 0) return this.opposedBy(opposing, shown);
    }
    if (!view.hasContact && (owners !== undefined || !isAdmitted)) return waitingForPeers(shown);
    if (owners !== undefined) {
      // Another cluster may claim the data at any time, so check before the write and after it.
      if (!isOfAnotherCluster(found, view)) await writeOwners(redis, key, found, owners);
      const claimed = (await this.read(redis)) ?? found;
      if (isOfAnotherCluster(claimed, view)) return this.anotherCluster(shown, first);
    }
    this.opposing = undefined;
    if (own !== undefined) cluster.announce({ ...own, isAdmitted: true });
    return undefined;
  }

  private opposedBy(opposing: ReadonlyMap<string, Announcement>, shown: string): Objection {
    if (performance.now() - this.lostAtMs < STALE_ANNOUNCEMENT_MS) return waitingForPeers(shown);
    this.opposing = opposing;
    const names = [...opposing.keys()].toSorted().join(", ");
    const refusal = `${shown} is not the Redis of ${names}: give all nodes a --redis that leads to the same server and database.`;
    return { ...foreignServer(refusal), awaitsPeers: true };
  }

  private anotherCluster(shown: string, { id, isListed }: FoundMark): Objection {
    const wasShared = isListed || (id !== undefined && id === this.memory.cluster?.view().formerMarkId);
    const sharing = `This node has used it too, so two clusters have been sharing it. The other one can move instead, and this one then takes over the data. `;
    const refusal =
      `${shown} holds the data of another cluster named "${this.options.clusterName}": give this cluster its own database in --redis, or its own --cluster name. ` +
      (wasShared ? sharing : "") +
      `If the other cluster has moved or is gone for good, as after a restore, take over its data by running "${releaseCommand(this.key)}" there. ` +
      "A member that has lost its data directory needs --join instead.";
    return { refusal, isTransient: false, isForeign: true };
  }

  private async read(redis: Redis): Promise<FoundMark | undefined> {
    const { address } = this.options;
    const { markId } = this.memory.known;
    const found = await readMark(redis, this.key, markId);
    // Another connection may have learned the deployment's id during the read. The result was compared with the old id,
    // so read again.
    if (markId !== this.memory.known.markId) return this.read(redis);
    const remedy = `ACL SETUSER ${address.options.username ?? "default"} '~${this.key}'`;
    this.warning = found ? undefined : `${address.shown} hides the key by which nodes recognize it: ${remedy}`;
    return found;
  }

  private async mark(redis: Redis, found: FoundMark, shown: string): Promise<void> {
    const { memory, options } = this;
    if (memory.isReadOnly || (found.isListed && found.id !== undefined)) return;
    const own = memory.known.markId;
    const markId = own === undefined && found.id !== undefined ? found.id : await writeMark(redis, this.key, own);
    if (markId === undefined) return;
    if (own === undefined) memory.known = { ...memory.known, markId };
    else if (!found.isListed) options.log.warn({ redis: shown }, "Redis has lost its data, and is used as it is now");
  }

  private recognitionOf(found: FoundMark | undefined): Recognition {
    if (found === undefined || this.memory.known.markId === undefined) return "new";
    if (found.isListed) return "own";
    return found.isBlank && this.memory.isCurrent !== true ? "blank" : "foreign";
  }

  private holderOfMark(shards: readonly RedisShard[]): HostPort | undefined {
    const slot = slotOf(this.key);
    return shards.find(({ slots }) => slots?.some(([first, last]) => first <= slot && slot <= last) ?? true)?.primary;
  }

  private foreignSentence(server: string): string {
    const command = `HSET ${this.key} ${this.memory.known.markId} 1`;
    return `${server} is not the Redis that this node has used: correct --redis, or accept it as the successor by running ${command} there`;
  }
}

/** The refusal is transient, which lets the node start. The right server may come back, and locks do not need Redis. */
function foreignServer(refusal: string): Objection {
  return { refusal, isTransient: true, isForeign: true };
}

function waitingForPeers(shown: string): Objection {
  return {
    refusal: `This node uses ${shown} only once it has reached its peers.`,
    isTransient: true,
    awaitsPeers: true,
  };
}
