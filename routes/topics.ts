import {
  configureTopic,
  listTopics,
  publishEvent,
  publishEventBatch,
  readTopic,
  subscribeToTopic,
  topicStatistics,
  unsubscribeFromTopic,
} from "../src/api/topics.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const topicRoutes: readonly Route[] = [
  route("POST", "/topic/:name", publishEvent, ["topic"]),
  route("POST", "/topic/:name/batch", publishEventBatch, ["topic"]),
  route("GET", "/topic/:name", readTopic, ["topic"]),
  route("PUT", "/topic/:name/queues/:queue", subscribeToTopic, ["topic", "queue"]),
  route("DELETE", "/topic/:name/queues/:queue", unsubscribeFromTopic, ["topic", "queue"]),
  route("PUT", "/topic/:name/settings", configureTopic, ["topic"]),
  route("GET", "/topic/:name/stats", topicStatistics, ["topic"]),
  route("GET", "/topics", listTopics),
];

export function topicRouter(front: Front): Router {
  return routerOf(front, topicRoutes);
}
