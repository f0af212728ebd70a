import type { Hono } from "hono";
import { z } from "zod";
import { cacheLine, lockOverview, nodeFigures, nodeTimeline, ownRights, queueOverview } from "../src/api/monitor.ts";
import type { ApplicationOptions } from "../src/server/application.ts";
import { endpoint, type EndpointTools, type HttpEnv, serve } from "./http/endpoint.ts";

/** The addresses that a Content-Security-Policy can name. Other text could add a directive. */
const POLICY_HOST = /^[a-z0-9.-]+(:\d+)?$/i;

export function monitorRoutes(api: Hono<HttpEnv>, tools: EndpointTools): void {
  serve(api, tools, "GET", "/monitor/figures", nodeFigures);
  serve(api, tools, "GET", "/monitor/timeline", nodeTimeline);
  serve(api, tools, "GET", "/monitor/rights", ownRights);
  serve(api, tools, "GET", "/monitor/locks", lockOverview);
  serve(api, tools, "GET", "/monitor/queues", queueOverview);
  serve(api, tools, "GET", "/monitor/cache/:key", cacheLine, { segment: "key" });
}

/** Serves the page, which needs no token. It ignores the query that some sites add to links. */
export function dashboardRoutes(
  api: Hono<HttpEnv>,
  tools: EndpointTools,
  dashboard: NonNullable<ApplicationOptions["dashboard"]>,
): void {
  const handler = endpoint(tools, z.object({}), "GET", "/ui", {}, async (c) => {
    const { html, gzipped, policy } = await dashboard.page();
    const members = dashboard.addresses().filter((address) => POLICY_HOST.test(address));
    const sockets = members.flatMap((address) => [`ws://${address}/connect`, `wss://${address}/connect`]);
    const isGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/.test(c.req.header("accept-encoding") ?? "");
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
  api.get("/ui", handler);
  api.get("/ui/", handler);
}
