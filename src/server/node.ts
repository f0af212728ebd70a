import { join } from "node:path";
import type { GroupStop } from "../engine/consensus/group-stop.ts";
import { controlProtocol } from "../engine/consensus/control-protocol.ts";
import type { DiskState } from "../engine/disk-report.ts";
import { Engine, type EnginePorts } from "../engine/engine.ts";
import type { QueueBackend } from "./queues/backend.ts";
import { SyncTimes } from "../engine/sync-times.ts";
import type { LongTurn } from "../engine/turn-watch.ts";
import { ApplyJournalFile, SUSPECTS_FILE } from "../io/disk/apply-journal-file.ts";
import { systemClock } from "../io/clocks.ts";
import { type DataDirectory, explainFailure, refuseDirectory } from "../io/disk/data-directory.ts";
import { SHARD_REPLICAS } from "../io/disk/directory-identity.ts";
import { EMBEDDED } from "../io/peer/handshake.ts";
import { nodeFactsOf, TcpPeerNetwork } from "../io/peer/network.ts";
import type { PeerIdentity } from "../io/peer/options.ts";
import { systemRandom } from "../io/crypto/random.ts";
import { EventLoopTurns } from "../io/turns.ts";
import type { HostPort } from "../kernel/addresses.ts";
import { assert } from "../kernel/assert.ts";
import { CORRECTIONS_LEVEL } from "../kernel/feature-level.ts";
import { StartError } from "../kernel/start-error.ts";
import { ControlMachine } from "../control/control-machine.ts";
import type { Configuration, GroupId, NodeFacts, ReplicaId } from "../raft/types.ts";
import { SnapshotFormatError } from "../wal/errors.ts";
import type { SegmentedLog } from "../wal/log.ts";
import type { SnapshotStore } from "../wal/snapshot-store.ts";
import type { AccessGate } from "./access/gate.ts";
import { openAccess } from "./access/open-access.ts";
import type { CreateApplication } from "./application.ts";
import { openAudit } from "./audit/open-audit.ts";
import { Backups } from "./backup/backups.ts";
import { NodeCache } from "./cache/node-cache.ts";
import { openCacheStore, type OpenStore } from "./cache/open-store.ts";
import { ClusterBootstrap } from "./startup/cluster-bootstrap.ts";
import { DEFAULT_CACHE, DEFAULT_METRICS_QUEUES, isProtected, type NodeConfiguration } from "./configuration.ts";
import { Monitor } from "./telemetry/monitor/monitor.ts";
import { dashboardPage } from "./pages/dashboard.ts";
import { EngineControlGroup } from "./cluster/engine-control-group.ts";
import { CONTROL_GROUP, groupsOf } from "./cluster/group-kinds.ts";
import { HostedGroups, shardDefinitions } from "./cluster/hosted-groups.ts";
import { type HttpServer, startHttpServer } from "./http-server.ts";
import { HttpStatistics } from "./telemetry/http-statistics.ts";
import type { LedgerService } from "./ledger/ledger-service.ts";
import { openLedger } from "./ledger/open-ledger.ts";
import { logLevelHold } from "./cluster/level-log.ts";
import { LeaderChangeLogger, TurnWarnings, whileRunning } from "./telemetry/logging.ts";
import { membersOf } from "./cluster/membership.ts";
import { Metrics } from "./telemetry/metrics.ts";
import { redisSource } from "./queues/metrics/queue-sources.ts";
import { type QueueSource, QueueSurvey } from "./queues/metrics/queue-survey.ts";
import { NodeFiles } from "./startup/node-files.ts";
import { nodeStatistics, nodeStatus } from "./cluster/node-report.ts";
import { explainDamage, logRepairEnd, openNodeLog } from "./startup/open-node-log.ts";
import { logSnapshotEvent, openSnapshots } from "./startup/open-snapshots.ts";
import { pageAsset } from "./pages/page-assets.ts";
import { QueueShards } from "./queues/embedded/shard-machines.ts";
import { randomId, randomNonce } from "./random-id.ts";
import { openRedisQueues } from "./queues/redis/redis-queues.ts";
import { createRun } from "./dispatch/run.ts";
import type { Logger, Reloaded, RunningNode } from "./running-node.ts";
import type { ScheduleFirer } from "./queues/embedded/schedule-firer.ts";
import { answerStarting, runWithPauses } from "./startup/starting.ts";
import { StoreAgreement } from "./queues/store-agreement.ts";
import type { OtlpTracer } from "./telemetry/tracing/otlp-tracer.ts";
import { commit, version } from "./version.ts";

