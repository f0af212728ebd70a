import { createApp } from "../../../routes/app.ts";
import type { Logger } from "../../../src/core/kernel/logger.ts";
import { systemClock as timers } from "../../../src/library/client/clock.ts";
import { SnapshotQueue } from "../../../src/node/engine/snapshots/snapshot-queue.ts";
import { SyncTimes } from "../../../src/node/engine/sync-times.ts";
import { systemRandom } from "../../../src/node/io/crypto/random.ts";
import { EMBEDDED } from "../../../src/node/io/peer/handshake.ts";
import { newPeerStatistics } from "../../../src/node/io/peer/options.ts";
import { assert } from "../../../src/core/kernel/assert.ts";
import { finished } from "../../../src/core/kernel/steps.ts";
import { replicaOf } from "../../../src/node/engine/consensus/members.ts";
import type { NodeFacts, ReplicaId } from "../../../src/core/raft/types.ts";
import type { NodeConfiguration } from "../../../src/node/server/assembly/configuration.ts";
import { groupsOf, kindOf, machineOf, openCheckpoints } from "../../../src/node/server/plumbing/groups/group-kinds.ts";
import { clusterId, firstConfiguration } from "../../../src/node/server/plumbing/groups/membership.ts";
import {
  DEFAULT_CLUSTER_NAME,
  DEFAULT_IDLE_SECONDS,
  initialReplicaCount,
  NO_SECURITY,
} from "../../../src/node/server/plumbing/base/configuration.ts";
import { startHttpServer } from "../../../src/node/server/plumbing/http/http-server.ts";
import { AllowedTargets } from "../../../src/node/server/features/push/allowed-targets.ts";
import type { RunningNode } from "../../../src/node/server/assembly/running-node.ts";
import { ServingNode, type ServingDependencies } from "../../../src/node/server/assembly/serving-node.ts";
import { NEW_CLUSTER_SHARDS } from "../../../src/node/server/assembly/startup/cluster-bootstrap.ts";
import { StartProgress } from "../../../src/node/server/assembly/startup/start-progress.ts";
import { answerStarting } from "../../../src/node/server/assembly/startup/starting.ts";
import type { OnClose } from "../../../src/node/server/plumbing/subsystem/subsystem.ts";
import { logInternalError } from "../../../src/node/server/plumbing/telemetry/logging.ts";
import { MemoryJournal } from "../../../src/sim/fakes/memory-journal.ts";
import type { SimNetwork } from "../../../src/sim/fakes/network.ts";
import { SimDisk } from "../../../src/sim/fakes/sim-disk.ts";
import { SimSnapshotMaker } from "../../../src/sim/fakes/sim-snapshots.ts";
import { timedVolume } from "../../../src/sim/fakes/timed-volume.ts";
import { SimTrackingMark } from "../../../src/sim/nodes/sim-cache.ts";
import { HardStateCopy } from "../../../src/core/wal/hard-state-copy.ts";
import type { SegmentedLog } from "../../../src/core/wal/log.ts";
import { openLog } from "../../../src/core/wal/open-log.ts";
import { SnapshotStore } from "../../../src/core/wal/snapshot-store.ts";
import type { Volume } from "../../../src/core/wal/volume.ts";
import { simulatedEndpoints } from "./endpoints.ts";
import type { SimProcess } from "./world.ts";

/** The time that a write or a sync takes. */
const DISK_MS = { min: 0.5, max: 4 };
/** Small, because a simulated disk keeps each segment in memory. */
const SEGMENT_BYTES = 512 * 1024;

/** What a simulated node keeps across its processes. */
export class DataDirectory {
  readonly disk: SimDisk;
  readonly journal = new MemoryJournal();
  readonly trackingMark = new SimTrackingMark();
  readonly incarnation = systemRandom.identity();
  hasMet = false;
  /** Makes each sync of the log take this much longer. */
  syncDelayMs = 0;
  /** The process that has the directory open. */
  owner: SimProcess | undefined;

  constructor() {
    const onPending = (pump: () => void): void =>
      void this.owner?.after(this.owner.world.between(DISK_MS.min, DISK_MS.max), pump);
    this.disk = new SimDisk({ delayed: true, copiesOnWrite: false, onPending });
  }
}

/** What a simulated node runs on. */
export interface Machine {
  readonly process: SimProcess;
  readonly directory: DataDirectory;
  /** Connects the node's engine to its peers. */
  readonly peers: SimNetwork;
  /** Tells which process runs this replica. */
  runs(replica: ReplicaId): void;
}

