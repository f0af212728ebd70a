import type { Hono } from "hono";
import { createToken, listTokens, revokeToken } from "../src/api/tokens.ts";
import { type EndpointTools, type HttpEnv, serve } from "./http/endpoint.ts";

export function tokenRoutes(api: Hono<HttpEnv>, tools: EndpointTools): void {
  serve(api, tools, "POST", "/tokens", createToken);
  // An admin must be able to find and revoke the token that overloads the node.
  serve(api, tools, "GET", "/tokens", listTokens, { reserved: true });
  serve(api, tools, "DELETE", "/tokens/:id", revokeToken, { segment: "id", reserved: true });
}
