import { controlProtocol } from "../engine/consensus/control-protocol.ts";
import { Engine } from "../engine/engine.ts";
import { SyncTimes } from "../engine/sync-times.ts";
import { systemClock } from "../io/clocks.ts";
import { systemRandom } from "../io/crypto/random.ts";
import { EventLoopTurns } from "../io/turns.ts";
import { assert } from "../kernel/assert.ts";
import { FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { runAtOnce } from "../kernel/steps.ts";
import { ControlMachine } from "../control/control-machine.ts";
import type { NodeFacts } from "../raft/types.ts";
import { NodeCache } from "../server/cache/node-cache.ts";
import { DEFAULT_CACHE } from "../server/configuration.ts";
import type { NodeStatus } from "../server/cluster/control-group.ts";
import { EngineControlGroup } from "../server/cluster/engine-control-group.ts";
import { CONTROL_GROUP } from "../server/cluster/group-kinds.ts";
import { HostedGroups, shardDefinitions } from "../server/cluster/hosted-groups.ts";
import { clusterId, firstConfiguration, membersOf } from "../server/cluster/membership.ts";
import { nodeStatus } from "../server/cluster/node-report.ts";
import type { HandlerTools } from "../server/dispatch/handler.ts";
import { QueueShards } from "../server/queues/embedded/shard-machines.ts";
import { randomId } from "../server/random-id.ts";
import { openMemoryLedger } from "./memory-ledger.ts";
import { emptySnapshots, journal, MemoryLog, snapshotLimits } from "./memory-storage.ts";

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

const configuration = firstConfiguration(new Map([[NODE.nodeId, ADDRESS]]));
const ignore = (): void => {};

export interface MemoryNode {
  readonly tools: HandlerTools;
  readonly genesis: string;
  stop(): Promise<void>;
}

/** Assembles a one-node cluster as `server/node.ts` does, but on ports that need no socket or file. */
export function startMemoryNode(): MemoryNode {
  const turns = new EventLoopTurns();
  const engine = createEngine(turns);
  const machine = new ControlMachine();
  const shards = new QueueShards(NODE.nodeId, undefined);
  const groups = hostGroups(engine, machine, shards);
  const { control } = groups;
  const queues = shards.queues(engine, groups);
  const firer = shards.firer(engine, { debug: ignore, info: ignore, warn: ignore, error: ignore });
  const cache = new NodeCache(engine, control, machine, DEFAULT_CACHE, undefined, ignore);
  const nodes = () => control.followMembers().replicas;
  const { ledger, genesis } = openMemoryLedger(engine, CLUSTER, NODE, nodes);
  const nodeIdOf = (replica: number): string | undefined => nodes().get(replica)?.nodeId;
  const group = new EngineControlGroup(NODE.nodeId, engine, control, machine, statusOf(engine, groups), nodeIdOf);
  const tick = (): void => {
    engine.tick();
    firer.tick(systemClock.wallMs());
  };
  boot(engine, groups);
  turns.start(TICK_MS, () => engine.turn(), tick);
  return {
    tools: { group, queues, cache: cache.api, ledger, randomId },
    genesis,
    async stop() {
      group.close();
      await queues?.close();
      turns.stop();
      engine.stop();
      shards.close();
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

function hostGroups(engine: Engine, machine: ControlMachine, { define }: QueueShards): HostedGroups {
  const control = {
    group: CONTROL_GROUP,
    machine,
    protocol: controlProtocol(NODE.nodeId),
    configuration,
    snapshotLimits,
  };
  const shards = shardDefinitions(SHARDS, configuration, (group, first) => ({
    ...define(group, first),
    snapshotLimits,
  }));
  return runAtOnce(
    HostedGroups.open(control, shards, { ...TIMING, engine, random: systemRandom, journal, suspectsFile: "" }),
  );
}

function statusOf(engine: Engine, groups: HostedGroups): () => NodeStatus {
  const identity = {
    ...NODE,
    replica: REPLICA,
    clusterName: CLUSTER,
    clusterId: clusterId(CLUSTER, configuration, SHARDS),
    membership: configuration,
    shards: SHARDS,
    shardReplicas: 1,
  };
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
  return () => nodeStatus({ ...fixed, members: membersOf(groups.control.followMembers()), groups: groups.sources() });
}
