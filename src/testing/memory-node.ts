import type { AnyGroup } from "../node/engine/consensus/group-host.ts";
import type { EngineEvents } from "../node/engine/engine-host.ts";
import type { Engine } from "../node/engine/engine.ts";
import { SyncTimes } from "../node/engine/sync-times.ts";
import type { Clock } from "../library/client/clock.ts";
import { assert } from "../core/kernel/assert.ts";
import { FEATURE_LEVEL } from "../core/kernel/feature-level.ts";
import { finished, runAtOnce } from "../core/kernel/steps.ts";
import { ShardMachine } from "../core/shard/shard-machine.ts";
import type { NodeFacts } from "../core/raft/types.ts";
import { assembleNode, type AssemblyDependencies } from "../node/server/assembly/assemble-node.ts";
import type { NodeStatus } from "../node/server/plumbing/groups/control-group.ts";
import type { HostedGroups } from "../node/server/plumbing/groups/hosted-groups.ts";
import { clusterId, firstConfiguration } from "../node/server/plumbing/groups/membership.ts";
import type { MemoryClock } from "./memory-clock.ts";
import { openMemoryLedger } from "./memory-ledger.ts";
import { emptySnapshots, journal, MemoryLog, snapshotLimits } from "./memory-storage.ts";
import type { CacheApi } from "../node/server/features/cache/cache-api.ts";
import type { Run } from "../node/server/plumbing/handlers/handler.ts";
import { createRun } from "../node/server/plumbing/dispatch/run.ts";
import type { Endpoints } from "../node/server/features/push/endpoints.ts";

/** The node's address in status reports and errors. Nothing listens there. */
export const ADDRESS = { host: "memory.invalid", port: 8001 };
const CLUSTER = "memory";
const NODE: NodeFacts = { nodeId: "node1", incarnation: 1, peerAddress: ADDRESS, clientAddress: ADDRESS };
const REPLICA = 1;
const SHARDS = 2;
/** Both are 0, because the only voter can elect itself at once. */
const TIMING = { heartbeatIntervalMs: 0, electionTimeoutMs: 0 };
/**
 * A century, so that the cache's lease never ends. That is safe, because no other node could take over the cache. If a
 * jump in time ended the lease, the node would stop serving its cached values.
 */
const CACHE_LEASE_MS = 100 * 365 * 86_400_000;
/**
 * The clock skips only halfway to a lease's deadline, so that its holder can renew. Once the deadline is this near, the
 * clock skips all the way.
 */
const NEAR_MS = 200;
const MAX_BOOT_TURNS = 100;

const initialMembers = firstConfiguration(new Map([[NODE.nodeId, ADDRESS]]));
const identity = {
  ...NODE,
  replica: REPLICA,
  clusterName: CLUSTER,
  clusterId: clusterId(CLUSTER, initialMembers, SHARDS),
  membership: initialMembers,
  shards: SHARDS,
  shardReplicas: 1,
};
const ignore = (): void => {};
const events: EngineEvents = {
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
};

export interface MemoryNode {
  readonly run: Run;
  readonly cache: CacheApi;
  readonly status: () => NodeStatus;
  readonly genesis: string;
  /**
   * How far the clock may skip in one step: not past the due time of any message, job or key, and not so far that a
   * lock's holder misses its renewal. The timeouts of idle long polls do not limit it.
   */
  leapMs(): number;
  stop(): Promise<void>;
}

/** Runs the subsystems of a real node as a one-node cluster, on ports that need no socket or file. */
export function startMemoryNode(clock: MemoryClock, endpoints: Endpoints): MemoryNode {
  let genesis = "";
  // Most of the node's timers end idle long polls. `leapMs` reads the times that matter from the state instead.
  const nodeClock: Clock = {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    after: (delayMs, run) => clock.after(delayMs, run, true),
    defer: (run) => clock.defer(run),
    random: () => clock.random(),
  };
  const { context, subsystems, opened } = runAtOnce(
    assembleNode({
      ...baseDependencies(nodeClock),
      services({ engine, groups }) {
        const made = openMemoryLedger(engine, clock, CLUSTER, NODE, () => groups.control.followMembers().replicas);
        genesis = made.genesis;
        // The cache requests its lease only once, so the control group must have a leader before the cache opens.
        boot(engine, groups, () => true);
        const push = { endpoints, clock: nodeClock };
        return finished({
          cacheLeaseMs: CACHE_LEASE_MS,
          effectSettleMs: 0,
          validators: new Map(),
          openValidator: () => made.ledger,
          push,
        });
      },
    }),
  );
  const { engine, groups, group } = context;
  const { cache } = opened;
  const tickInMs = (): number =>
    Math.min(...subsystems.all.map((subsystem) => subsystem.dueAtMs?.() ?? Infinity)) - clock.wallMs();
  boot(engine, groups, () => cache.host.hasLease);
  let isTickDue = false;
  clock.start({
    // The engine's own tick comes last. Otherwise, after a jump in time, the engine would time out the pending
    // requests.
    tick() {
      for (const host of groups.all) host.tick(engine.nowMs(), true);
      engine.wake();
      isTickDue = true;
    },
    dueInMs() {
      if (isTickDue) engine.tick();
      isTickDue = false;
      subsystems.tick();
      return Math.min(tickInMs(), ...groups.all.map((host) => deadlineInMs(host, host.machine.nextDeadlineMs())));
    },
  });
  return {
    run: createRun(subsystems.all),
    cache: cache.api,
    status: group.status,
    genesis,
    leapMs: () => Math.min(tickInMs(), ...groups.all.map((host) => leapMsOf(host, clock.wallMs()))),
    async stop() {
      await subsystems.refuse();
      engine.stop();
      subsystems.close();
    },
  };
}

