import { acquireLock, acquireLocks, checkFence, inspectLock, listLocks, releaseLock } from "../src/api/locks.ts";
import { acquirePermits, inspectSemaphore, listSemaphores, releasePermits } from "../src/api/semaphores.ts";
import { closeSession, listSessions, openSession, renewSession } from "../src/api/sessions.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const lockRoutes: readonly Route[] = [
  route("POST", "/lock/:name", acquireLock, ["lock_name"]),
  route("GET", "/lock/:name", inspectLock, ["lock_name"]),
  route("DELETE", "/lock/:name", releaseLock, ["lock_name"]),
  route("GET", "/locks", listLocks),
  route("POST", "/locks", acquireLocks),

  route("POST", "/semaphore/:name", acquirePermits, ["semaphore"]),
  route("GET", "/semaphore/:name", inspectSemaphore, ["semaphore"]),
  route("DELETE", "/semaphore/:name", releasePermits, ["semaphore"]),
  route("GET", "/semaphores", listSemaphores),

  route("POST", "/session", openSession),
  route("PUT", "/session/:id", renewSession, ["session"]),
  route("DELETE", "/session/:id", closeSession, ["session"]),
  route("GET", "/sessions", listSessions),

  route("POST", "/fence/:resource", checkFence, ["resource"]),
];

export function lockRouter(front: Front): Router {
  return routerOf(front, lockRoutes);
}
