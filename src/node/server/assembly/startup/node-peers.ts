import type { Logger } from "../../../../core/kernel/logger.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { PeerEvents } from "../../../engine/ports.ts";
import { systemRandom } from "../../../io/crypto/random.ts";
import { type DataDirectory, explainFailure } from "../../../io/disk/data-directory.ts";
import { describeReverted, markReverted, revertedFailure } from "../../../io/disk/reverted-mark.ts";
import { EMBEDDED } from "../../../io/peer/handshake.ts";
import { nodeFactsOf, TcpPeerNetwork } from "../../../io/peer/network.ts";
import type { PeerIdentity } from "../../../io/peer/options.ts";
import type { HostPort } from "../../../../api/text/addresses.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { RevertedError } from "../../../../core/raft/reverted-error.ts";
import type { NodeFacts, ReplicaId } from "../../../../core/raft/types.ts";
import type { NodeConfiguration } from "../configuration.ts";
import type { HostedGroups } from "../../plumbing/groups/hosted-groups.ts";
import type { RedisPeers } from "../../plumbing/redis/redis-access.ts";
import { StoreAgreement } from "../../features/queues/store-agreement.ts";
import { KeyAgreement } from "../../features/sqs/key.ts";
import { whileRunning } from "../../plumbing/telemetry/logging.ts";
import { FirstContact } from "./first-contact.ts";
import { describeHold } from "../../../engine/held-peers.ts";
import type { PeerNotice } from "../../../io/peer/notices.ts";
import type { NodeFiles } from "./node-files.ts";
import { SettingAgreement } from "./setting-agreement.ts";

/** Handshake rejections that stop this node. */
const STOPPING: ReadonlySet<string> = new Set(["wiped_node", "removed_node", "duplicate_node", "cloned_node"]);

/** What the peer port needs of its node. */
export interface NodePeersDependencies {
  readonly log: Logger;
  readonly files: NodeFiles;
  /** Undefined until the node runs. */
  control(): HostedGroups["control"] | undefined;
  engine(): Pick<Engine, "progress" | "fail" | "heldPeers"> | undefined;
  /** The announced client address. Its port is 0 until the node listens on a port that the system chose. */
  advertised(): HostPort;
  isStopping(): boolean;
  fail(error: Error): void;
}

/** A node's peer port: what the node tells its peers about itself, and what it remembers about them. */
export class NodePeers implements RedisPeers {
  redisInstance: string | undefined;
  readonly network: TcpPeerNetwork;
  readonly stores: StoreAgreement;
  readonly sqsKeys: KeyAgreement;
  private readonly settings: SettingAgreement;
  private listensAt: HostPort | undefined;
  private firstContact: FirstContact | undefined;
  private loggedWait: string | undefined;

  constructor(
    private readonly configuration: NodeConfiguration,
    private readonly directory: DataDirectory,
    private readonly owner: NodePeersDependencies,
  ) {
    const { peerListen, members, redis } = configuration;
    this.stores = new StoreAgreement(redis?.shown ?? EMBEDDED, owner.log, () => this.network.connectedPeers());
    this.sqsKeys = new KeyAgreement(owner.files.sqsKey, owner.log, () => this.network.connectedPeers());
    this.settings = new SettingAgreement(configuration, owner.log);
    this.network = new TcpPeerNetwork({
      self: () => this.identity(),
      ...(members !== undefined && { addresses: members }),
      listen: peerListen,
      tls: owner.files.tls?.forPeers(),
      deps: {
        knownIncarnation: (peer) =>
          (directory.knownIncarnation(peer) ?? this.firstContact?.boundIncarnation(peer))?.toString(),
        rememberIncarnation: (peer, incarnation) => this.rememberIncarnation(peer, Number(incarnation)),
        holdsFrames: () => this.firstContact?.holdsFrames === true,
        rememberAlone: (alone) => directory.rememberAlone(alone),
        knownAddress: (peer) => directory.knownAddress(peer),
        rememberAddress: (peer, address) => this.rememberAddress(peer, address),
        onQueueStore: (peer, store) => this.stores.heard(peer, store),
        onSqsKey: (peer, fingerprint) => this.sqsKeys.heard(peer, fingerprint),
        onSettingDigests: (peer, digests) => this.settings.heard(peer, digests),
        onRefused: (peer, code, sentence) => this.refused(peer, code, sentence),
        progressOf: (peer) => owner.engine()?.progress.recordOf(peer) ?? [],
        checkProgress: (positions) => {
          const proof = owner.engine()?.progress.check(positions);
          // The peer has proof that this node's data was rolled back. Failing the engine stops its turns at once, and
          // the node then calls `leaveAsReverted`.
          if (proof !== undefined) owner.engine()?.fail(proof);
        },
      },
      random: systemRandom,
      logger: whileRunning(owner.log, () => owner.isStopping()),
    });
  }

  /** The address that the node listens on, with the actual port if port 0 was requested. */
  get address(): HostPort {
    return this.listensAt ?? this.configuration.peerListen;
  }

  listen(): void {
    this.listensAt = this.network.listen();
  }

  /** Dials the peers, and accepts their connections. */
  start(engine: PeerEvents): void {
    if (this.directory.isUnused) {
      const { membership, replica } = this.directory.identity;
      const initialMembers = membership?.voters.filter((voter) => voter !== replica) ?? [];
      this.firstContact = new FirstContact({ initialMembers, engine, persist: (met) => this.persist(met) });
    }
    this.network.start(this.firstContact ?? engine);
  }

  get notices(): PeerNotice[] {
    const members = this.owner.control()?.followMembers().replicas;
    const holds = [...(this.owner.engine()?.heldPeers.levels ?? [])].map(([replica, level]): PeerNotice => {
      const nodeId = members?.get(replica)?.nodeId ?? `replica ${replica}`;
      return { nodeId, reason: "outdated", message: describeHold(nodeId, level) };
    });
    return [...this.network.notices.all, ...holds];
  }

