import { buildRouteMap } from "@stricli/core";
import { configureCommand, subscribeCommand, unsubscribeCommand } from "./topic/control.ts";
import { statsCommand, topicLsCommand } from "./topic/inspect.ts";
import { listenCommand } from "./topic/listen.ts";
import { publishCommand } from "./topic/publish.ts";

export const topicRoutes = buildRouteMap({
  routes: {
    publish: publishCommand,
    listen: listenCommand,
    subscribe: subscribeCommand,
    unsubscribe: unsubscribeCommand,
    configure: configureCommand,
    stats: statsCommand,
    ls: topicLsCommand,
  },
  aliases: { list: "ls" },
  docs: { brief: "Publish events to every listener and subscribed queue" },
});
