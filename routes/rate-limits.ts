import { resetRate, takeRate } from "../src/api/rate-limits.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const rateLimitRoutes: readonly Route[] = [
  route("POST", "/rate-limit/:name/take", takeRate, ["name"]),
  route("POST", "/rate-limit/:name/reset", resetRate, ["name"]),
];

export function rateLimitRouter(front: Front): Router {
  return routerOf(front, rateLimitRoutes);
}
