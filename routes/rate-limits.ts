import { resetRate, takeRate } from "../src/api/rate-limits.ts";
import { type Route, route } from "./http/route.ts";

export const rateLimitRoutes: readonly Route[] = [
  route("POST", "/rate-limit/:name/take", takeRate, ["name"]),
  route("POST", "/rate-limit/:name/reset", resetRate, ["name"]),
];
