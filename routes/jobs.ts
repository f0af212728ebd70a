import { askJobs, changeJobBound, executeJobs, listJobFailures, listJobQueues, readJobBound } from "../src/api/jobs.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const jobRoutes: readonly Route[] = [
  route("GET", "/jobs", listJobQueues),
  route("GET", "/jobs/:queue/failures", listJobFailures, ["queue"]),
  // Below `/jobs`, these would clash with `:queue`, and force Hono onto a slower router.
  route("GET", "/job-bound", readJobBound),
  route("PUT", "/job-bound", changeJobBound),
  route("POST", "/jobs/execute", executeJobs),
  route("POST", "/jobs/ask", askJobs),
];

export function jobRouter(front: Front): Router {
  return routerOf(front, jobRoutes);
}
