import { capability, supports } from "../../../../core/kernel/feature-level.ts";
import type { Steps } from "../../../../core/kernel/steps.ts";
import { shardDefinitions } from "../../plumbing/groups/hosted-groups.ts";
import { clusterLevel } from "../../plumbing/groups/level-gate.ts";
import { DEFAULT_METRICS_QUEUES } from "../../plumbing/base/configuration.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import { SearchPacer } from "../../plumbing/search/pacer.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { QueueBackend } from "./backend.ts";
import { ClockSetter } from "./embedded/clock-setter.ts";
import { type HostedShard, QueueShards } from "./embedded/shard-machines.ts";
import { queueMetrics } from "./metrics/queue-metrics.ts";
import { redisSource, type ReportedShard } from "./metrics/queue-sources.ts";
import { QueueSurvey } from "./metrics/queue-survey.ts";
import { queueControlOperations } from "./operations/control.ts";
import { refusingJobQueues } from "./operations/job-queue-names.ts";
import { messageOperations } from "./operations/messages.ts";
import { redriveOperation } from "./operations/redrive.ts";
import { scheduleOperations } from "./operations/schedules.ts";
import { messageSearchOperations } from "./operations/search.ts";
import { settlementOperations } from "./operations/settlements.ts";
import { singleMessageOperations } from "./operations/single-messages.ts";
import { subscribeOperation } from "./operations/subscribe.ts";
import { queueViewOperations } from "./operations/views.ts";
import { queueApiError, type QueueStore, queueStore } from "./operations/store.ts";

/** What the queues need beyond the common context. */
export interface QueueContext extends NodeContext {
  /** If set, this backend (Redis) stores the queues instead of the shards. */
  readonly queueStore?: QueueBackend | undefined;
  /** Returns the reason if the nodes disagree about their queue store. */
  readonly queueConflict?: () => string | undefined;
}

export interface QueueSubsystem extends Subsystem {
  readonly store: QueueStore;
  /** The shards store job queues as well as message queues. */
  readonly shards: readonly (HostedShard & ReportedShard)[];
  /** Paces the searches of both jobs and messages. */
  readonly pacer: SearchPacer;
  /** Wraps `register`, so that the operations on a message queue refuse the name of a job queue. */
  readonly checkingNames: (register: Register) => Register;
}

/**
 * Queues and schedules. A node hosts its shards even if its queues are in Redis.
 *
 * @throws {SnapshotFormatError} if this version cannot read a shard's snapshot
 */
export function* openQueues(context: QueueContext): Steps<QueueSubsystem> {
  const { engine, groups, queueStore: redis } = context;
  const { nodeId, metricsQueues = DEFAULT_METRICS_QUEUES } = context.configuration;
  const shards = yield* loadShards(context);
  const wallMs = (): number => context.clock.wallMs();
  const admit = (): void => context.group.admit();
  const queues = redis ?? shards.queues(engine, groups, wallMs, admit);
  const firer = shards.firer(engine, context.log);
  const hasRoom = (): boolean => context.group.refusalOfNewData() === undefined;
  const mover = queues && shards.mover(engine, { backend: queues, wallMs, hasRoom }, context.log);
  const clockSetter = new ClockSetter(shards.withLeadership(engine));
  const source = redis === undefined ? shards.metricsSource(engine, wallMs) : redisSource(redis);
  const workerLevel = redis && clusterLevel(context, capability.namedWorkers);
  const boundsLevel = redis && clusterLevel(context, capability.queueBounds);
  const store = queueStore({
    nodeId,
    queues,
    conflict: context.queueConflict,
    workerLevel,
    boundsLevel,
    takesCursors: () => supports(groups.control.machine.featureLevel, capability.deadLetterCursors),
    wallMs,
    gate: context.gate,
  });
  const pacer = new SearchPacer(context.clock, () => engine.statistics.appliedEntries);
  const hosted = shards.withLeadership(engine);
  const checkingNames = (register: Register): Register => refusingJobQueues(register, redis ? [] : hosted);
  return {
    store,
    pacer,
    checkingNames,
    handlers(register) {
      queueOperations(checkingNames(register), store);
      messageSearchOperations(register, store, pacer);
    },
    shards: hosted,
    apiError: queueApiError,
    metrics: queueMetrics(
      () => shards.count(),
      metricsQueues === 0 ? undefined : new QueueSurvey(source, metricsQueues),
    ),
    tick() {
      firer.tick(wallMs());
      mover?.tick();
      clockSetter.tick(wallMs());
    },
    dueAtMs: () => firer.dueAtMs,
    refuse: () => queues?.close(),
    close: () => shards.close(),
  };
}

/** Registers the queue handlers, which work with any backend. */
export function queueOperations(register: Register, store: QueueStore): void {
  messageOperations(register, store);
  subscribeOperation(register, store);
  settlementOperations(register, store);
  queueViewOperations(register, store);
  singleMessageOperations(register, store);
  queueControlOperations(register, store);
  redriveOperation(register, store);
  scheduleOperations(register, store);
}

/** Loads each shard's newest state, one shard per step of the generator. */
function* loadShards({ configuration, directory, identity, initialMembers, groups }: NodeContext): Steps<QueueShards> {
  const shards = new QueueShards(configuration.nodeId, directory);
  let isLoaded = false;
  try {
    for (const shard of shardDefinitions(identity.shards, initialMembers, shards.define)) {
      yield;
      groups.add(shard);
    }
    isLoaded = true;
    return shards;
  } finally {
    if (!isLoaded) shards.close();
  }
}
