import { tokenOperations } from "../../../src/node/server/features/tokens/operations.ts";
import type { TokenStore } from "../../../src/node/server/plumbing/access/token-store.ts";
import type { CacheApi } from "../../../src/node/server/features/cache/cache-api.ts";
import { cacheOperations } from "../../../src/node/server/features/cache/operations.ts";
import { apiErrorOf, type ControlGroup } from "../../../src/node/server/plumbing/groups/control-group.ts";
import { memberOperations } from "../../../src/node/server/features/cluster/member-operations.ts";
import { clusterOperations } from "../../../src/node/server/features/cluster/operations.ts";
import type { Handlers } from "../../../src/node/server/plumbing/handlers/handler.ts";
import { createRun } from "../../../src/node/server/plumbing/dispatch/run.ts";
import type { LedgerService } from "../../../src/node/server/features/ledger/ledger-service.ts";
import { ledgerOperations } from "../../../src/node/server/features/ledger/operations.ts";
import { lockOperations } from "../../../src/node/server/features/locks/operations.ts";
import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";
import { queueOperations } from "../../../src/node/server/features/queues/open.ts";
import { messageSearchOperations } from "../../../src/node/server/features/queues/operations/search.ts";
import { queueApiError } from "../../../src/node/server/plumbing/shards/errors.ts";
import { queueStore } from "../../../src/node/server/features/queues/operations/store.ts";
import { monitorOperations } from "../../../src/node/server/features/monitor/operations.ts";
import { openTimeSeries } from "../../../src/node/server/features/monitor/time-series/open.ts";
import { lockMetrics } from "../../../src/node/server/features/locks/open.ts";
import { queueMetrics } from "../../../src/node/server/features/queues/metrics/queue-metrics.ts";
import { trackingOperations } from "../../../src/node/server/features/cache/tracking-operations.ts";
import { SlowClients } from "../../../src/node/server/features/cache/slow-clients.ts";
import { cacheMetrics } from "../../../src/node/server/features/cache/metrics.ts";
import { ledgerMetrics } from "../../../src/node/server/features/ledger/metrics.ts";
import { accessMetrics } from "../../../src/node/server/features/tokens/metrics.ts";
import { Metrics } from "../../../src/node/server/features/metrics/metrics.ts";
import type { AccessGate } from "../../../src/node/server/plumbing/access/gate.ts";
import type { HttpStatistics } from "../../../src/node/server/plumbing/telemetry/http-statistics.ts";
import { emptyStatistics } from "../engine/scripted-control-group.ts";
import { systemClock } from "../../../src/node/io/clocks.ts";
import { JobShards } from "../../../src/node/server/features/jobs/job-shards.ts";
import { jsonJobOperations } from "../../../src/node/server/features/jobs/json/operations.ts";
import { SearchPacer } from "../../../src/node/server/plumbing/search/pacer.ts";
import { jobOperations } from "../../../src/node/server/features/jobs/operations.ts";
import { spaceOperations } from "../../../src/node/server/features/jobs/space-operations.ts";
import { eventOperations, topicOperations } from "../../../src/node/server/features/topics/operations.ts";
import { readOperations, viewOperations } from "../../../src/node/server/features/stores/reads.ts";
import { StoreShards } from "../../../src/node/server/features/stores/store-shards.ts";
import { writeOperations } from "../../../src/node/server/features/stores/writes.ts";
import { WaitingReader } from "../../../src/node/server/plumbing/shards/waiting-reader.ts";
import { TopicReader } from "../../../src/node/server/features/topics/reader.ts";
import { TopicShards } from "../../../src/node/server/features/topics/topic-shards.ts";
import { LocalShard } from "../queues/local-shard.ts";

interface Backends {
  readonly group: ControlGroup;
  readonly queues?: QueueBackend | undefined;
  readonly cache?: CacheApi | undefined;
  readonly ledger?: LedgerService | undefined;
  readonly tokens?: TokenStore | undefined;
}

const tracksNothing: Parameters<typeof trackingOperations>[2] = {
  track: () => undefined,
  poll: (_, done) => done({ clientId: 0, recalled: [], recalls: 0, leaseMs: 0, barredMs: 1_000 }),
};

/** Builds the metrics of every subsystem over the backends of a test. The number of lock observers is fixed at 9. */
export function metricsOver({ group, cache, ledger }: Backends, http: HttpStatistics, gate?: AccessGate): Metrics {
  const unlabelledRequests = () => gate?.unlabelledRequests ?? 0;
  const subsystems = [
    lockMetrics(group, () => 9),
    queueMetrics(() => ({ queues: 0, messages: 0, bytes: 0, inFlight: 0, receivers: 0 }), undefined),
    cache &&
      cacheMetrics(cache, { counts: { hits: 0, tracked: 0, recalls: 0, slowClients: 0 }, clients: 0, copies: 0 }),
    ledger && ledgerMetrics(ledger),
    gate && accessMetrics(gate),
  ];
  return new Metrics(
    { status: () => group.status(), statistics: () => emptyStatistics, http, unlabelledRequests },
    subsystems.filter((metrics) => metrics !== undefined),
  );
}

/** Runs the handlers of every subsystem over backends that a test supplies in place of an engine. */
export function runOver({ group, queues, cache, ledger, tokens }: Backends, ...more: Handlers[]) {
  const { nodeId } = group;
  const shard = new LocalShard(1);
  let jobs: JobShards | undefined;
  const shards = () => (jobs ??= new JobShards([shard], systemClock));
  const all: Handlers = {
    handlers(register, run) {
      lockOperations(register, group);
      clusterOperations(register, group);
      memberOperations(register, group, false);
      queueOperations(register, queueStore({ nodeId, queues }));
      messageSearchOperations(register, queueStore({ nodeId, queues }), new SearchPacer(systemClock, () => 0));
      jobOperations(register, { shards, admit() {}, wallMs: Date.now });
      const pacer = new SearchPacer(systemClock, () => 0);
      jsonJobOperations(register, { shards, admit() {}, clock: systemClock, log: console, pacer });
      spaceOperations(register, [shard], () => {});
      const topics = new TopicShards([shard], Date.now);
      const reader = new TopicReader(topics, systemClock);
      const counters = { published: 0, read: 0, gaps: 0 };
      for (const operations of [eventOperations, topicOperations]) {
        operations(register, { shards: () => topics, reader, counters, admit() {}, wallMs: Date.now });
      }
      const stores = {
        shards: new StoreShards([shard]),
        reader: new WaitingReader(systemClock),
        counters: { transactions: { committed: 0, duplicate: 0, failed: 0, limit: 0 }, keysRead: 0, gaps: 0 },
      };
      writeOperations(register, { ...stores, hasTargets: true, refusalOfNewData: () => undefined, wallMs: Date.now });
      readOperations(register, stores);
      viewOperations(register, stores.shards);
      if (cache !== undefined) cacheOperations(register, cache, nodeId);
      if (cache !== undefined)
        trackingOperations(register, cache, tracksNothing, { hits: 0 }, new SlowClients(systemClock));
      ledgerOperations(register, { group, ledger });
      tokenOperations(register, tokens);
      monitorOperations(register, run, nodeId, undefined);
      openTimeSeries({ configuration: { nodeId } }).handlers?.(register, run);
    },
    apiError: (error) => queueApiError(apiErrorOf(error, group)),
  };
  return createRun([all, ...more]);
}