export interface NodeParts {
  readonly createApp: CreateApplication;
  readonly log: Logger;
  readonly signal?: AbortSignal | undefined;
}

/** The components of a running node. */
interface Started {
  readonly network: TcpPeerNetwork;
  readonly log: SegmentedLog;
  readonly engine: Engine;
  readonly groups: HostedGroups;
  readonly group: EngineControlGroup;
  readonly queues: QueueBackend | undefined;
  readonly cache: NodeCache;
  readonly http: HttpServer;
}

/** Handshake rejections that stop this node. */
const STOPPING: ReadonlySet<string> = new Set(["wiped_node", "removed_node", "duplicate_node"]);
/** Detects a leader timeout within one tick (17 ms). More ticks would add a tenth to an idle node's CPU use. */
const TICKS_PER_HEARTBEAT = 3;
const WARM_UP_MS = 10_000;
/** The interval between checks for due schedules. */
const FIRE_MS = 250;
/** How long a shutdown lets requests in flight finish before it closes their connections. */
const DRAIN_MS = 2_000;

/**
 * Starts a node. The caller handles signals and the exit code.
 *
 * Startup opens the data directory, the ports, storage, the engine with its groups, and finally the HTTP application;
 * until then only health checks succeed. The node runs until `stop`, which transfers leadership, drains requests and
 * closes everything in reverse order. A fatal error resolves `failed`, and the caller must then stop the node.
 *
 * @throws {StartError} with one sentence that tells the operator what to change
 */
export async function startNode(configuration: NodeConfiguration, parts: NodeParts): Promise<RunningNode> {
  const node = new Node(configuration, parts);
  try {
    await node.start();
    return node;
  } catch (error) {
    await node.stop();
    throw error;
  }
}

class Node implements RunningNode {
  readonly failed: Promise<Error>;
  private readonly fail: (error: Error) => void;
  private readonly bootstrap: ClusterBootstrap;
  private readonly startedAtMs = systemClock.wallMs();
  private readonly createdAtMs = systemClock.monotonicMs();
  private readonly turns = new EventLoopTurns();
  private readonly syncTimes = new SyncTimes();
  /** Cleanup functions, in the order in which their resources were opened. */
  private readonly opened: (() => void | Promise<void>)[] = [];
  private listensAt: HostPort | undefined;
  private http: HttpServer | undefined;
  private tracer: OtlpTracer | undefined;
  private started: Started | undefined;
  private stopping: Promise<void> | undefined;
  private monitor: Monitor | undefined;
  private groups: HostedGroups | undefined;
  private readonly turnWarnings: TurnWarnings;
  private readonly leaderChanges: LeaderChangeLogger;
  private readonly stores: StoreAgreement;
  private readonly files: NodeFiles;
  /** Whether other nodes exist from which a damaged log could be repaired. */
  private canRepair = (): boolean => false;
  /** Set after a fatal error. Shutdown then skips the leadership transfer. */
  private broken = false;

  constructor(
    private readonly configuration: NodeConfiguration,
    private readonly parts: NodeParts,
  ) {
    const { promise, resolve } = Promise.withResolvers<Error>();
    this.failed = promise;
    this.fail = (error) => {
      this.broken = true;
      resolve(error);
    };
    this.turnWarnings = new TurnWarnings(parts.log, () => systemClock.monotonicMs());
    this.leaderChanges = new LeaderChangeLogger(parts.log, configuration.nodeId);
    this.bootstrap = new ClusterBootstrap(configuration, parts.log, parts.signal);
    const connected = () => this.started?.network.connectedPeers() ?? [];
    this.stores = new StoreAgreement(configuration.redis?.shown ?? EMBEDDED, parts.log, connected);
    this.files = new NodeFiles(configuration, parts.log);
    this.opened.push(this.files.follow());
  }

