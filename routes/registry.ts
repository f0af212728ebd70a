import { cacheRoutes } from "./cache.ts";
import { clusterRoutes, nodeRoutes } from "./cluster.ts";
import { monitorRoutes } from "./dashboard.ts";
import type { Route } from "./http/route.ts";
import { jobRoutes } from "./jobs.ts";
import { lockRoutes } from "./locks.ts";
import { ledgerRoutes } from "./pbft.ts";
import { queueRoutes } from "./queues.ts";
import { rateLimitRoutes } from "./rate-limits.ts";
import { storeRoutes } from "./stores.ts";
import { tokenRoutes } from "./tokens.ts";
import { topicRoutes } from "./topics.ts";

const all = [
  ...nodeRoutes,
  ...lockRoutes,
  ...queueRoutes,
  ...jobRoutes,
  ...topicRoutes,
  ...storeRoutes,
  ...cacheRoutes,
  ...rateLimitRoutes,
  ...ledgerRoutes,
  ...clusterRoutes,
  ...tokenRoutes,
  ...monitorRoutes,
];

/**
 * Every operation that has a handler, with its route. The connection, the OpenAPI document and the client's generator
 * read this list. Further routes of the same operation are aliases for legacy clients and health checks.
 */
export const registry: readonly Route[] = all.filter(
  (route) => route === all.find(({ operation }) => operation === route.operation),
);