function deadlineInMs({ raft }: AnyGroup, deadlineMs: number = Infinity): number {
  return deadlineMs - raft.leaseTime.nowMs;
}

function leapMsOf(host: AnyGroup, wallMs: number): number {
  const { machine } = host;
  if (!(machine instanceof ShardMachine)) return halfwayMs(deadlineInMs(host, machine.nextDeadlineMs()));
  // A listener must renew its position before an unused topic expires, just as a lock's holder must renew its lease.
  const topicMs = halfwayMs(deadlineInMs(host, machine.topics.nextDueMs));
  const storeMs = deadlineInMs(host, machine.stores.nextDueMs);
  const jobMs = jobLeapMs(machine, wallMs, host.raft.leaseTime.nowMs);
  return Math.min(topicMs, storeMs, jobMs, deadlineInMs(host, machine.nextMessageDeadlineMs()));
}

function jobLeapMs({ jobs }: ShardMachine, wallMs: number, nowMs: number): number {
  let leapMs = Infinity;
  for (const { dueMs, lockEndMs, windowEndMs } of jobs.nextTimes(wallMs, nowMs)) {
    // A job whose lock has ended waits for a worker's next check for stalled jobs. There may be no such worker, so the
    // skips grow with the time that has passed.
    const stalledMs = lockEndMs > nowMs ? lockEndMs - nowMs : Math.max(NEAR_MS, (nowMs - lockEndMs) / 10);
    leapMs = Math.min(leapMs, dueMs - wallMs, windowEndMs - nowMs, stalledMs);
  }
  return leapMs;
}

function halfwayMs(leftMs: number): number {
  return leftMs > NEAR_MS ? leftMs / 2 : leftMs;
}

/** Elects the leaders and raises the feature levels synchronously. Waiting for that would hang under fake timers. */
function boot(engine: Engine, { all }: HostedGroups, isReady: () => boolean): void {
  for (let turn = 0; !isReady() || all.some(({ machine }) => machine.featureLevel < FEATURE_LEVEL); turn++) {
    assert(turn < MAX_BOOT_TURNS, "a sole voter starts without waiting");
    for (const host of all) host.tidy(engine.nowMs());
    engine.tick();
    engine.turn();
  }
  engine.tick();
}

function baseDependencies(clock: Clock): Omit<AssemblyDependencies<undefined>, "services"> {
  let engine: Engine | undefined;
  let isTurnDue = false;
  const turn = (): void => {
    isTurnDue = false;
    engine?.turn();
  };
  const scheduler = {
    requestTurn() {
      if (!isTurnDue) clock.defer(turn);
      isTurnDue = true;
    },
  };
  const network = { follow: ignore, isConnected: () => false, send: () => false };
  const storage = { log: new MemoryLog(), snapshots: emptySnapshots(), syncTimes: new SyncTimes() };
  const addresses = { peerAddress: ADDRESS, advertised: ADDRESS };
  const report = { ...addresses, startedAtMs: clock.wallMs(), queueStore: "embedded", queueStoreOf: () => undefined };
  return {
    // This node has no port to protect.
    configuration: { ...TIMING, nodeId: NODE.nodeId, insecure: true },
    identity,
    self: REPLICA,
    initialMembers,
    clock,
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    engine: { ...storage, network, scheduler, node: () => NODE },
    events,
    onClose: ignore,
    hosting(created) {
      engine = created;
      // Lease time, the clock that the leader stamps on log entries, normally advances only in small steps. With a
      // single voter it can safely follow any jump of the clock.
      return finished({ journal, snapshotLimits, suspectsFile: "", maxLeaseStepMs: Infinity });
    },
    report: () => report,
  };
}