  get address(): HostPort {
    return this.http?.address ?? this.configuration.listen;
  }

  get peerAddress(): HostPort {
    return this.listensAt ?? this.configuration.peerListen;
  }

  async start(): Promise<void> {
    this.tracer = await this.openTracer();
    if (this.bootstrap.waitsForCluster) this.listenForClients();
    const directory = await this.bootstrap.openDirectory();
    this.opened.push(() => directory.close());
    // Bind the ports before opening the log, so that a port conflict changes no data.
    const network = this.createNetwork(directory);
    this.listensAt = network.listen();
    const http = this.listenForClients();
    const self = await this.bootstrap.settle(directory, nodeFactsOf(this.peerIdentity(directory)));
    const redis = await this.openRedis(directory);
    const cacheStore = await this.openCacheBacking(directory);
    const { snapshots, log } = await this.openStorage(directory);
    const node = (): NodeFacts => nodeFactsOf(this.peerIdentity(directory));
    const io = { clock: systemClock, network, scheduler: this.turns, log, snapshots };
    const { shardReplicas: replicas = SHARD_REPLICAS } = directory.identity;
    const ports = { ...io, syncTimes: this.syncTimes, node, shards: { replicas } };
    const engine = this.createEngine(directory, self, ports);
    const machine = new ControlMachine();
    const shards = new QueueShards(this.configuration.nodeId, directory.path);
    this.opened.push(() => shards.close());
    const groups = await this.hostGroups(directory, engine, machine, shards);
    await this.bootstrap.confirm(directory, groups.control.followMembers().configuration);
    const queues = redis ?? shards.queues(engine, groups);
    const firer = shards.firer(engine, this.parts.log);
    const host = groups.control;
    const { cache: cacheSettings = DEFAULT_CACHE } = this.configuration;
    const cache = new NodeCache(engine, host, machine, cacheSettings, cacheStore, (values) => {
      const what =
        "this node was unresponsive for too long and was excluded from the cache: values held only here are lost";
      this.parts.log.warn({ values }, what);
    });
    const status = () => nodeStatus(this.reportSources(directory, network, groups, engine));
    const ledger = await this.openLedger(directory, engine, host, machine);
    const { nodeId } = this.configuration;
    const nodeIdOf = (replica: ReplicaId): string | undefined => host.followMembers().replicas.get(replica)?.nodeId;
    const group = new EngineControlGroup(nodeId, engine, host, machine, status, nodeIdOf);
    const backups = new Backups({
      group,
      sources: groups.backupSources(group),
      store: snapshots.store,
      wallMs: () => systemClock.wallMs(),
      cluster: () => directory.identity,
      dial: this.files.clientPort.dial,
      log: this.parts.log,
    });
    const metrics = new HttpStatistics();
    const counts = redis === undefined ? shards.counts : undefined;
    const reported = redis === undefined ? shards.metricsSource(engine) : redisSource(redis);
    const access = this.openAccess(directory, group);
    const served = { group, queues, counts, cache, reported, ledger, validators: engine.validators, access };
    const app = this.createApp(served, backups, metrics, () =>
      nodeStatistics({
        engine,
        groups,
        peers: network.statistics,
        log,
        loop: this.turns,
        observers: group.observerCount,
      }),
    );
    this.started = { network, log, engine, groups, group, queues, cache, http };
    http.answerWith((request, server) => app.fetch(request, server));
    network.start(engine);
    this.startTimers(engine, firer);
  }

  private startTimers(engine: Engine, firer: ScheduleFirer): void {
    const firing = setInterval(() => firer.tick(systemClock.wallMs()), FIRE_MS);
    this.opened.push(() => clearInterval(firing));
    this.turns.start(
      this.configuration.heartbeatIntervalMs / TICKS_PER_HEARTBEAT,
      () => this.guarded(() => engine.turn()),
      () => engine.tick(),
    );
  }

