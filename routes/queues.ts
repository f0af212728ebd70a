import {
  changeDefaults,
  changeSettings,
  deleteQueue,
  pauseQueue,
  purgeQueue,
  readDefaults,
  readSettings,
  redriveQueue,
  resumeQueue,
} from "../src/api/queues/control.ts";
import { publishBatch, publishMessage, receiveBatch, receiveMessage, subscribe } from "../src/api/queues/messages.ts";
import { readPush, setPush, stopPush } from "../src/api/queues/push.ts";
import {
  deadLetterMessage,
  dropMessage,
  promoteMessage,
  redriveMessage,
  showMessage,
} from "../src/api/queues/single-messages.ts";
import { listSchedules, removeSchedule, setSchedule } from "../src/api/queues/schedules.ts";
import { dropMatches, groupErrors, redriveMatches, searchMessages } from "../src/api/queues/search.ts";
import { ackMessages, extendMessages, nackMessages } from "../src/api/queues/settlements.ts";
import {
  browseMessages,
  deadMessages,
  largestQueues,
  listQueues,
  listWorkers,
  queueStatistics,
} from "../src/api/queues/views.ts";
import { queueTimeSeries } from "../src/api/time-series.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

const withToken = { tail: "ack_token", insteadOfTail: "ack_tokens" };

export const queueRoutes: readonly Route[] = [
  // The real path is `/queue/ack`, optionally followed by an ack token. `routedPath` explains the space.
  route("POST", "/queue ack", ackMessages, [], { ...withToken, ignoresBodyWithTail: true }),
  route("POST", "/queue nack", nackMessages, [], withToken),
  route("POST", "/queue extend", extendMessages, [], withToken),

  route("POST", "/queue/:name", publishMessage, ["queue"]),
  route("GET", "/queue/:name", receiveMessage, ["queue"]),
  route("POST", "/queue/:name/batch", publishBatch, ["queue"]),
  route("POST", "/queue/:name/receive", receiveBatch, ["queue"]),
  route("POST", "/queue/:name/subscribe", subscribe, ["queue"]),

  route("GET", "/queue/:name/stats", queueStatistics, ["queue"]),
  route("GET", "/queue/:name/history", queueTimeSeries, ["queue"]),
  route("GET", "/queue/:name/workers", listWorkers, ["queue"]),
  route("GET", "/queue/:name/dead", deadMessages, ["queue"]),
  route("GET", "/queue/:name/browse", browseMessages, ["queue"]),
  route("GET", "/queues", listQueues),

  route("GET", "/queues/largest", largestQueues),
  route("GET", "/queues/defaults", readDefaults),
  route("PUT", "/queues/defaults", changeDefaults),
  route("GET", "/queue/:name/settings", readSettings, ["queue"]),
  route("PUT", "/queue/:name/settings", changeSettings, ["queue"]),
  route("POST", "/queue/:name/purge", purgeQueue, ["queue"]),
  route("POST", "/queue/:name/delete", deleteQueue, ["queue"]),
  route("POST", "/queue/:name/redrive", redriveQueue, ["queue"]),
  route("POST", "/queue/:name/pause", pauseQueue, ["queue"]),
  route("POST", "/queue/:name/resume", resumeQueue, ["queue"]),

  route("POST", "/queue/:name/search", searchMessages, ["queue"]),
  route("POST", "/queue/:name/errors", groupErrors, ["queue"]),
  route("POST", "/queue/:name/redrive-matches", redriveMatches, ["queue"]),
  route("POST", "/queue/:name/drop-matches", dropMatches, ["queue"]),

  route("GET", "/queue/:name/push", readPush, ["queue"]),
  route("PUT", "/queue/:name/push", setPush, ["queue"]),
  route("DELETE", "/queue/:name/push", stopPush, ["queue"]),

  route("GET", "/queue/:name/schedules", listSchedules, ["queue"]),
  route("PUT", "/queue/:name/schedules/:id", setSchedule, ["queue", "schedule"]),
  route("DELETE", "/queue/:name/schedules/:id", removeSchedule, ["queue", "schedule"]),

  route("GET", "/queue/:name/messages/:id", showMessage, ["queue", "id"]),
  route("DELETE", "/queue/:name/messages/:id", dropMessage, ["queue", "id"]),
  route("POST", "/queue/:name/messages/:id/redrive", redriveMessage, ["queue", "id"]),
  route("POST", "/queue/:name/messages/:id/promote", promoteMessage, ["queue", "id"]),
  route("POST", "/queue/:name/messages/:id/dead-letter", deadLetterMessage, ["queue", "id"]),
];

export function queueRouter(front: Front): Router {
  return routerOf(front, queueRoutes);
}