  /** Says what this node waits for before it can serve at all, if it knows. */
  get initialWait(): string | undefined {
    if (isServed(this.owner.control()?.machine.featureLevel ?? 0)) return undefined;
    const outdated = this.notices.find(({ reason }) => reason === "outdated");
    return outdated === undefined ? this.foundersWait : `waiting, because ${outdated.message}`;
  }

  /** Says which initial members this node still waits for, if any. */
  private get foundersWait(): string | undefined {
    const { firstContact } = this;
    if (firstContact?.holdsFrames !== true) return undefined;
    const nodes = this.directory.identity.membership?.facts?.nodes;
    const names = firstContact.missing.flatMap((replica) => nodes?.get(replica)?.nodeId ?? []);
    if (names.length === 0) return undefined;
    return `waiting for ${names.join(", ")}, because a new cluster starts only once all its initial members run`;
  }

  /** Logs {@link foundersWait} if it has changed. Call it regularly. */
  logInitialWait(): void {
    const wait = this.foundersWait;
    if (wait === undefined || wait === this.loggedWait) return;
    this.loggedWait = wait;
    const remedy = "If this node has lost its data, replace it and start it with --join";
    this.owner.log.info({}, `the data directory is new: ${wait}. ${remedy}`);
  }

  redisView(): ReturnType<RedisPeers["redisView"]> {
    const { directory } = this;
    const peers = [...this.network.connectedPeers()];
    const { membership, replica } = directory.identity;
    const isAlone =
      (membership?.voters.length === 1 && !directory.hasMet) ||
      (replica !== undefined && this.owner.control()?.followMembers().onlyVoter === replica);
    return {
      hasContact: isAlone || (peers.length > 0 && this.firstContact?.holdsFrames !== true),
      peerInstances: new Map(peers.map(({ nodeId, redisInstance }) => [nodeId, redisInstance])),
    };
  }

  /**
   * Permanently takes this node out of its cluster, because its data was rolled back (rule M5).
   *
   * @returns the error with which it stops
   */
  leaveAsReverted(proof: RevertedError): StartError {
    const { directory } = this;
    const { log } = this.owner;
    log.error({ proof: proof.message }, "this node's data directory is older than what it has confirmed");
    this.network.leaveAsReverted(describeReverted(directory.identity.nodeId));
    try {
      markReverted(directory);
    } catch (error) {
      log.error({ error: String(error) }, "cannot mark the data directory as reverted: do not start it again");
    }
    return revertedFailure(directory);
  }

  facts(): NodeFacts {
    return nodeFactsOf(this.identity());
  }

  private identity(): PeerIdentity {
    const { clusterId, nodeId, incarnation, replica = 0 } = this.directory.identity;
    const { peerAddress } = this.configuration;
    const advertised = this.owner.advertised();
    return {
      clusterId,
      nodeId,
      replica,
      incarnation: String(incarnation),
      peerAddress: peerAddress.port === 0 ? { host: peerAddress.host, port: this.address.port } : peerAddress,
      clientAddress: advertised.port === 0 ? undefined : advertised,
      queueStore: this.stores.own,
      sqsKey: this.owner.files.sqsKey?.fingerprint,
      settingDigests: this.settings.own,
      redisInstance: this.redisInstance,
    };
  }

  private rememberIncarnation(peer: ReplicaId, incarnation: number): void {
    if (this.firstContact?.holdsFrames === true) this.firstContact.incarnations.set(peer, incarnation);
    else this.directory.rememberIncarnation(peer, incarnation);
  }

  private persist(incarnations: ReadonlyMap<ReplicaId, number>): boolean {
    try {
      for (const [peer, incarnation] of incarnations) this.directory.rememberIncarnation(peer, incarnation);
      return true;
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      this.owner.fail(explainFailure(this.directory.path, error));
      return false;
    }
  }

  private rememberAddress(peer: ReplicaId, address: HostPort | undefined): void {
    // Leave an earlier release's directory as it is, so that this release can still give way to that one.
    if (!isServed(this.owner.control()?.machine.featureLevel ?? 0)) return;
    try {
      this.directory.rememberAddress(peer, address);
    } catch (error) {
      // The address only speeds up the next start, so a failure such as a full disk is not fatal.
      this.owner.log.debug({ peer, error: String(error) }, "cannot remember a peer's address");
    }
  }

  /**
   * Stops the node if peers know it under another identity, because it has lost state that it acknowledged (rule M1).
   * `wrong_cluster` is fatal only before the node has met its cluster. Otherwise one stray process at a peer's address
   * would stop every node that dials it.
   */
  private refused(peer: string, code: string, sentence: string): void {
    this.owner.log.error({ peer, code }, sentence);
    if (STOPPING.has(code) || (code === "wrong_cluster" && !this.hasJoined())) {
      const remedy = code === "wrong_cluster" ? ` If ${peer} was restored, start with an empty --data and --join.` : "";
      this.firstContact?.onRefused();
      // After `wrong_cluster`, keep the incarnation. Perhaps only this peer's address is wrong, and the other initial
      // members have already recorded the incarnation and will expect it.
      this.directory.abandon({ keepsIncarnation: code === "wrong_cluster" });
      this.owner.fail(new StartError(`${peer} refused this node: ${sentence}.${remedy}`));
    }
  }

  private hasJoined(): boolean {
    if (this.firstContact?.isKnown === true) return true;
    const replicas = [...(this.owner.control()?.followMembers().replicas.keys() ?? [])];
    return replicas.some((replica) => this.directory.knownIncarnation(replica) !== undefined);
  }
}
