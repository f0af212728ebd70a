import { Hono } from "hono";
import { createApp } from "../../routes/app.ts";
import { bearerToken, challenge } from "../../routes/http/guard.ts";
import { errorResponse } from "../../routes/http/replies.ts";
import { ApiError } from "../../src/api/errors.ts";
import { parseUrl } from "../../src/library/client/addresses.ts";
import { clusterRun, forwardCacheRequest } from "./cluster-run.ts";
import type { Upstream } from "./forward.ts";

export interface GatewayOptions extends Upstream {
  /** The bearer token that clients must send. It is not forwarded. */
  readonly token: string;
  /** The host names of this gateway. */
  readonly hosts: readonly string[];
}

const CACHE = /^(?:\/v1)?\/cache(?:-fill)?(?:\/|$)/;

/**
 * Creates a stateless gateway that serves the HTTP API: it validates each request and forwards it to a cluster. It
 * needs only `fetch` and Web Crypto, so it runs on serverless platforms.
 */
export function createGateway({ token: given, hosts, nodes, clusterToken }: GatewayOptions): Hono {
  const secrets = { hasCa: false, hasToken: clusterToken !== undefined };
  const upstream = { nodes: nodes.map((node) => parseUrl(node.trim(), secrets)), clusterToken };
  // A header cannot carry the line break with which a secret's file may end.
  const token = given.trim();
  if (token === "") throw new Error("GATEWAY_TOKEN must not be empty.");
  if (clusterToken === token) {
    throw new Error("GATEWAY_TOKEN must differ from GATEWAY_CLUSTER_TOKEN, or clients could bypass the gateway.");
  }
  if (!/^[!-~]*$/.test(clusterToken ?? ""))
    throw new Error("GATEWAY_CLUSTER_TOKEN must hold one token and nothing else.");
  const copies = new WeakMap<Request, Request>();
  const app = createApp({ run: clusterRun(upstream, copies), allowedHosts: hosts });
  const gateway = new Hono();
  gateway.all("*", async (c) => {
    const request = c.req.raw;
    const sent = bearerToken(request);
    if (sent === undefined || !(await isEqual(sent, token))) return unauthorized(sent === undefined);
    if (CACHE.test(c.req.path)) return forwardCacheRequest(upstream, request);
    // Validation consumes the body, so keep a clone to forward.
    copies.set(request, request.clone());
    return app.fetch(request);
  });
  gateway.onError((error) => errorResponse(error instanceof ApiError ? error : new ApiError("internal")));
  return gateway;
}

/** The status and the challenge are those of a node. The code is `forbidden`, on which released clients rely. */
function unauthorized(isMissing: boolean): Response {
  const message = `The token is ${isMissing ? "missing" : "wrong"}: send the gateway's token as \`Authorization: Bearer TOKEN\`.`;
  const headers = {
    "WWW-Authenticate": challenge(isMissing ? undefined : "invalid_token"),
    "Cache-Control": "no-store",
  };
  return Response.json(new ApiError("forbidden", { message }).body(), { status: 401, headers });
}

/** Compares digests, so that timing does not reveal how much of the token matched. */
async function isEqual(a: string, b: string): Promise<boolean> {
  const [left = [], right = []] = await Promise.all([a, b].map(digest));
  return left.every((byte, index) => byte === right[index]);
}

async function digest(text: string): Promise<number[]> {
  return [...new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)))];
}
