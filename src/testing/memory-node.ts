import { Engine } from "../engine/engine.ts";
import { SyncTimes } from "../engine/sync-times.ts";
import { systemClock } from "../io/clocks.ts";
import { systemRandom } from "../io/crypto/random.ts";
import { EventLoopTurns } from "../io/turns.ts";
import { assert } from "../kernel/assert.ts";
import { FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { runAtOnce } from "../kernel/steps.ts";
import type { NodeFacts } from "../raft/types.ts";
import type { NodeStatus } from "../server/cluster/control-group.ts";
import { EngineControlGroup } from "../server/cluster/engine-control-group.ts";
import { controlDefinition, HostedGroups } from "../server/cluster/hosted-groups.ts";
import { clusterId, firstConfiguration } from "../server/cluster/membership.ts";
import { nodeStatus } from "../server/cluster/node-report.ts";
import { openMemoryLedger } from "./memory-ledger.ts";
import { emptySnapshots, journal, MemoryLog, snapshotLimits } from "./memory-storage.ts";
import type { CacheApi } from "../server/cache/cache-api.ts";
import type { Run } from "../server/dispatch/handler.ts";
import { createRun } from "../server/dispatch/run.ts";
import { Subsystems } from "../server/subsystems.ts";

/** Appears in status reports and errors. Nothing listens there. */
export const ADDRESS = { host: "memory.invalid", port: 8001 };
const CLUSTER = "memory";
const NODE: NodeFacts = { nodeId: "node1", incarnation: 1, peerAddress: ADDRESS, clientAddress: ADDRESS };
const REPLICA = 1;
const SHARDS = 2;
/** A sole voter need not wait for another leader. */
const TIMING = { heartbeatIntervalMs: 50, electionTimeoutMs: 0 };
const TICK_MS = 10;
const MAX_BOOT_TURNS = 100;

const founders = firstConfiguration(new Map([[NODE.nodeId, ADDRESS]]));
const identity = {
  ...NODE,
  replica: REPLICA,
  clusterName: CLUSTER,
  clusterId: clusterId(CLUSTER, founders, SHARDS),
  membership: founders,
  shards: SHARDS,
  shardReplicas: 1,
};
const ignore = (): void => {};

export interface MemoryNode {
  readonly run: Run;
  readonly cache: CacheApi;
  readonly status: () => NodeStatus;
  readonly genesis: string;
  stop(): Promise<void>;
}

/** Runs the subsystems of a real node as a one-node cluster, on ports that need no socket or file. */
export function startMemoryNode(): MemoryNode {
  const turns = new EventLoopTurns();
  const engine = createEngine(turns);
  const control = controlDefinition(NODE.nodeId, founders);
  const hosting = { ...TIMING, engine, random: systemRandom, journal, snapshotLimits, suspectsFile: "" };
  const groups = new HostedGroups(control, hosting);
  const group = new EngineControlGroup(NODE.nodeId, engine, groups.control, control.machine, statusOf(engine, groups));
  const { ledger, genesis } = openMemoryLedger(engine, CLUSTER, NODE, () => groups.control.followMembers().replicas);
  const subsystems = new Subsystems();
  const opening = subsystems.open({
    // This node has no port to protect.
    configuration: { nodeId: NODE.nodeId, insecure: true },
    identity,
    founders,
    clock: systemClock,
    engine,
    groups,
    group,
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    openValidator: () => ledger,
  });
  const { cache } = runAtOnce(opening);
  const tick = (): void => {
    engine.tick();
    subsystems.tick();
  };
  boot(engine, groups);
  turns.start(TICK_MS, () => engine.turn(), tick);
  return {
    run: createRun(subsystems.all),
    cache: cache.api,
    status: group.status,
    genesis,
    async stop() {
      await subsystems.refuse();
      turns.stop();
      engine.stop();
      subsystems.close();
    },
  };
}

/** Elects the leaders and raises the feature levels now. The engine's own housekeeping would wait 100 ms. */
function boot(engine: Engine, { all }: HostedGroups): void {
  for (let turn = 0; all.some(({ machine }) => machine.featureLevel < FEATURE_LEVEL); turn++) {
    assert(turn < MAX_BOOT_TURNS, "a sole voter starts without waiting");
    for (const host of all) host.tidy(engine.nowMs());
    engine.tick();
    engine.turn();
  }
  engine.tick();
}

function createEngine(scheduler: EventLoopTurns): Engine {
  const network = { follow: ignore, isConnected: () => false, send: () => false };
  const storage = { log: new MemoryLog(), snapshots: emptySnapshots(), syncTimes: new SyncTimes() };
  const ports = { ...storage, clock: systemClock, network, scheduler, node: () => NODE, shards: { replicas: 1 } };
  return new Engine(REPLICA, ports, {
    leaderChanged: ignore,
    handingOver: ignore,
    diskChanged: ignore,
    turnTooLong: ignore,
    repaired: ignore,
    snapshotEvent: ignore,
    failed(error) {
      throw error;
    },
    groupStopped(group, stop) {
      throw new Error(`Group ${group} of the in-memory cluster has stopped: ${JSON.stringify(stop)}`);
    },
  });
}

function statusOf(engine: Engine, groups: HostedGroups): () => NodeStatus {
  const fixed = {
    identity,
    peerAddress: ADDRESS,
    advertised: ADDRESS,
    startedAtMs: systemClock.wallMs(),
    disk: engine.disk,
    shards: engine.shards,
    isConnected: () => false,
    queueStore: "embedded",
    queueStoreOf: () => undefined,
  };
  return () => nodeStatus({ ...fixed, members: groups.members(), groups: groups.sources() });
}
