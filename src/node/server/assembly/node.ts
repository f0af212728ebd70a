import { join } from "node:path";
import type { Logger } from "../../../core/kernel/logger.ts";
import { RevertedError } from "../../../core/raft/reverted-error.ts";
import { systemClock as timers } from "../../../library/client/clock.ts";
import type { Engine } from "../../engine/engine.ts";
import { watchValidators } from "../../engine/ledger/announced-validators.ts";
import { systemClock } from "../../io/clocks.ts";
import { SUSPECTS_FILE } from "../../io/disk/apply-journal-file.ts";
import { type DataDirectory, explainFailure } from "../../io/disk/data-directory.ts";
import { lossOf } from "../../io/disk/directory-loss.ts";
import { refuseReverted } from "../../io/disk/reverted-mark.ts";
import { descriptorLimit, openDescriptors } from "../../io/platform.ts";
import type { HostPort } from "../../../api/text/addresses.ts";
import type { NodeConfiguration } from "./configuration.ts";
import { withPublishedPorts } from "../features/cluster/published-ports.ts";
import type { CreateApplication } from "./application.ts";
import type { NodeCore, NodeReport } from "./assemble-node.ts";
import { trackingMarkIn } from "../features/cache/tracking-mark.ts";
import { SocketBudget } from "../plumbing/dispatch/socket-budget.ts";
import { type HttpServer, startHttpServer } from "../plumbing/http/http-server.ts";
import type { Adversaries } from "../features/ledger/ledger-service.ts";
import { openPastLedgers } from "../features/ledger/open-past-ledgers.ts";
import { openValidator } from "../features/ledger/open-validator.ts";
import { succeedLedger } from "../features/ledger/succession.ts";
import type { Reloaded, RunningNode } from "./running-node.ts";
import { ServingNode, type ServingDependencies } from "./serving-node.ts";
import { ClusterBootstrap } from "./startup/cluster-bootstrap.ts";
import { NodeFiles } from "./startup/node-files.ts";
import { NodePeers } from "./startup/node-peers.ts";
import { openApplication, openGate } from "./startup/open-application.ts";
import { explainDamage } from "./startup/open-node-log.ts";
import { openEndpoints, openStores, openTracer } from "./startup/open-services.ts";
import { canRepair, explaining, type Opening, openJournal, openStorage, type Storage } from "./startup/open-storage.ts";
import { StartProgress } from "./startup/start-progress.ts";
import { answerStarting } from "./startup/starting.ts";
import type { OnClose } from "../plumbing/subsystem/subsystem.ts";
import { logInternalError } from "../plumbing/telemetry/logging.ts";
import { SeriesFiles } from "../features/monitor/time-series/series-files.ts";

const DIRECTORY_CHECK_MS = 1_000;
/** Long enough that nodes which are started together log no wait for each other. */
const INITIAL_WAIT_LOG_MS = 2_000;

export interface NodeDependencies {
  readonly createApp: CreateApplication;
  readonly log: Logger;
  readonly signal?: AbortSignal | undefined;
}

/** What a node has opened before it builds its engine. */
interface Opened extends Opening, Pick<ServingDependencies, "tracer" | "http"> {
  readonly peers: NodePeers;
  readonly storage: Storage;
  readonly stores: Awaited<ReturnType<typeof openStores>>;
  readonly chaos: Adversaries | undefined;
}

/**
 * Starts a node. The caller handles signals and the exit code.
 *
 * Startup opens the data directory, the ports, storage, the engine, the subsystems and finally the HTTP application;
 * until then only health checks succeed. The node runs until `stop`, which transfers leadership, finishes requests and
 * closes everything in reverse order. A fatal error resolves `failed`, and the caller must then stop the node.
 *
 * @throws {StartError} with one sentence that tells the operator what to change
 */
