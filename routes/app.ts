import { Hono } from "hono";
import { ApiError } from "../src/api/errors.ts";
import { sqsError } from "../src/api/sqs/errors.ts";
import { isSqsRequest, sqsErrorResponse } from "../src/api/sqs/replies.ts";
import type { ApplicationDependencies } from "../src/node/server/assembly/application.ts";
import { Dispatcher } from "../src/node/server/plumbing/dispatch/dispatcher.ts";
import { parseTraceparent } from "../src/node/server/plumbing/telemetry/tracing/trace.ts";
import { cacheRouter, cacheRoutes, readRoute, writeRoute } from "./cache.ts";
import { clusterRouter } from "./cluster.ts";
import { connectionRouter, Connections } from "./connection/connections.ts";
import { dashboardRouter, monitorRouter } from "./dashboard.ts";
import { docsRouter } from "./docs.ts";
import { CacheFastPath } from "./http/cache/fast-path.ts";
import { type Front, HttpEndpoint } from "./http/exchange.ts";
import { createGuard, isFromMember, isNavigation } from "./http/guard.ts";
import { routedPath, shownPattern } from "./http/input.ts";
import { closeIfSurplus, errorResponse, withContentLength } from "./http/replies.ts";
import type { Controls } from "./http/route.ts";
import type { HttpEnv, Router } from "./http/router.ts";
import { jobRouter } from "./jobs.ts";
import { lockRouter } from "./locks.ts";
import { ledgerRouter } from "./pbft.ts";
import { queueRouter } from "./queues.ts";
import { rateLimitRouter } from "./rate-limits.ts";
import { registry } from "./registry.ts";
import { sqsPath, sqsRouter } from "./sqs.ts";
import { storeRouter } from "./stores.ts";
import { tokenRouter } from "./tokens.ts";
import { topicRouter } from "./topics.ts";

/**
 * Builds the HTTP application; `app.fetch(request, server)` serves one request.
 *
 * Each route maps a method and path to an operation of `src/api/`, and hands its requests to the dispatcher. The
 * application uses only Web-standard interfaces, so the edge gateway runs it too.
 *
 * The files beside this one hold each feature's table of routes. The three transports are in subfolders: `http/`,
 * `connection/` for the WebSocket, and `sqs/`. Each implements the dispatcher's `Exchange`.
 */
export function createApp(deps: ApplicationDependencies): Router {
  const dispatcher = new Dispatcher(deps);
  const front: Front = { dispatcher, guard: createGuard(deps.allowedHosts), withoutHead: new Set() };
  const { sqs } = deps;
  const app = new Hono<HttpEnv>({ getPath });
  const routers = routersOf(front, deps);
  for (const base of ["/", "/v1"]) for (const router of routers) app.route(base, router);
  if (sqs !== undefined) app.route("/", sqsRouter(front, sqs));

  const unmatched = dispatcher.statistics.route("*", "(none)");
  app.notFound((c) => {
    const refused = otherMethods(app, front, c.req.path);
    (refused?.route ?? unmatched).observe(refused === undefined ? 404 : 405, 0);
    front.guard(c.req.raw);
    if (isSqsRequest(c.req.raw)) {
      throw sqsError("UnsupportedOperation", "Send SQS requests with POST, to a node and not to an edge gateway.");
    }
    if (refused !== undefined) throw new ApiError("method_not_allowed", { details: { allow: refused.allow } });
    throw new ApiError("not_found", {
      message: "Unknown path. A name must be a single path segment, with / written as %2F.",
    });
  });
  // The dispatcher handles the errors of every request that has a route, so only requests without one get here.
  app.onError((thrown, c) => {
    const traceId = parseTraceparent(c.req.header("traceparent"))?.traceId;
    const error = dispatcher.report(thrown, { label: `${c.req.method} (none)` }, traceId);
    const refusal = isSqsRequest(c.req.raw) ? sqsErrorResponse(error) : errorResponse(error, traceId);
    const response = closeIfSurplus(dispatcher, c.req.raw, c.env, refusal);
    return c.req.method === "HEAD" ? withContentLength(response) : response;
  });

  if (deps.cache !== undefined) {
    const { fetch } = app;
    const fastPath = new CacheFastPath(
      deps.cache,
      new HttpEndpoint(front, readRoute),
      new HttpEndpoint(front, writeRoute),
    );
    app.fetch = (request, ...rest) => fastPath.answer(request, rest[0] as Controls) ?? fetch(request, ...rest);
  }
  return app;
}

function routersOf(front: Front, deps: ApplicationDependencies): Router[] {
  const { cache, status, dashboard, allowedHosts } = deps;
  const offered = registry.filter((route) => cache !== undefined || !cacheRoutes.includes(route));
  const forMembers = createGuard(allowedHosts, (request) => isFromMember(request, dashboard?.addresses() ?? []));
  return [
    lockRouter(front),
    queueRouter(front),
    jobRouter(front),
    topicRouter(front),
    storeRouter(front),
    cache && cacheRouter(front, cache),
    rateLimitRouter(front),
    ledgerRouter(front),
    clusterRouter(front, deps),
    tokenRouter(front),
    monitorRouter(front),
    status &&
      connectionRouter({ ...front, guard: forMembers }, new Connections(front.dispatcher, offered, status, { cache })),
    dashboard && dashboardRouter({ ...front, guard: createGuard(allowedHosts, isNavigation) }, dashboard),
    docsRouter(front, offered, deps.assets),
  ].filter((router) => router !== undefined);
}

/** Treats `/v1/` as `/v1`, where Hono mounts the root route. A request of SQS never reaches a native route. */
function getPath(request: Request): string {
  const path = routedPath(request);
  return sqsPath(request, path) ?? (path === "/v1/" ? "/v1" : path);
}

const METHODS = ["DELETE", "GET", "POST", "PUT"];

/** The methods that a path allows, or undefined if the path is unknown. Hono serves HEAD through GET. */
function otherMethods(app: Router, { dispatcher, withoutHead }: Front, path: string) {
  const allowed: string[] = [];
  let pattern: string | undefined;
  for (const method of METHODS) {
    const found = app.router.match(method, path)[0][0]?.[0][1].path.replace(/^\/v1(?=\/|$)/, "");
    if (found === undefined) continue;
    pattern = found === "" ? "/" : found;
    allowed.push(method);
    if (method === "GET" && !withoutHead.has(pattern)) allowed.push("HEAD");
  }
  return pattern === undefined
    ? undefined
    : { allow: allowed.join(", "), route: dispatcher.statistics.route("*", shownPattern(pattern)) };
}