  private createEngine(directory: DataDirectory, self: ReplicaId, ports: EnginePorts): Engine {
    const engine = new Engine(self, ports, {
      failed: (error) => this.fail(explainFailure(directory.path, error)),
      groupStopped: (group, stop) => this.groupStopped(group, stop),
      repaired: (group, index) => logRepairEnd(this.parts.log, group, index),
      turnTooLong: (turn) => this.turnTooLong(turn),
      leaderChanged: (group, term, leader, wasHandedOver) => {
        this.leaderChanges.changed({ group, term, leader: this.nodeIdOf(leader), wasHandedOver });
        this.monitor?.leaderChanged();
      },
      handingOver: (group, term, to) => this.handingOver(group, term, to),
      diskChanged: (state, refusal) => this.diskChanged(directory.path, state, refusal),
      snapshotEvent: (group, news) => logSnapshotEvent(this.parts.log, group, news),
    });
    this.opened.push(() => engine.stop());
    return engine;
  }

  reload(): Reloaded {
    return this.files.reload();
  }

  stop(): Promise<void> {
    this.leaderChanges.stop();
    this.stopping ??= this.shutDown();
    return this.stopping;
  }

  private async shutDown(): Promise<void> {
    if (this.started !== undefined) {
      const { group, http, groups, queues, cache } = this.started;
      // Transfer leadership while still accepting requests, so that clients see only a short delay.
      await this.handOver(this.started);
      group.close();
      await queues?.close();
      await http.stop(DRAIN_MS);
      await groups.cancelsSent();
      if (!this.broken) await cache.leave();
      // Another stopping node may have transferred leadership here in the meantime.
      await this.handOver(this.started);
    }
    this.turns.stop();
    for (const close of this.opened.toReversed()) await close();
  }

  private async handOver({ groups, network }: Started): Promise<void> {
    if (this.broken) return;
    await groups.handOver((replica) => network.isConnected(replica));
  }

  /**
   * Metrics count every turn over budget. Warn only if the turn could cost this node its leadership, and not during JIT
   * warm-up.
   */
  private turnTooLong(turn: LongTurn): void {
    const isWarm = systemClock.monotonicMs() - this.createdAtMs > WARM_UP_MS;
    if (isWarm && turn.durationMs >= this.configuration.electionTimeoutMs / 2) this.turnWarnings.warn(turn);
  }

  private handingOver(group: number, term: number, to: number): void {
    const level = group === CONTROL_GROUP ? "info" : "debug";
    this.parts.log[level]({ group, term }, `handing leadership over to ${this.nodeIdOf(to) ?? to}`);
  }

  private diskChanged(path: string, state: DiskState, refusal: Error | undefined): void {
    const { log } = this.parts;
    if (state === "ok") log.info({ disk: state }, "the disk has space again: writes resume");
    else {
      const what = state === "full" ? "only releases and keepalives are written" : "nothing more is written";
      log.warn(
        { disk: state, error: refusal?.message },
        `the disk of ${path} is full: free some space; until then ${what}`,
      );
    }
  }

  /** Crashes are counted per build, because another build of the same version may be able to apply the entry. */
  private openJournal({ path }: DataDirectory): ApplyJournalFile {
    const program = commit === undefined ? version : `${version}+${commit}`;
    const onError = (error: unknown): void =>
      this.parts.log.warn(
        { error: String(error) },
        "cannot write the apply journal: crashes at an entry are not counted",
      );
    try {
      const journal = new ApplyJournalFile(path, { program, onError });
      this.opened.push(() => journal.close());
      return journal;
    } catch (error) {
      throw refuseDirectory(path, error);
    }
  }

  private groupStopped(group: GroupId, stop: GroupStop): void {
    const { message, reason, index } = this.hosted.stopped(group, stop);
    this.parts.log.error({ group, index, reason }, message);
    if (group === CONTROL_GROUP) this.started?.group.stopped();
  }

  private get hosted(): HostedGroups {
    assert(this.groups !== undefined, "groups are opened before they run");
    return this.groups;
  }