export async function startNode(configuration: NodeConfiguration, deps: NodeDependencies): Promise<RunningNode> {
  const node = new Node(configuration, deps);
  try {
    await node.start();
    return node;
  } catch (error) {
    await node.stop();
    throw error;
  }
}

/** Opens and owns the files and sockets of a node. {@link ServingNode} runs the engine and serves requests on them. */
class Node implements RunningNode {
  private readonly failure = Promise.withResolvers<Error>();
  readonly failed: Promise<Error> = this.failure.promise;
  private readonly startedAtMs = systemClock.wallMs();
  /** Cleanup functions, in the order in which their resources were opened. */
  private readonly closers: Parameters<OnClose>[0][] = [];
  private readonly onClose: OnClose = (close) => void this.closers.push(close);
  private readonly bootstrap: ClusterBootstrap;
  private readonly files: NodeFiles;
  private readonly sockets: SocketBudget | undefined;
  private peers: NodePeers | undefined;
  private http: HttpServer | undefined;
  private serving: ServingNode | undefined;
  private stopping: Promise<void> | undefined;
  /** Set after a fatal error. Shutdown then skips the leadership transfer. */
  private isBroken = false;

  constructor(
    private readonly configuration: NodeConfiguration,
    private readonly deps: NodeDependencies,
  ) {
    this.bootstrap = new ClusterBootstrap(configuration, deps.log, deps.signal);
    this.files = new NodeFiles(configuration, deps.log);
    this.onClose(this.files.follow());
    const limit = descriptorLimit();
    this.sockets =
      limit === undefined ? undefined : new SocketBudget(limit, openDescriptors, configuration.nodeId, deps.log);
  }

  get address(): HostPort {
    return this.http?.address ?? this.configuration.listen;
  }

  get peerAddress(): HostPort {
    return this.peers?.address ?? this.configuration.peerListen;
  }

  async start(): Promise<void> {
    const { configuration, bootstrap, files, onClose } = this;
    const { log, signal, createApp } = this.deps;
    // The tracer opens first and so closes last, after the spans of all requests have ended.
    const tracer = await openTracer(configuration, log, onClose);
    if (bootstrap.waitsForCluster) this.listenForClients();
    const directory = await bootstrap.openDirectory();
    onClose(() => directory.close());
    refuseReverted(directory);
    // Bind the ports and reach the stores before opening the log, so that a wrong setting changes no data.
    const peers = this.listenForPeers(directory);
    const http = this.listenForClients();
    const self = await bootstrap.settle(directory, peers.facts());
    const stores = await openStores(configuration, directory, peers, log, onClose);

    // The initial members are used until the log or a snapshot provides the current membership.
    const initialMembers = directory.identity.membership ?? bootstrap.first;
    const progress = new StartProgress(log);
    onClose(() => progress.stop());
    const opening = { configuration, directory, initialMembers, log, signal, onClose, progress };
    const storage = await explaining(directory, () => openStorage(opening));
    const chaos = configuration.ledger && (await configuration.chaos?.());
    const opened = { ...opening, tracer, http, peers, storage, stores, chaos };
    const serving = new ServingNode({
      ...opening,
      identity: directory.identity,
      self,
      path: directory.path,
      engine: { ...storage, network: peers.network, node: () => peers.facts() },
      peerStatistics: peers.network.statistics,
      http,
      createApp,
      tracer,
      hosting: (engine) => this.hosting(opened, engine),
      services: (core) => this.services(opened, core),
      application: (node) => ({ ...openApplication(node, configuration, files, peers), sockets: this.sockets }),
      report: () => this.report(peers),
      fail: (error, source) => {
        if (error instanceof RevertedError) this.fail(peers.leaveAsReverted(error));
        else if (source === "disk") this.fail(explainFailure(directory.path, error));
        else this.fail(source === "turn" ? explainDamage(error, canRepair(directory, initialMembers)) : error);
      },
    });
    this.serving = serving;
    const node = await explaining(directory, () => serving.load());
    node.subsystems.add({ tick: () => this.checkDirectory(directory), tickMs: DIRECTORY_CHECK_MS });
    node.subsystems.add({ tick: () => peers.logInitialWait(), tickMs: INITIAL_WAIT_LOG_MS });
    serving.serve(node);
    peers.start(node.context.engine);
  }

