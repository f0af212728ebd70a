import type { Hono } from "hono";
import { parseAccept } from "hono/utils/accept";
import {
  BackupQuery,
  clusterStatus,
  health,
  MetricsQuery,
  nodeStatus,
  readiness,
  transferLeadership,
} from "../src/api/cluster.ts";
import { addNode, recoverShard, removeNode } from "../src/api/members.ts";
import type { ApplicationOptions } from "../src/server/application.ts";
import type { Metrics } from "../src/server/telemetry/metrics.ts";
import { contentTypes, type TextFormat } from "../src/server/telemetry/exposition.ts";
import { endpoint, type EndpointTools, type HttpEnv, serve } from "./http/endpoint.ts";

export function clusterRoutes(api: Hono<HttpEnv>, tools: EndpointTools): void {
  serve(api, tools, "GET", "/cluster", clusterStatus);
  serve(api, tools, "POST", "/cluster/transfer", transferLeadership);
  serve(api, tools, "POST", "/cluster/nodes", addNode);
  serve(api, tools, "DELETE", "/cluster/nodes/:node", removeNode, { segment: "node_id" });
  serve(api, tools, "POST", "/cluster/shards/:shard/recover", recoverShard, { segment: "shard" });
}

export function nodeRoutes(api: Hono<HttpEnv>, tools: EndpointTools): void {
  serve(api, tools, "GET", "/", nodeStatus);
  const checks = { "/healthz": health, "/health": health, "/readyz": readiness };
  for (const [path, operation] of Object.entries(checks)) {
    serve(api, tools, "GET", path, operation, { withoutHost: true });
  }
  // HAProxy health checks default to the OPTIONS method and the path `/`.
  const undescribed = { ...tools, served: [] };
  for (const [path, operation] of Object.entries({ "/": health, ...checks })) {
    serve(api, undescribed, "OPTIONS", path, operation, { withoutHost: true });
  }
}

/** Idle timeout of a backup download. It allows for taking a snapshot first, and for a slow client. */
const SILENCE_SECONDS = 240;

export function backupRoutes(
  api: Hono<HttpEnv>,
  tools: EndpointTools,
  backups: NonNullable<ApplicationOptions["backups"]>,
): void {
  const pattern = "/cluster/backup";
  // Hono serves HEAD through GET and drops the body, which would leave a backup open with no reader.
  const handler = endpoint(tools, BackupQuery, "GET", pattern, { withoutHead: true }, async (c, { group }) => {
    c.env?.timeout?.(c.req.raw, SILENCE_SECONDS);
    const headers = { "Content-Type": "application/octet-stream", "Cache-Control": "no-store" };
    const requester = c.get("requester");
    const stream = await backups.open(c.req.raw.signal, group, requester?.token);
    if (requester?.rights === undefined) return c.body(stream, 200, headers);
    // A download can outlast its token.
    const whileAllowed = new TransformStream<Uint8Array, Uint8Array>({
      transform(bytes, controller) {
        tools.access?.recheck("cluster.backup", requester);
        controller.enqueue(bytes);
      },
    });
    return c.body(stream.pipeThrough(whileAllowed), 200, headers);
  });
  api.get(pattern, handler);
}

export function metricsRoutes(api: Hono<HttpEnv>, tools: EndpointTools, metrics: Metrics): void {
  const pattern = "/metrics";
  const handler = endpoint(tools, MetricsQuery, "GET", pattern, {}, async (c, { format }) => {
    c.header("Cache-Control", "no-store");
    const chosen = format ?? wanted(c.req.header("accept"));
    const rights = c.get("requester")?.rights;
    if (chosen === "json") {
      // A node that may have missed a revocation still serves its metrics, but cache keys are data.
      const isVerified = tools.access?.store.obstacle === undefined;
      return c.json(metrics.json((key) => rights === undefined || (isVerified && rights.allows("cache", key))));
    }
    const text = await metrics.text(chosen, (queue) => rights?.allows("queues", queue) ?? true);
    return c.body(text, 200, { "Content-Type": contentTypes[chosen] });
  });
  api.get(pattern, handler);
}

const OPENMETRICS = "application/openmetrics-text";

/** Picks JSON only if the client accepts JSON and no text type. Browsers, `curl` and Prometheus get text. */
function wanted(accept: string = ""): "json" | TextFormat {
  const best = parseAccept(accept.toLowerCase()).find(
    ({ type, q }) => q > 0 && (type === OPENMETRICS || type === "text/plain"),
  );
  if (best?.type === OPENMETRICS) return "openmetrics";
  return accept.includes("application/json") && !accept.includes("text/") ? "json" : "prometheus";
}
