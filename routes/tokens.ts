import { createToken, listTokens, revokeToken } from "../src/api/tokens.ts";
import { type Route, route } from "./http/route.ts";

export const tokenRoutes: readonly Route[] = [
  route("POST", "/tokens", createToken),
  route("GET", "/tokens", listTokens),
  route("DELETE", "/tokens/:id", revokeToken, ["id"]),
];
