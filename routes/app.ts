import { type Context, Hono } from "hono";
import { ApiError } from "../src/api/errors.ts";
import type { ApplicationOptions } from "../src/server/application.ts";
import { HttpStatistics } from "../src/server/telemetry/http-statistics.ts";
import { parseTraceparent } from "../src/server/telemetry/tracing/trace.ts";
import { cacheRoutes } from "./cache.ts";
import { CacheFastPath } from "./http/cache/fast-path.ts";
import { backupRoutes, clusterRoutes, metricsRoutes, nodeRoutes } from "./cluster.ts";
import { connectionRoutes, Connections } from "./connection/connections.ts";
import { dashboardRoutes, monitorRoutes } from "./dashboard.ts";
import { docsRoutes } from "./docs.ts";
import { closeIfSurplus, type EndpointTools, errorResponse, type HttpEnv, withContentLength } from "./http/endpoint.ts";
import { createGuard, isFromMember, isNavigation } from "./http/guard.ts";
import { routedPath, shownPattern } from "./http/input.ts";
import { lockRoutes } from "./locks.ts";
import { pbftRoutes } from "./pbft.ts";
import { queueRoutes } from "./queues.ts";
import { tokenRoutes } from "./tokens.ts";

/**
 * Builds the HTTP application; `app.fetch(request, server)` serves one request.
 *
 * Each route maps a method and path to an operation of `src/api/`. `endpoint.ts` validates the input and calls
 * `options.run`, which on a node dispatches to a handler in `src/server/operations/`. The application uses only
 * Web-standard interfaces, so the edge gateway runs it too.
 */
export function createApp(options: ApplicationOptions): Hono<HttpEnv> {
  const { access, status, metrics, backups, assets, statistics = new HttpStatistics() } = options;
  const run = access?.guard(options.run) ?? options.run;
  const guard = createGuard(options.allowedHosts);
  const { tracer, onTracedError } = options;
  const tools: EndpointTools = {
    run,
    tracer,
    onTracedError,
    guard,
    access,
    statistics,
    withoutHead: new Set(),
    served: [],
  };
  const api = new Hono<HttpEnv>({ getPath: routedPath });
  operationRoutes(api, tools, options.cache);
  if (backups !== undefined) backupRoutes(api, tools, backups);
  if (metrics !== undefined) metricsRoutes(api, tools, metrics);
  const { dashboard, allowedHosts } = options;
  const forMembers = createGuard(allowedHosts, (request) => isFromMember(request, dashboard?.addresses() ?? []));
  if (status !== undefined)
    connectionRoutes(api, { ...tools, guard: forMembers }, new Connections(tools, status, options.onInternalError));
  if (dashboard !== undefined)
    dashboardRoutes(api, { ...tools, guard: createGuard(allowedHosts, isNavigation) }, dashboard);
  docsRoutes(api, tools, assets);

  const app = new Hono<HttpEnv>({ getPath: versionedPath });
  app.route("/", api);
  app.route("/v1", api);
  const unmatched = statistics.route("*", "(none)");
  app.notFound((c) => {
    const refused = otherMethods(app, tools, c.req.path);
    (refused?.route ?? unmatched).observe(refused === undefined ? 404 : 405, 0);
    guard(c.req.raw);
    if (refused !== undefined) throw new ApiError("method_not_allowed", { details: { allow: refused.allow } });
    throw new ApiError("not_found", {
      message: "Unknown path. A name must be a single path segment, with / written as %2F.",
    });
  });
  const refuse = (error: unknown, endpoint: () => string, traceId?: string): Response => {
    if (!(error instanceof ApiError)) options.onInternalError?.(error, endpoint(), traceId);
    else if (traceId !== undefined) onTracedError?.(error.code, endpoint(), traceId);
    if (error instanceof ApiError) statistics.countRefusal(error);
    return errorResponse(error instanceof ApiError ? error : new ApiError("internal"), traceId);
  };
  app.onError((error, c) => {
    const refused = refuse(error, () => `${c.req.method} ${c.req.routePath}`, traceIdOf(c));
    closeIfSurplus(tools, c, refused);
    return c.req.method === "HEAD" ? withContentLength(refused) : refused;
  });
  if (options.cache !== undefined) {
    const { fetch } = app;
    const fastPath = new CacheFastPath(tools, options.cache, { fetch, refuse });
    app.fetch = (request, ...rest) =>
      fastPath.answer(request, rest[0] as HttpEnv["Bindings"] | undefined) ?? fetch(request, ...rest);
  }
  return app;
}

export function operationRoutes(api: Hono<HttpEnv>, tools: EndpointTools, cache: ApplicationOptions["cache"]): void {
  nodeRoutes(api, tools);
  lockRoutes(api, tools);
  queueRoutes(api, tools);
  if (cache !== undefined) cacheRoutes(api, tools, cache);
  pbftRoutes(api, tools);
  clusterRoutes(api, tools);
  tokenRoutes(api, tools);
  monitorRoutes(api, tools);
}

function traceIdOf(c: Context<HttpEnv>): string | undefined {
  return c.get("traceId") ?? parseTraceparent(c.req.header("traceparent"))?.traceId;
}

/** Treats `/v1/` as `/v1`, where Hono mounts the root route. */
function versionedPath(request: Request): string {
  const path = routedPath(request);
  return path === "/v1/" ? "/v1" : path;
}

const METHODS = ["DELETE", "GET", "POST", "PUT"];

/** The methods that a path allows, or undefined if the path is unknown. Hono serves HEAD through GET. */
function otherMethods(app: Hono<HttpEnv>, { statistics, withoutHead }: EndpointTools, path: string) {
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
    : { allow: allowed.join(", "), route: statistics.route("*", shownPattern(pattern)) };
}