/** Starts a real node on a simulated disk and network. This takes the place of `src/node/server/assembly/node.ts`. */
export async function startSimulatedNode(
  machine: Machine,
  configuration: NodeConfiguration,
  log: Logger,
): Promise<RunningNode> {
  const { process, directory, peers } = machine;
  const { nodeId, listen, advertise, peerAddress, clusterName = DEFAULT_CLUSTER_NAME } = configuration;
  refuseUnsimulated(configuration);
  const closers: Parameters<OnClose>[0][] = [];
  const onClose: OnClose = (close) => void closers.push(close);
  const http = startHttpServer(listen, answerStarting, logInternalError(log));
  onClose(() => http.stop(0));
  const progress = new StartProgress(log);
  onClose(() => progress.stop());

  const initialMembers = firstConfiguration(configuration.members ?? new Map([[nodeId, peerAddress]]));
  const self = replicaOf(initialMembers, nodeId);
  assert(self !== undefined, "a simulated node is an initial member");
  const { incarnation } = directory;
  const shape = { shards: NEW_CLUSTER_SHARDS, shardReplicas: initialReplicaCount(configuration) };
  const cluster = {
    ...shape,
    clusterName,
    clusterId: clusterId(clusterName, initialMembers, shape.shards, shape.shardReplicas),
  };
  const facts: NodeFacts = { nodeId, incarnation, peerAddress, clientAddress: advertise };
  const network = { ...peers.port(self), reset: (peer: ReplicaId) => peers.disconnect(self, peer) };
  const report = { peerAddress, advertised: advertise, startedAtMs: Date.now(), queueStore: EMBEDDED };
  const failure = Promise.withResolvers<Error>();
  let isBroken = false;
  const serving = new ServingNode({
    configuration,
    identity: { ...cluster, nodeId, incarnation, replica: self, membership: initialMembers },
    self,
    initialMembers,
    path: configuration.dataDirectory,
    engine: { ...(await openStorage(machine)), network, node: () => facts },
    peerStatistics: newPeerStatistics(),
    log,
    onClose,
    http,
    createApp,
    progress,
    signal: undefined,
    hosting() {
      directory.journal.open("simulated");
      return finished({ journal: directory.journal, suspectsFile: "" });
    },
    services() {
      const push = { endpoints: simulatedEndpoints(), clock: timers };
      return finished({ validators: new Map(), trackingMark: directory.trackingMark, push });
    },
    application: () => ({ allowedHosts: [] }),
    report: () => ({ ...report, security: configuration.security, queueStoreOf: () => EMBEDDED }),
    fail(error) {
      isBroken = true;
      failure.resolve(error);
    },
  });
  const node = await serving.load();
  serving.serve(node);
  machine.runs(self);
  const met = (): void => void (directory.hasMet = true);
  const removed = (): void => failure.resolve(new Error("this node was removed"));
  peers.attach(self, { events: node.context.engine, facts, met, removed, isAlive: () => process.isAlive });
  return {
    address: http.address,
    peerAddress,
    failed: failure.promise,
    reload: () => ({ reloaded: [], needsRestart: [], failed: [] }),
    waitToStop: (limitMs) => serving.waitToStop(limitMs),
    async stop() {
      await serving.stop(() => isBroken);
      for (const close of closers.splice(0).toReversed()) await close();
    },
  };
}

function refuseUnsimulated(configuration: NodeConfiguration): void {
  const { security = NO_SECURITY, pushTo, memoryMib = 0, idleSeconds = DEFAULT_IDLE_SECONDS } = configuration;
  const asked = {
    "TLS or tokens": [security.peerTls, security.clientTls, security.tokens].some((step) => step !== "off"),
    "--join": configuration.join !== undefined,
    Redis: configuration.redis !== undefined,
    ledger: configuration.ledger !== undefined,
    origin: configuration.cache?.behind !== undefined,
    tracing: configuration.tracesUrl !== undefined,
    "--push-to": !Bun.deepEquals(pushTo, AllowedTargets.loopback()),
    "memory budget": memoryMib !== 0,
    "--idle-timeout": idleSeconds !== DEFAULT_IDLE_SECONDS,
  };
  const [lacking] = Object.entries(asked).find(([, isAsked]) => isAsked) ?? [];
  if (lacking !== undefined) throw new Error(`A simulated node has no ${lacking}. Use real processes for that.`);
}

function slowed(directory: DataDirectory, process: SimProcess): Volume {
  const { log } = directory.disk;
  return {
    list: () => log.list(),
    size: (name) => log.size(name),
    read: (name, offset, length) => log.read(name, offset, length),
    write: (name, offset, bytes) => log.write(name, offset, bytes),
    sync(name, done) {
      if (directory.syncDelayMs === 0) log.sync(name, done);
      else process.after(directory.syncDelayMs, () => log.sync(name, done));
    },
    create: (name, size, done) => log.create(name, size, done),
    remove: (name, done) => log.remove(name, done),
  };
}

async function openStorage({
  process,
  directory,
}: Machine): Promise<Pick<ServingDependencies["engine"], "log" | "snapshots" | "syncTimes">> {
  const { disk } = directory;
  const { world } = process;
  const checkpoints = (): ReturnType<typeof openCheckpoints> => openCheckpoints(disk.checkpoints);
  const store = new SnapshotStore(disk.snapshots, undefined, checkpoints());
  const syncTimes = new SyncTimes();
  const volume = timedVolume(slowed(directory, process), syncTimes, () => world.scheduler.nowMs);
  const options = {
    identity: () => systemRandom.identity(),
    segmentBytes: SEGMENT_BYTES,
    copy: HardStateCopy.open(disk.votes),
    snapshots: store,
    hadLog: directory.hasMet,
    repair: { groups: groupsOf(NEW_CLUSTER_SHARDS) },
  };
  const log = await new Promise<SegmentedLog>((resolve, reject) =>
    openLog(volume, options, (error, opened) => (opened === undefined ? reject(error) : resolve(opened))),
  );
  const maker = new SimSnapshotMaker({
    files: disk.snapshots,
    checkpoints,
    volume,
    random: world.random,
    machine: (group) => ({ machine: machineOf(kindOf(group)), made: () => {} }),
    later: (delayMs, work) => void process.after(delayMs, work),
  });
  return { log, syncTimes, snapshots: { store, maker: new SnapshotQueue(maker) } };
}
