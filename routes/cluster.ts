import { parseAccept } from "hono/utils/accept";
import { clusterStatus, health, nodeStatus, readiness, recordBackup, transferLeadership } from "../src/api/cluster.ts";
import { downloadBackup, readMetrics } from "../src/api/documents.ts";
import { addNode, recoverShard, removeNode, setReplicas } from "../src/api/members.ts";
import type { ApplicationDependencies } from "../src/node/server/assembly/application.ts";
import { MOMENT_HEADER, UNAUDITED_HEADER } from "../src/node/server/features/backup/backup-caveats.ts";
import { contentTypes, type TextFormat } from "../src/node/server/plumbing/telemetry/exposition.ts";
import type { Metrics } from "../src/node/server/features/metrics/metrics.ts";
import type { Front } from "./http/exchange.ts";
import { NO_STORE } from "./http/replies.ts";
import { documentRoute, type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";
import { badField } from "../src/api/errors.ts";
import { type GroupRequest } from "../src/node/server/features/backup/backups.ts";

const healthCheck = { withoutHost: true };

export const nodeRoutes: readonly Route[] = [
  route("GET", "/", nodeStatus),
  route("GET", "/healthz", health, [], healthCheck),
  route("GET", "/health", health, [], healthCheck),
  route("GET", "/readyz", readiness, [], healthCheck),
  // HAProxy's health checks default to the method OPTIONS and the path `/`.
  route("OPTIONS", "/", health, [], healthCheck),
  route("OPTIONS", "/healthz", health, [], healthCheck),
  route("OPTIONS", "/health", health, [], healthCheck),
  route("OPTIONS", "/readyz", readiness, [], healthCheck),
];

export const clusterRoutes: readonly Route[] = [
  route("GET", "/cluster", clusterStatus),
  route("POST", "/cluster/transfer", transferLeadership),
  route("POST", "/cluster/backups", recordBackup),
  route("POST", "/cluster/nodes", addNode),
  route("DELETE", "/cluster/nodes/:node", removeNode, ["node_id"]),
  route("PUT", "/cluster/replicas", setReplicas),
  route("POST", "/cluster/shards/:shard/recover", recoverShard, ["shard"]),
];

export function clusterRouter(front: Front, { backups, metrics }: ApplicationDependencies): Router {
  const routes = [...nodeRoutes, ...clusterRoutes];
  if (backups !== undefined) routes.push(backupRoute(front, backups));
  if (metrics !== undefined) routes.push(metricsRoute(front, metrics));
  return routerOf(front, routes);
}

/** Idle timeout of a backup download. It allows for taking a snapshot first, and for a slow client. */
const SILENCE_SECONDS = 240;

function backupRoute({ dispatcher }: Front, backups: NonNullable<ApplicationDependencies["backups"]>): Route {
  return documentRoute("/cluster/backup", downloadBackup, async (input, { request, controls, requester }) => {
    controls?.timeout?.(request, SILENCE_SECONDS);
    const { stream, unaudited } = await backups.open({
      signal: request.signal,
      only: groupRequestOf(input) ?? input.part,
      token: requester?.token,
    });
    const headers = {
      "Content-Type": "application/octet-stream",
      [MOMENT_HEADER]: "true",
      ...(unaudited.length > 0 && { [UNAUDITED_HEADER]: unaudited.join(",") }),
      ...NO_STORE,
    };
    if (requester?.rights === undefined) return new Response(stream, { headers });
    // The token may expire or be revoked during the download, so it is checked again for each chunk.
    const whileAllowed = new TransformStream<Uint8Array, Uint8Array>({
      transform(bytes, controller) {
        dispatcher.access?.recheck(downloadBackup, requester);
        controller.enqueue(bytes);
      },
    });
    return new Response(stream.pipeThrough(whileAllowed), { headers });
  });
}

/** @throws {ApiError} */
function groupRequestOf({
  group,
  cut,
}: {
  group?: number | undefined;
  cut?: number | undefined;
}): GroupRequest | undefined {
  if (group === undefined) return undefined;
  if (cut === undefined) throw badField("cut", "is needed with group");
  return { group, snapshotId: cut };
}

function metricsRoute({ dispatcher }: Front, metrics: Metrics): Route {
  return documentRoute("/metrics", readMetrics, async ({ format }, { request, requester }) => {
    const chosen = format ?? wanted(request.headers.get("accept") ?? "");
    const rights = requester?.rights;
    if (chosen === "json") {
      // A node that cannot verify tokens may have missed a revocation. It still serves its metrics, but hides cache
      // keys, because the keys are user data.
      const isVerified = dispatcher.access?.store.obstacle === undefined;
      const figures = metrics.json((key) => rights === undefined || (isVerified && rights.allows("cache", key)));
      return new Response(JSON.stringify(figures), { headers: { "Content-Type": "application/json", ...NO_STORE } });
    }
    const text = await metrics.text(chosen, (queue, scope) => rights?.allows(scope ?? "queues", queue) ?? true);
    return new Response(text, { headers: { "Content-Type": contentTypes[chosen], ...NO_STORE } });
  });
}

const OPENMETRICS = "application/openmetrics-text";

/** Picks JSON only if the client accepts JSON and no text type. Browsers, `curl` and Prometheus get text. */
function wanted(accept: string): "json" | TextFormat {
  const best = parseAccept(accept.toLowerCase()).find(
    ({ type, q }) => q > 0 && (type === OPENMETRICS || type === "text/plain"),
  );
  if (best?.type === OPENMETRICS) return "openmetrics";
  return accept.includes("application/json") && !accept.includes("text/") ? "json" : "prometheus";
}
