import { type CacheOperations, cacheRoutes } from "./api/cache.ts";
import { type ClusterOperations, clusterRoutes } from "./api/cluster.ts";
import { type LedgerOperations, ledgerRoutes } from "./api/ledger.ts";
import { type LockOperations, lockRoutes } from "./api/locks.ts";
import { type QueueOperations, queueRoutes } from "./api/queues.ts";
import { type StoreOperations, storeRoutes } from "./api/stores.ts";
import { type TopicOperations, topicRoutes } from "./api/topics.ts";
import type { Route } from "./transport.ts";

/** Types the reply as always having a certificate, as existing programs expect. Only `certificate: false` omits it. */
type CertifiedSubmit = { "ledger.submit": { output: Pick<LedgerOperations["ledger.entry"]["output"], "certificate"> } };

type Operations = LockOperations &
  QueueOperations &
  TopicOperations &
  StoreOperations &
  CacheOperations &
  LedgerOperations &
  CertifiedSubmit &
  ClusterOperations;

export type OperationName = keyof Operations;
/** The fields of a request as the HTTP API names them. Durations are seconds. */
export type Input<Name extends OperationName> = Operations[Name]["input"];
export type Output<Name extends OperationName> = Operations[Name]["output"];

export const routes: Readonly<Record<OperationName, Route>> = {
  ...lockRoutes,
  ...queueRoutes,
  ...topicRoutes,
  ...storeRoutes,
  ...cacheRoutes,
  ...ledgerRoutes,
  ...clusterRoutes,
};
