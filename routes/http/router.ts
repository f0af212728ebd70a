import { zValidator } from "@hono/zod-validator";
import { type Context, Hono } from "hono";
import { z } from "zod";
import { type Front, HttpEndpoint, HttpExchange } from "./exchange.ts";
import { withContentLength } from "./replies.ts";
import type { Controls, Route } from "./route.ts";

export interface HttpEnv {
  Bindings: NonNullable<Controls>;
}

export type Router = Hono<HttpEnv>;

/** Builds the Hono router for a table of routes. Each of its handlers hands the request to the dispatcher. */
export function routerOf(front: Front, routes: readonly Route[]): Router {
  const router = new Hono<HttpEnv>();
  for (const route of routes) {
    const endpoint = new HttpEndpoint(front, route);
    if (endpoint.refusesHead) front.withoutHead.add(route.pattern);
    for (const path of pathsOf(route)) {
      if (route.method === "GET" && route.segments.length === 0) addQueryRoute(router, path, endpoint);
      // Hono's validators check one part of a request, but this input is merged from the path, the query and the body.
      else router.on(route.method, path, (c) => serve(c, endpoint));
    }
  }
  return router;
}

/** Adds a route whose whole input is the query. */
function addQueryRoute(router: Router, path: string, endpoint: HttpEndpoint): void {
  // The schema is built by the first request, and not when the node starts.
  const schema = z.lazy(() => endpoint.operation.input);
  router.get(
    path,
    // An invalid query still goes to the dispatcher, because a foreign origin or a missing token must be reported in
    // preference to the invalid input.
    zValidator("query", schema, (result, c) => (result.success ? undefined : serve(c, endpoint))),
    (c) => serve(c, endpoint, c.req.valid("query")),
  );
}

function serve(c: Context, endpoint: HttpEndpoint, validQuery?: unknown): Promise<Response> {
  const request = c.req.raw;
  const exchange = new HttpExchange(endpoint, request, c.req.path, c.env as Controls, validQuery);
  const response = endpoint.front.dispatcher.dispatch(exchange);
  return request.method === "HEAD" ? response.then(withContentLength) : response;
}

/** A path that ends in a name also matches without it, so that an empty name is invalid rather than an unknown path. */
function pathsOf({ pattern, segments, alias }: Route): string[] {
  if (alias !== undefined) return [pattern, alias];
  const endsInName = segments.length > 0 && /\/:\w+$/.test(pattern);
  return endsInName ? [pattern, pattern.slice(0, pattern.lastIndexOf("/") + 1)] : [pattern];
}