  private createNetwork(directory: DataDirectory): TcpPeerNetwork {
    const { peerListen, members } = this.configuration;
    const network = new TcpPeerNetwork({
      self: () => this.peerIdentity(directory),
      ...(members !== undefined && { addresses: members }),
      listen: peerListen,
      tls: this.files.tls?.forPeers(),
      host: {
        knownIncarnation: (peer) => directory.knownIncarnation(peer)?.toString(),
        rememberIncarnation: (peer, incarnation) => directory.rememberIncarnation(peer, Number(incarnation)),
        rememberAlone: (alone) => directory.rememberAlone(alone),
        knownAddress: (peer) => directory.knownAddress(peer),
        rememberAddress: (peer, address) => this.rememberAddress(directory, peer, address),
        onQueueStore: (peer, store) => this.stores.heard(peer, store),
        onRefused: (peer, code, sentence) => this.refused(peer, code, sentence, this.hasJoined(directory)),
      },
      random: systemRandom,
      logger: whileRunning(this.parts.log, () => this.stopping !== undefined),
    });
    this.opened.push(() => network.stop());
    return network;
  }

  private rememberAddress(directory: DataDirectory, peer: ReplicaId, address: HostPort | undefined): void {
    const { machine } = this.started?.groups.control ?? {};
    if (machine === undefined || machine.featureLevel < CORRECTIONS_LEVEL) return;
    try {
      directory.rememberAddress(peer, address);
    } catch (error) {
      // The address only speeds up the next start, so a failure such as a full disk is not fatal.
      this.parts.log.debug({ peer, error: String(error) }, "cannot remember a peer's address");
    }
  }

  private peerIdentity({ identity }: DataDirectory): PeerIdentity {
    const { clusterId: id, nodeId, incarnation, replica = 0 } = identity;
    const { peerAddress } = this.configuration;
    const clientAddress = this.advertised.port === 0 ? undefined : this.advertised;
    return {
      clusterId: id,
      nodeId,
      replica,
      incarnation: String(incarnation),
      peerAddress: peerAddress.port === 0 ? { host: peerAddress.host, port: this.peerAddress.port } : peerAddress,
      clientAddress,
      queueStore: this.stores.own,
    };
  }

  private nodeIdOf(replica: ReplicaId): string | undefined {
    return this.started?.groups.control.followMembers().replicas.get(replica)?.nodeId;
  }

  /**
   * Stops the node if peers know it under another identity, because it has lost state that it acknowledged (rule M1).
   * `wrong_cluster` is fatal only before the node has met its cluster. Otherwise one stray process at a peer's address
   * would stop every node that dials it.
   */
  private refused(peer: string, code: string, sentence: string, joined: boolean): void {
    this.parts.log.error({ peer, code }, sentence);
    if (STOPPING.has(code) || (code === "wrong_cluster" && !joined)) {
      const remedy = code === "wrong_cluster" ? ` If ${peer} was restored, start with an empty --data and --join.` : "";
      this.fail(new StartError(`${peer} refused this node: ${sentence}.${remedy}`));
    }
  }

  private hasJoined(directory: DataDirectory): boolean {
    const replicas = [...(this.started?.groups.control.followMembers().replicas.keys() ?? [])];
    return replicas.some((replica) => directory.knownIncarnation(replica) !== undefined);
  }

  private async openStorage(directory: DataDirectory) {
    const { log: logger, signal } = this.parts;
    try {
      const snapshots = await openSnapshots(directory, (close) => this.opened.push(close), logger, signal);
      const log = await this.openLog(directory, snapshots.store);
      return { snapshots, log };
    } catch (error) {
      throw explained(directory, error);
    }
  }

  /** Runs before storage is opened, so that a misconfigured Redis fails the start early. @throws {StartError} */
  private async openRedis({ identity }: DataDirectory): Promise<QueueBackend | undefined> {
    const { redis: address, nodeId } = this.configuration;
    if (address === undefined) return undefined;
    const { clusterName } = identity;
    const clock = { nonce: randomNonce, wallMs: () => systemClock.wallMs() };
    const queues = await openRedisQueues({ address, clusterName, nodeId, log: this.parts.log, ...clock });
    this.opened.push(() => queues.close());
    return queues;
  }

