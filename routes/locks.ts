import type { Hono } from "hono";
import { acquireLock, acquireLocks, checkFence, inspectLock, listLocks, releaseLock } from "../src/api/locks.ts";
import { acquirePermits, inspectSemaphore, releasePermits } from "../src/api/semaphores.ts";
import { closeSession, listSessions, openSession, renewSession } from "../src/api/sessions.ts";
import { type EndpointTools, type HttpEnv, serve } from "./http/endpoint.ts";

/** Routes for locks, semaphores, sessions and fences. Their handlers are in `src/server/locks/operations.ts`. */
export function lockRoutes(api: Hono<HttpEnv>, tools: EndpointTools): void {
  serve(api, tools, "POST", "/lock/:name", acquireLock, {
    segment: "lock_name",
    waitMs: (input) => input.timeout,
    reserved: "renewals",
  });
  serve(api, tools, "GET", "/lock/:name", inspectLock, { segment: "lock_name", waitMs: (input) => input.wait ?? 0 });
  serve(api, tools, "DELETE", "/lock/:name", releaseLock, { segment: "lock_name", reserved: true });
  serve(api, tools, "GET", "/locks", listLocks);
  serve(api, tools, "POST", "/locks", acquireLocks, { waitMs: (input) => input.timeout, reserved: "renewals" });

  const pattern = "/semaphore/:name";
  serve(api, tools, "POST", pattern, acquirePermits, {
    segment: "semaphore",
    waitMs: (input) => input.timeout,
    reserved: "renewals",
  });
  serve(api, tools, "GET", pattern, inspectSemaphore, { segment: "semaphore" });
  serve(api, tools, "DELETE", pattern, releasePermits, { segment: "semaphore", reserved: true });

  serve(api, tools, "POST", "/session", openSession);
  serve(api, tools, "PUT", "/session/:id", renewSession, { segment: "session", reserved: true });
  serve(api, tools, "DELETE", "/session/:id", closeSession, { segment: "session", reserved: true });
  serve(api, tools, "GET", "/sessions", listSessions);

  serve(api, tools, "POST", "/fence/:resource", checkFence, { segment: "resource" });
}
