import { shardOf } from "../../../../core/ring/shard-of.ts";
import { randomNonce } from "../../plumbing/base/random-id.ts";
import { DEFAULT_METRICS_QUEUES } from "../../plumbing/base/configuration.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import type { ShardSubsystem } from "../../plumbing/shards/open.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { QueueBackend } from "./backend.ts";
import { DeadLetterMover } from "./embedded/dead-letter-mover.ts";
import { EmbeddedQueues } from "./embedded/embedded-queues.ts";
import { ScheduleFirer } from "./embedded/schedule-firer.ts";
import { queueMetrics } from "./metrics/queue-metrics.ts";
import { countQueues, embeddedSource, redisSource } from "./metrics/queue-sources.ts";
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
import { queueApiError } from "../../plumbing/shards/errors.ts";
import { type QueueStore, queueStore } from "./operations/store.ts";

/** What the queues need beyond the common context. */
export interface QueueContext extends NodeContext {
  /** If set, this backend (Redis) stores the queues instead of the shards. */
  readonly queueStore?: QueueBackend | undefined;
  /** Returns the reason if the nodes disagree about their queue store. */
  readonly queueConflict?: () => string | undefined;
}

export interface QueueSubsystem extends Subsystem {
  readonly store: QueueStore;
  /** Wraps `register`, so that the operations on a message queue refuse the name of a job queue. */
  readonly checkingNames: (register: Register) => Register;
}

/** Queues and schedules. */
export function openQueues(context: QueueContext, { shards, pacer }: ShardSubsystem): QueueSubsystem {
  const { log, queueStore: redis } = context;
  const { nodeId, metricsQueues = DEFAULT_METRICS_QUEUES } = context.configuration;
  const wallMs = (): number => context.clock.wallMs();
  const admit = (): void => context.group.admit();
  const embedded = {
    shards,
    shardOf: (queue: string) => shardOf(queue, shards.length),
    nonce: randomNonce,
    wallMs,
    admit,
  };
  const queues = shards.length === 0 ? redis : new EmbeddedQueues(embedded);
  const firer = new ScheduleFirer(shards, log);
  const hasRoom = (): boolean => context.group.refusalOfNewData() === undefined;
  const mover = queues && new DeadLetterMover(shards, { backend: queues, wallMs, hasRoom }, log);
  const source = redis === undefined ? embeddedSource(shards, wallMs) : redisSource(redis);
  const store = queueStore({
    nodeId,
    queues,
    conflict: context.queueConflict,
    wallMs,
    gate: context.gate,
  });
  const checkingNames = (register: Register): Register => refusingJobQueues(register, shards);
  return {
    store,
    checkingNames,
    handlers(register) {
      queueOperations(checkingNames(register), store);
      messageSearchOperations(register, store, pacer);
    },
    apiError: queueApiError,
    metrics: queueMetrics(
      () => countQueues(shards),
      metricsQueues === 0 ? undefined : new QueueSurvey(source, metricsQueues),
    ),
    tick() {
      firer.tick(wallMs());
      mover?.tick();
    },
    dueAtMs: () => firer.dueAtMs,
    refuse: () => queues?.close(),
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