  /** Opened first and so closed last, after the spans of all requests have ended. */
  private async openTracer(): Promise<OtlpTracer | undefined> {
    const { tracesUrl, nodeId } = this.configuration;
    if (tracesUrl === undefined) return undefined;
    const otlp = await import("./telemetry/tracing/otlp-tracer.ts");
    const tracer = new otlp.OtlpTracer(tracesUrl, nodeId, this.parts.log);
    this.opened.push(() => tracer.close());
    return tracer;
  }

  private async openCacheBacking({ identity }: DataDirectory): Promise<OpenStore | undefined> {
    const { cache, nodeId } = this.configuration;
    if (cache?.behind === undefined) return undefined;
    const { clusterName } = identity;
    const opened = await openCacheStore(cache.behind, { clusterName, nodeId, log: this.parts.log });
    this.opened.push(() => opened.close());
    return opened;
  }

  /** Runs `work` and converts disk and file errors to a {@link StartError}. */
  private explaining<T>(directory: DataDirectory, work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw explained(directory, error);
    }
  }

  private openLog(directory: DataDirectory, snapshots: SnapshotStore): Promise<SegmentedLog> {
    const { voters } = this.membershipOf(directory);
    this.canRepair = () => !directory.isAlone && (directory.hasMet || voters.length > 1);
    return openNodeLog(directory, {
      nodeId: this.configuration.nodeId,
      groups: groupsOf(directory.identity.shards),
      snapshots,
      canRepair: this.canRepair(),
      log: this.parts.log,
      opened: (close) => this.opened.push(close),
      onSynced: (durationMs) => this.syncTimes.observe(durationMs),
      signal: this.parts.signal,
    });
  }

  private async hostGroups(
    directory: DataDirectory,
    engine: Engine,
    machine: ControlMachine,
    { define }: QueueShards,
  ): Promise<HostedGroups> {
    const { nodeId, electionTimeoutMs, heartbeatIntervalMs, holdLevel } = this.configuration;
    engine.features.policy = {
      hold: holdLevel,
      controlLevel: () => machine.featureLevel,
      wallMs: () => systemClock.wallMs(),
    };
    this.opened.push(logLevelHold(engine.features, this.parts.log));
    const options = {
      engine,
      random: systemRandom,
      electionTimeoutMs,
      heartbeatIntervalMs,
      journal: this.openJournal(directory),
      suspectsFile: join(directory.path, SUSPECTS_FILE),
    };
    const configuration = this.membershipOf(directory);
    const control = { group: CONTROL_GROUP, machine, protocol: controlProtocol(nodeId), configuration };
    const shards = shardDefinitions(directory.identity.shards, configuration, define);
    try {
      this.groups = await runWithPauses(HostedGroups.open(control, shards, options), this.parts.signal);
      return this.groups;
    } catch (error) {
      throw explained(directory, error);
    }
  }

  private async openLedger(
    directory: DataDirectory,
    engine: Engine,
    host: HostedGroups["control"],
    control: ControlMachine,
  ) {
    const { ledger: identity } = this.configuration;
    if (identity === undefined) return undefined;
    const chaos = await this.configuration.chaos?.();
    const nodes = () => host.followMembers().replicas;
    const opened = (close: () => void): void => void this.opened.push(close);
    const parts = { engine, nodes, control, clock: systemClock, log: this.parts.log, opened };
    return this.explaining(directory, () => openLedger(directory, { identity, chaos }, parts));
  }

  private openAccess({ path: directory }: DataDirectory, group: EngineControlGroup): AccessGate | undefined {
    const step = this.configuration.security?.tokens ?? "off";
    if (step === "off") return undefined;
    const { log } = this.parts;
    const options = { group, machine: group.state, clock: systemClock, first: this.files.firstToken, directory, log };
    return openAccess(step === "require", options, (close) => this.opened.push(close));
  }

  /** The membership to use until the log or a snapshot provides one. */
  private membershipOf({ identity }: DataDirectory): Configuration {
    return identity.membership ?? this.bootstrap.first;
  }

  private reportSources(directory: DataDirectory, network: TcpPeerNetwork, groups: HostedGroups, engine: Engine) {
    return {
      identity: directory.identity,
      members: membersOf(groups.control.followMembers()),
      peerAddress: this.peerAddress,
      advertised: this.advertised,
      startedAtMs: this.startedAtMs,
      tls: this.files.tls?.status(),
      clientPort: this.files.clientPort.status(),
      security: this.configuration.security,
      levels: engine.features,
      groups: groups.sources(),
      disk: engine.disk,
      isConnected: (replica: number) => network.isConnected(replica),
      queueStore: this.stores.own,
      queueStoreOf: (replica: number) => network.queueStoreOf(replica),
      shards: engine.shards,
    };
  }

  /**
   * Listens before loading data, which may take minutes. A starting node answers `/healthz` and rejects everything
   * else. ↯ Otherwise a supervisor considers a node with a long backlog dead and restarts it endlessly.
   */
  private listenForClients(): HttpServer {
    if (this.http !== undefined) return this.http;
    const { listen, idleSeconds } = this.configuration;
    const http = startHttpServer(listen, answerStarting, this.internalError, idleSeconds, this.files.clientPort.tls);
    this.http = http;
    this.opened.push(() => http.stop(0));
    return http;
  }

  private readonly internalError = (error: unknown, route = "", traceId?: string): void =>
    this.parts.log.error({ error: String(error), route, trace_id: traceId }, "internal error");

  private createApp(
    served: Pick<Started, "group" | "queues" | "cache"> &
      Pick<QueueShards, "counts"> & {
        reported: QueueSource;
        ledger: LedgerService | undefined;
        validators: Engine["validators"];
        access: AccessGate | undefined;
      },
    backups: Backups,
    statistics: HttpStatistics,
    nodeFigures: () => ReturnType<typeof nodeStatistics>,
  ): ReturnType<CreateApplication> {
    const { advertise, hostNames = [], listen, metricsQueues = DEFAULT_METRICS_QUEUES } = this.configuration;
    const { group, queues, counts, ledger, access } = served;
    const opened = (close: () => void): void => void this.opened.push(close);
    const audit = openAudit(this.configuration, { access, ledger, log: this.parts.log, opened });
    const parts = { group, ledger, cache: served.cache.api };
    const { published } = this.configuration;
    const sources = { status: group.status, statistics: nodeFigures, http: statistics, cache: served.cache.host };
    const monitor = (this.monitor = new Monitor({ ...sources, ledger, published }));
    opened(() => monitor.stop());
    return this.parts.createApp({
      run: createRun({
        ...parts,
        queues,
        monitor,
        validators: served.validators,
        queueConflict: () => this.stores.conflict(),
        tokens: access?.store,
        randomId,
        loopbackOnly: !this.configuration.insecure && !isProtected(this.configuration.security),
        dial: this.files.clientPort.dial,
      }),
      metrics: new Metrics({
        ...parts,
        statistics: nodeFigures,
        http: statistics,
        queues: counts,
        queueSurvey: metricsQueues === 0 ? undefined : new QueueSurvey(served.reported, metricsQueues),
        spans: this.tracer?.counts,
        access,
        audit,
      }),
      statistics,
      cache: parts.cache,
      backups,
      assets: pageAsset,
      access,
      status: group.status,
      dashboard: { page: dashboardPage, addresses: () => Object.values(monitor.addresses()) },
      allowedHosts: [advertise.host, listen.host, ...hostNames, ...this.files.clientPort.hosts],
      onInternalError: this.internalError,
      onTracedError: (code, route, traceId) =>
        this.parts.log.debug({ code, route, trace_id: traceId }, "request failed"),
      tracer: this.tracer,
    });
  }

  /** Stops the node on a broken invariant, so that it cannot give wrong answers. */
  private guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.turns.stop();
      this.started?.group.break();
      void this.started?.queues?.close();
      this.fail(error instanceof Error ? explainDamage(error, this.canRepair()) : new Error(String(error)));
    }
  }

  /** The advertised address, with the actual port if 0 was requested. */
  private get advertised(): HostPort {
    const { advertise } = this.configuration;
    return advertise.port === 0 ? { host: advertise.host, port: this.address.port } : advertise;
  }
}

function explained({ path }: DataDirectory, error: unknown): unknown {
  return error instanceof SnapshotFormatError ? new StartError(error.message) : refuseDirectory(path, error);
}
