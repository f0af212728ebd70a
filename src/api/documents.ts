import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { integer } from "./names.ts";
import { operation } from "./operation.ts";

// Operations whose reply is not one JSON value. Only HTTP offers them, and their routes build the response.

const HttpResponse = z.custom<Response>();

export const readMetrics = operation({
  name: "node.metrics",
  summary: "Get this node's metrics, in Prometheus format or as JSON.",
  input: () =>
    z.strictObject({
      format: z
        .enum(["prometheus", "openmetrics", "json"], { error: 'must be "prometheus", "openmetrics" or "json"' })
        .optional(),
    }),
  output: () => HttpResponse,
  errors: [],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const downloadBackup = operation({
  name: "cluster.backup",
  summary: "Download a backup of the cluster for `mufakat restore`. It contains secrets, and no data from Redis.",
  input: () =>
    z.strictObject({
      /** Back up only this group. A node uses this to fetch the groups that it does not replicate. */
      group: integer(0, limits.maxShards).optional(),
      /** Needed with `group`: the id of the consistent snapshot that this node is keeping for the other node's backup. */
      cut: integer(1, Number.MAX_SAFE_INTEGER).optional(),
      /** Back up only this node's ledger or audit log, for another node's backup. */
      part: z.enum(["ledger", "audit"]).optional(),
    }),
  output: () => HttpResponse,
  errors: ["backup_under_way", "backup_failed"],
  // One backup makes several requests to other nodes, so it is exempt from the token's rate limit.
  access: { role: "operator", scope: "all", spared: true, forBackups: true },
  // A node makes one backup at a time, and keeps it open until the client has read it.
  retry: "unsafe",
  audit: ["group", "part"],
});

export const readDocs = operation({
  name: "node.docs",
  summary: "Get the OpenAPI document, or the page that shows it.",
  input: () => z.strictObject({}),
  output: () => HttpResponse,
  errors: ["not_found"],
  access: { role: "none", scope: "status", isPage: true },
  retry: "read",
  audit: false,
});

export const readDashboard = operation({
  name: "node.dashboard",
  summary: "Get the dashboard's page.",
  // Not strict, because some sites add query parameters to every link.
  input: () => z.object({}),
  output: () => HttpResponse,
  errors: [],
  access: { role: "none", scope: "status", isPage: true },
  retry: "read",
  audit: false,
});

export const upgradeConnection = operation({
  name: "node.upgrade",
  summary: "Open a WebSocket connection.",
  input: () => z.strictObject({}),
  output: () => HttpResponse,
  errors: [],
  // The token of a connection arrives after the upgrade, in the client's first frame.
  access: { role: "none", scope: "status" },
  retry: "unsafe",
  audit: false,
});