  private *hosting(opened: Opened, engine: Engine): ReturnType<ServingDependencies["hosting"]> {
    const { directory, storage } = opened;
    const { ledger: keys } = this.configuration;
    if (keys !== undefined) yield succeedLedger(directory, keys, engine, storage.log);
    return { journal: openJournal(opened), suspectsFile: join(directory.path, SUSPECTS_FILE) };
  }

  private *services(opened: Opened, core: NodeCore): ReturnType<ServingDependencies["services"]> {
    const { configuration, files, onClose } = this;
    const { directory, peers, http, tracer, log } = opened;
    const { engine, groups, group } = core;
    const { ledger: keys } = configuration;
    yield this.bootstrap.confirm(directory, groups.control.followMembers().configuration);
    const validators = watchValidators(engine);
    const validatorParts = { ...core, validators, control: group.state, log, onClose };
    return {
      ...opened.stores,
      validators,
      directory: directory.path,
      trackingMark: trackingMarkIn(directory.path, log),
      openValidator: keys && (() => openValidator(directory, keys, opened.chaos, validatorParts)),
      openPastLedgers,
      openSeriesFiles: (kind) => new SeriesFiles(directory.path, kind, log),
      queueConflict: () => peers.stores.conflict(),
      gate: openGate(opened, core, files),
      push: { endpoints: openEndpoints(configuration, groups, [http.address, peers.address]), clock: timers, tracer },
      dial: withPublishedPorts(files.clientPort.dial, configuration, () => group.status().members),
    };
  }

  private report(peers: NodePeers): NodeReport {
    return {
      peerAddress: peers.address,
      advertised: this.advertised,
      startedAtMs: this.startedAtMs,
      tls: this.files.tls?.status(),
      clientPort: this.files.clientPort.status(),
      security: this.configuration.security,
      shortDescriptors: this.sockets?.isShort === true ? this.sockets.limit : undefined,
      initialWait: peers.initialWait,
      peerNotices: peers.notices,
      queueStore: peers.stores.own,
      queueStoreOf: (replica) => peers.network.queueStoreOf(replica),
    };
  }

  reload(): Reloaded {
    return this.files.reload();
  }

  async waitToStop(limitMs: number): Promise<void> {
    await this.serving?.waitToStop(limitMs);
  }

  stop(): Promise<void> {
    this.stopping ??= this.shutDown();
    return this.stopping;
  }

  private async shutDown(): Promise<void> {
    await this.serving?.stop(() => this.isBroken);
    for (const close of this.closers.toReversed()) await close();
  }

  private checkDirectory(directory: DataDirectory): void {
    const loss = lossOf(directory);
    if (loss !== undefined) this.fail(loss);
  }

  private fail(error: Error): void {
    this.isBroken = true;
    this.failure.resolve(error);
  }

  private listenForPeers(directory: DataDirectory): NodePeers {
    const peers = new NodePeers(this.configuration, directory, {
      log: this.deps.log,
      files: this.files,
      control: () => this.serving?.context?.groups.control,
      engine: () => this.serving?.context?.engine,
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
    const onError = logInternalError(this.deps.log);
    const http = this.files.clientPort.listen((tls) =>
      startHttpServer(listen, answerStarting, onError, idleSeconds, tls),
    );
    this.http = http;
    this.onClose(() => http.stop(0));
    return http;
  }

  /** The advertised address, with the actual port if 0 was requested. */
  private get advertised(): HostPort {
    return { host: this.files.clientPort.host, port: this.configuration.advertise.port || this.address.port };
  }
}
