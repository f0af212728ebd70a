import { createApp } from "../../../routes/app.ts";
import type { ErrorBody } from "../../../src/api/errors.ts";
import { ApiError } from "../../../src/api/errors.ts";
import type { CacheBackend } from "../../../src/node/engine/cache/cache-backend.ts";
import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";
import type { ApplicationDependencies } from "../../../src/node/server/assembly/application.ts";
import { CacheApi } from "../../../src/node/server/features/cache/cache-api.ts";
import type { ControlGroup } from "../../../src/node/server/plumbing/groups/control-group.ts";
import { HttpStatistics } from "../../../src/node/server/plumbing/telemetry/http-statistics.ts";
import type { LedgerService } from "../../../src/node/server/features/ledger/ledger-service.ts";
import { metricsOver, runOver } from "./run-over.ts";

const NO_BACKUPS = { open: () => Promise.reject(new ApiError("backup_failed")) };

/** Builds the HTTP API over a group and collects its internal errors. */
export function appOver(
  group: ControlGroup,
  backups: ApplicationDependencies["backups"] = NO_BACKUPS,
  queues?: QueueBackend,
  cached?: CacheBackend,
  ledger?: LedgerService,
) {
  const cache = cached && new CacheApi(cached);
  const http = new HttpStatistics();
  const internalErrors: unknown[] = [];
  const app = createApp({
    run: runOver({ group, queues, cache, ledger }),
    metrics: metricsOver({ group, cache, ledger }, http),
    statistics: http,
    cache,
    backups,
    allowedHosts: ["node1.example", "mufakat-0.mufakat-nodes"],
    onInternalError: (error) => internalErrors.push(error),
  });
  return { app, http, internalErrors };
}

/** Sends one request to the HTTP API over the group. */
export async function ask(group: ControlGroup, method: string, path: string, init: RequestInit = {}) {
  const response = await appOver(group).app.request(path, { method, ...init });
  return {
    status: response.status,
    headers: response.headers,
    body: (await response.json()) as ErrorBody & Record<string, unknown>,
  };
}
