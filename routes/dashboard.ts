import { readDashboard } from "../src/api/documents.ts";
import {
  cacheLine,
  lockOverview,
  nodeFigures,
  nodeHistory,
  nodeObstacles,
  nodeTimeline,
  ownRights,
  queueHistory,
  queueOverview,
} from "../src/api/monitor.ts";
import type { ApplicationDependencies } from "../src/node/server/assembly/application.ts";
import type { Front } from "./http/exchange.ts";
import { documentRoute, type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

/** Matches the addresses that are safe to put in a Content-Security-Policy. Other text could inject a directive. */
const POLICY_HOST = /^[a-z0-9.-]+(:\d+)?$/i;

export const monitorRoutes: readonly Route[] = [
  route("GET", "/monitor/figures", nodeFigures),
  route("GET", "/monitor/history", nodeHistory),
  route("GET", "/monitor/timeline", nodeTimeline),
  route("GET", "/monitor/obstacles", nodeObstacles),
  route("GET", "/monitor/rights", ownRights),
  route("GET", "/monitor/locks", lockOverview),
  route("GET", "/monitor/queues", queueOverview),
  route("GET", "/monitor/queues/history", queueHistory),
  route("GET", "/monitor/cache/:key", cacheLine, ["key"]),
];

export function monitorRouter(front: Front): Router {
  return routerOf(front, monitorRoutes);
}

export function dashboardRouter(front: Front, dashboard: NonNullable<ApplicationDependencies["dashboard"]>): Router {
  const page = documentRoute("/ui", readDashboard, async (_, { request }) => {
    const { html, gzipped, policy } = await dashboard.page();
    const members = dashboard.addresses().filter((address) => POLICY_HOST.test(address));
    const sockets = members.flatMap((address) => [`ws://${address}/connect`, `wss://${address}/connect`]);
    const isGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/.test(request.headers.get("accept-encoding") ?? "");
    const headers = {
      "Content-Type": "text/html; charset=utf-8",
      "Content-Security-Policy": `${policy}; connect-src 'self' ${sockets.join(" ")}`,
      "Cache-Control": "no-store",
      "Referrer-Policy": "same-origin",
      "X-Content-Type-Options": "nosniff",
      ...(isGzip && { "Content-Encoding": "gzip" }),
    };
    return new Response(isGzip ? gzipped : html, { headers });
  });
  return routerOf(front, [{ ...page, alias: "/ui/" }]);
}
