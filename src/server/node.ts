import { systemClock as timers } from "../client/clock.ts";
import type { GroupStop } from "../engine/consensus/group-stop.ts";
import { Engine } from "../engine/engine.ts";
import { watchValidators } from "../engine/ledger/announced-validators.ts";
import { systemClock } from "../io/clocks.ts";
import { type DataDirectory, explainFailure } from "../io/disk/data-directory.ts";
import { SHARD_REPLICAS } from "../io/disk/directory-identity.ts";
import { EventLoopTurns } from "../io/turns.ts";
import type { HostPort } from "../text/addresses.ts";
import { assert } from "../kernel/assert.ts";
import type { Configuration, GroupId, ReplicaId } from "../raft/types.ts";
import type { CreateApplication } from "./application.ts";
import { CatchUp, describeBehind } from "./cluster/catch-up.ts";
import { EngineControlGroup } from "./cluster/engine-control-group.ts";
import { CONTROL_GROUP } from "./cluster/group-kinds.ts";
import type { HostedGroups } from "./cluster/hosted-groups.ts";
import { nodeStatistics, nodeStatus, type ReportSources } from "./cluster/node-report.ts";
import { StopWait } from "./cluster/stop-wait.ts";
import type { NodeConfiguration } from "./configuration.ts";
import { type HttpServer, startHttpServer } from "./http-server.ts";
import { openPastLedgers } from "./ledger/open-past-ledgers.ts";
import { openValidator } from "./ledger/open-validator.ts";
import { succeedLedger } from "./ledger/succession.ts";
import type { Logger, OnClose, Reloaded, RunningNode } from "./running-node.ts";
import { ClusterBootstrap } from "./startup/cluster-bootstrap.ts";
import { NodeFiles } from "./startup/node-files.ts";
import { NodePeers } from "./startup/node-peers.ts";
import { applicationOptions, logInternalError, openGate } from "./startup/open-application.ts";
import { openEndpoints } from "./startup/open-endpoints.ts";
import { explainDamage } from "./startup/open-node-log.ts";
import { openStores, openTracer } from "./startup/open-services.ts";
import { canRepair, explaining, hostControlGroup, openStorage, type Storage } from "./startup/open-storage.ts";
import { StartProgress } from "./startup/start-progress.ts";
import { answerStarting, runWithPauses } from "./startup/starting.ts";
import { verifyPages } from "./startup/verify-pages.ts";
import { Subsystems } from "./subsystems.ts";
import { loggedEvents } from "./telemetry/engine-log.ts";
import { HttpStatistics } from "./telemetry/http-statistics.ts";
import { LeaderChangeLogger } from "./telemetry/logging.ts";
import type { Monitor } from "./telemetry/monitor/monitor.ts";

export interface NodeParts {
  readonly createApp: CreateApplication;
  readonly log: Logger;
  readonly signal?: AbortSignal | undefined;
}

/** The components of a running node. */
interface Started {
  readonly directory: DataDirectory;
  readonly peers: NodePeers;
  readonly http: HttpServer;
  readonly groups: HostedGroups;
  readonly group: EngineControlGroup;
  readonly monitor: Monitor | undefined;
  readonly stopWait: StopWait;
}

const SUBSYSTEM_TICK_MS = 250;
/** How long a shutdown lets requests in flight finish before it closes their connections. */
const DRAIN_MS = 2_000;
/** A restarted node waits this many election timeouts for a shard's leader before it is ready without that shard. */
const ELECTIONS_OF_PATIENCE = 4;

