import type { Backups } from "../features/backup/backups.ts";
import type { CacheApi } from "../features/cache/cache-api.ts";
import type { NodeStatus } from "../plumbing/groups/control-group.ts";
import type { DispatcherDependencies } from "../plumbing/dispatch/dispatcher.ts";
import type { DashboardPage } from "../features/pages/dashboard.ts";
import type { RequestControls } from "../plumbing/http/request-controls.ts";
import type { SqsCredentials } from "../features/sqs/credentials.ts";
import type { Metrics } from "../features/metrics/metrics.ts";

/** The dependencies of the HTTP application. */
export interface ApplicationDependencies extends DispatcherDependencies {
  /** Enables `/connect`, which announces the members and leaders. */
  readonly status?: () => NodeStatus;
  /** Enables `/metrics`. */
  readonly metrics?: Metrics;
  /** Enables `/cache`. */
  readonly cache?: CacheApi | undefined;
  /** Enables the protocol of SQS. */
  readonly sqs?: SqsCredentials | undefined;
  /** Enables `/cluster/backup`. */
  readonly backups?: Pick<Backups, "open">;
  /** Enables `/docs` by supplying its static files. */
  readonly assets?: (name: string) => Blob | undefined;
  /** Enables `/ui`. A page from one of the members' `addresses` may open a connection. */
  readonly dashboard?: { page(): Promise<DashboardPage>; addresses(): readonly string[] };
  /** Accepted `Host` names, without port, in addition to IP literals and `localhost`. */
  readonly allowedHosts: Iterable<string>;
}

/** Implemented in `routes/` and injected by `main.ts`, so that the server does not depend on the routes. */
export type CreateApplication = (deps: ApplicationDependencies) => {
  fetch(request: Request, server: RequestControls): Response | Promise<Response>;
};
