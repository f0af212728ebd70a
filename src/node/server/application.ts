import type { Backups } from "./backup/backups.ts";
import type { CacheApi } from "./cache/cache-api.ts";
import type { NodeStatus } from "./cluster/control-group.ts";
import type { DispatcherDependencies } from "./dispatch/dispatcher.ts";
import type { DashboardPage } from "./pages/dashboard.ts";
import type { RequestControls } from "./request-controls.ts";
import type { SqsCredentials } from "./sqs/credentials.ts";
import type { Metrics } from "./telemetry/metrics.ts";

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
