import { createToken, listTokens, revokeToken } from "../src/api/tokens.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const tokenRoutes: readonly Route[] = [
  route("POST", "/tokens", createToken),
  route("GET", "/tokens", listTokens),
  route("DELETE", "/tokens/:id", revokeToken, ["id"]),
];

export function tokenRouter(front: Front): Router {
  return routerOf(front, tokenRoutes);
}