/**
 * Starts a node. The caller handles signals and the exit code.
 *
 * Startup opens the data directory, the ports, storage, the engine, the subsystems and finally the HTTP application;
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
  private readonly failure = Promise.withResolvers<Error>();
  readonly failed: Promise<Error> = this.failure.promise;
  private readonly startedAtMs = systemClock.wallMs();
  private readonly turns = new EventLoopTurns();
  private readonly subsystems = new Subsystems();
  /** Cleanup functions, in the order in which their resources were opened. */
  private readonly closers: Parameters<OnClose>[0][] = [];
  private readonly onClose: OnClose = (close) => void this.closers.push(close);
  private readonly bootstrap: ClusterBootstrap;
  private readonly leaderChanges: LeaderChangeLogger;
  private readonly files: NodeFiles;
  private peers: NodePeers | undefined;
  private http: HttpServer | undefined;
  private groups: HostedGroups | undefined;
  private catchUp: CatchUp | undefined;
  private started: Started | undefined;
  private stopping: Promise<void> | undefined;
  /** Set after a fatal error. Shutdown then skips the leadership transfer. */
  private isBroken = false;

  constructor(
    private readonly configuration: NodeConfiguration,
    private readonly parts: NodeParts,
  ) {
    this.leaderChanges = new LeaderChangeLogger(parts.log, configuration.nodeId);
    this.bootstrap = new ClusterBootstrap(configuration, parts.log, parts.signal);
    this.files = new NodeFiles(configuration, parts.log);
    this.onClose(this.files.follow());
  }

  get address(): HostPort {
    return this.http?.address ?? this.configuration.listen;
  }

  get peerAddress(): HostPort {
    return this.peers?.address ?? this.configuration.peerListen;
  }

  async start(): Promise<void> {
    const { configuration, bootstrap, files, onClose, subsystems } = this;
    const { log, signal } = this.parts;
    // The tracer opens first and so closes last, after the spans of all requests have ended.
    const tracer = await openTracer(configuration, log, onClose);
    if (bootstrap.waitsForCluster) this.listenForClients();
    const directory = await bootstrap.openDirectory();
    onClose(() => directory.close());
    // Bind the ports and reach the stores before opening the log, so that a wrong setting changes no data.
    const peers = this.listenForPeers(directory);
    const http = this.listenForClients();
    const self = await bootstrap.settle(directory, peers.facts());
    const stores = await openStores(configuration, directory.identity.clusterName, log, onClose);

    const founders = this.foundersOf(directory);
    const progress = new StartProgress(log);
    onClose(() => progress.stop());
    const opening = { configuration, directory, founders, log, signal, onClose, progress };
    const storage = await explaining(directory, () => openStorage(opening));
    const engine = this.createEngine(self, directory, peers, storage);
    const { ledger: keys } = configuration;
    if (keys !== undefined) await explaining(directory, () => succeedLedger(directory, keys, engine, storage.log));
    const { groups, machine } = await explaining(directory, () => hostControlGroup(opening, engine));
    this.groups = groups;
    await bootstrap.confirm(directory, groups.control.followMembers().configuration);
    const status = () => nodeStatus(this.reportSources(directory, peers, groups, engine));
    const group = new EngineControlGroup(configuration.nodeId, engine, groups.control, machine, status);

    const chaos = keys && (await configuration.chaos?.());
    const sources = { engine, groups, peers: peers.network.statistics, log: storage.log, loop: this.turns };
    const validators = watchValidators(engine);
    const validatorParts = { engine, validators, groups, group, control: machine, log, onClose };
    const context = {
      ...stores,
      configuration,
      identity: directory.identity,
      founders,
      clock: systemClock,
      engine,
      validators,
      groups,
      group,
      log,
      directory: directory.path,
      openValidator: keys && (() => openValidator(directory, keys, chaos, validatorParts)),
      openPastLedgers,
      queueConflict: () => peers.stores.conflict(),
      gate: openGate(opening, group, files),
      push: { endpoints: openEndpoints(configuration, groups, [http.address, peers.address]), clock: timers, tracer },
      dial: files.clientPort.dial,
      counters: { http: new HttpStatistics(), statistics: () => nodeStatistics(sources) },
    };
    const open = () => runWithPauses(subsystems.open(context), signal);
    // The subsystems close before the stores that they open, also after a failed start.
    const opened = await explaining(directory, open).finally(() => onClose(() => subsystems.close()));
    const stopWait = subsystems.add(new StopWait(context, opened.ledger.service?.host));
    const app = this.parts.createApp(applicationOptions(context, subsystems, opened, { files, peers, tracer }));

    this.started = { directory, peers, http, groups, group, monitor: opened.dashboard.monitor, stopWait };
    this.finishLoading(engine, groups, storage, progress);
    http.answerWith((request, server) => app.fetch(request, server));
    peers.start(engine);
    this.startTimers(engine, this.started);
  }

  /** Starts what a node does after its start: the shards' catch-up, and the verification of their old pages. */
  private finishLoading(engine: Engine, groups: HostedGroups, { snapshots }: Storage, progress: StartProgress): void {
    const isUp = (replica: ReplicaId): boolean => replica === groups.control.raft.self || engine.isConnected(replica);
    const catchUp = new CatchUp(() => groups.all, isUp, ELECTIONS_OF_PATIENCE * this.configuration.electionTimeoutMs);
    this.catchUp = catchUp;
    progress.begin(() => {
      const behind = catchUp.behind(systemClock.monotonicMs());
      const { control } = groups;
      if (catchUp.isDone && control.ingress.isRegistered) progress.end();
      if (control.raft.leader === 0) return undefined;
      const { appliedIndex, lastIndex } = control.raft.log;
      if (control.ingress.isRegistered) return behind.length === 0 ? undefined : behind.map(describeBehind).join("; ");
      return control.isApplying ? `the locks are catching up, at entry ${appliedIndex} of ${lastIndex}` : undefined;
    });
    const { checkpoints } = snapshots.store;
    const isReplaying = (): boolean => catchUp.behind(systemClock.monotonicMs()).length > 0;
    if (checkpoints !== undefined) this.onClose(verifyPages(checkpoints, isReplaying, (error) => this.fail(error)));
  }

  reload(): Reloaded {
    return this.files.reload();
  }

  async waitToStop(limitMs: number): Promise<void> {
    await this.started?.stopWait.begin(limitMs);
  }

  stop(): Promise<void> {
    this.leaderChanges.stop();
    this.stopping ??= this.shutDown();
    return this.stopping;
  }

  private async shutDown(): Promise<void> {
    if (this.started !== undefined) {
      const { http, groups, stopWait } = this.started;
      await stopWait.end();
      // Transfer leadership while still accepting requests, so that clients see only a short delay.
      await this.handOver(this.started);
      if (!this.isBroken) await this.subsystems.finish();
      await this.subsystems.refuse();
      await http.stop(DRAIN_MS);
      await groups.cancelsSent();
      if (!this.isBroken) await this.subsystems.leave();
      // Another stopping node may have transferred leadership here in the meantime.
      await this.handOver(this.started);
    }
    this.turns.stop();
    for (const close of this.closers.toReversed()) await close();
  }

  private async handOver({ groups, peers }: Started): Promise<void> {
    if (!this.isBroken) await groups.handOver((replica) => peers.network.isConnected(replica));
  }

  private fail(error: Error): void {
    this.isBroken = true;
    this.failure.resolve(error);
  }

  private listenForPeers(directory: DataDirectory): NodePeers {
    const peers = new NodePeers(this.configuration, directory, {
      log: this.parts.log,
      files: this.files,
      control: () => this.started?.groups.control,
      advertised: () => this.advertised,
      isStopping: () => this.stopping !== undefined,
      fail: (error) => this.fail(error),
    });
    this.onClose(() => peers.network.stop());
    peers.listen();
    this.peers = peers;
    return peers;
  }

  /**
   * Listens before loading data, which may take minutes. A starting node answers `/healthz` and rejects everything
   * else. Otherwise a supervisor would consider a node with a long backlog dead, and restart it endlessly.
   */
  private listenForClients(): HttpServer {
    if (this.http !== undefined) return this.http;
    const { listen, idleSeconds } = this.configuration;
    const onError = logInternalError(this.parts.log);
    const http = this.files.clientPort.listen((tls) =>
      startHttpServer(listen, answerStarting, onError, idleSeconds, tls),
    );
    this.http = http;
    this.onClose(() => http.stop(0));
    return http;
  }

  private createEngine(self: ReplicaId, directory: DataDirectory, peers: NodePeers, storage: Storage): Engine {
    const { path, identity } = directory;
    const nodeIdOf = (replica: ReplicaId): string | undefined => this.started?.group.nodeIdOf(replica);
    const ports = {
      ...storage,
      clock: systemClock,
      network: peers.network,
      scheduler: this.turns,
      heartbeatIntervalMs: this.configuration.heartbeatIntervalMs,
      node: () => peers.facts(),
      shards: { replicas: identity.shardReplicas ?? SHARD_REPLICAS },
    };
    const engine = new Engine(self, ports, {
      ...loggedEvents(this.configuration, path, this.parts.log, nodeIdOf),
      failed: (error) => this.fail(explainFailure(path, error)),
      groupStopped: (group, stop) => this.groupStopped(group, stop),
      leaderChanged: (group, term, leader, wasHandedOver) => {
        this.leaderChanges.changed({ group, term, leader: nodeIdOf(leader), wasHandedOver });
        this.started?.monitor?.leaderChanged();
      },
    });
    this.onClose(() => engine.stop());
    return engine;
  }

  private groupStopped(group: GroupId, stop: GroupStop): void {
    assert(this.groups !== undefined, "groups are opened before they run");
    const { message, reason, index } = this.groups.stopped(group, stop);
    this.parts.log.error({ group, index, reason }, message);
    if (group === CONTROL_GROUP) this.started?.group.stopped();
  }

  private startTimers(engine: Engine, started: Started): void {
    for (const { tick, tickMs = SUBSYSTEM_TICK_MS } of this.subsystems.all) if (tick) this.turns.every(tickMs, tick);
    this.turns.start(() => this.turn(engine, started));
  }

  /** Stops the node on a broken invariant, so that it cannot give wrong answers. */
  private turn(engine: Engine, { directory, group }: Started): number {
    try {
      return engine.pacedTurn();
    } catch (error) {
      this.turns.stop();
      group.break();
      void this.subsystems.refuse();
      const isRepairable = canRepair(directory, this.foundersOf(directory));
      this.fail(error instanceof Error ? explainDamage(error, isRepairable) : new Error(String(error)));
      return Number.POSITIVE_INFINITY;
    }
  }

  /** The membership to use until the log or a snapshot provides one. */
  private foundersOf({ identity }: DataDirectory): Configuration {
    return identity.membership ?? this.bootstrap.first;
  }

  private reportSources(
    directory: DataDirectory,
    peers: NodePeers,
    groups: HostedGroups,
    engine: Engine,
  ): ReportSources {
    return {
      identity: directory.identity,
      members: groups.members(),
      peerAddress: peers.address,
      advertised: this.advertised,
      startedAtMs: this.startedAtMs,
      tls: this.files.tls?.status(),
      clientPort: this.files.clientPort.status(),
      security: this.configuration.security,
      levels: engine.features,
      groups: groups.sources(),
      disk: engine.disk,
      isShortOfMemory: engine.memory.isShort,
      isWaitingToStop: this.started?.stopWait.isWaiting === true,
      behind: this.catchUp?.behind(systemClock.monotonicMs()),
      isConnected: (replica) => peers.network.isConnected(replica),
      queueStore: peers.stores.own,
      queueStoreOf: (replica) => peers.network.queueStoreOf(replica),
      shards: engine.shards,
    };
  }

  /** The advertised address, with the actual port if 0 was requested. */
  private get advertised(): HostPort {
    const { advertise } = this.configuration;
    return advertise.port === 0 ? { host: advertise.host, port: this.address.port } : advertise;
  }
}
