import type { clusterStatus } from "../../../src/api/cluster.ts";
import type { ErrorBody } from "../../../src/api/errors.ts";
import type {
  acquireLock,
  acquireLocks,
  checkFence,
  inspectLock,
  listLocks,
  releaseLock,
} from "../../../src/api/locks.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import type { acquirePermits, inspectSemaphore, releasePermits } from "../../../src/api/semaphores.ts";
import type { closeSession, openSession } from "../../../src/api/sessions.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { unlessLate } from "../late-refusals.ts";

/** A success or an error reply. Check `status` first. */
export interface Reply<Body> {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Body & ErrorBody;
}

export interface CallOptions {
  readonly ca?: string | undefined;
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
}

export interface Holder {
  readonly owner?: string;
  readonly session?: string;
}

export interface ClaimFields extends Holder {
  readonly timeout?: number;
  readonly ttl?: number;
}

export interface AcquireFields extends ClaimFields {
  readonly lock_type?: "exclusive" | "shared";
  readonly value?: string;
}

export interface PermitFields extends ClaimFields {
  readonly limit: number;
  readonly permits?: number;
}

export interface ObserveFields {
  readonly wait?: number;
  readonly after?: number;
  readonly consistency?: "linearizable" | "local";
}

export interface WantedLock {
  readonly name: string;
  readonly lock_type?: "exclusive" | "shared";
}

const DEFAULT_TIMEOUT_MS = 30_000;

/** Like {@link callOnce}, but repeats a write that was refused as late. */
export function call<Body = unknown>(method: string, url: string, options?: CallOptions): Promise<Reply<Body>> {
  return unlessLate(
    () => callOnce<Body>(method, url, options),
    (reply) => reply.body?.error,
  );
}

/** Sends one HTTP request on a new connection, because tests kill nodes and that breaks pooled connections. */
export async function callOnce<Body>(
  method: string,
  url: string,
  { body, ca, headers = {}, signal, timeoutMs = DEFAULT_TIMEOUT_MS }: CallOptions = {},
): Promise<Reply<Body>> {
  const timeout = AbortSignal.timeout(timeoutMs);
  const response = await fetch(url, {
    method,
    headers,
    keepalive: false,
    ...(ca !== undefined && { tls: { ca } }),
    signal: signal === undefined ? timeout : AbortSignal.any([signal, timeout]),
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const text = await response.text();
  const parsed: unknown = text === "" ? undefined : JSON.parse(text);
  return { status: response.status, headers: response.headers, body: parsed as Body & ErrorBody };
}

/** A test client for one node. It retries only a write that was refused as late, and does not throw on error statuses. */
export class NodeClient {
  constructor(
    readonly url: string,
    private readonly token?: string,
    private readonly ca?: string,
  ) {}

  acquire(lock: string, fields: AcquireFields = {}, options?: CallOptions) {
    return this.call<OperationOutput<typeof acquireLock>>("POST", `/lock/${segment(lock)}${query(fields)}`, options);
  }

  release(lock: string, fields: Holder & { readonly fencing_token?: number }, options?: CallOptions) {
    return this.call<OperationOutput<typeof releaseLock>>("DELETE", `/lock/${segment(lock)}${query(fields)}`, options);
  }

  inspect(lock: string, options?: CallOptions) {
    return this.call<OperationOutput<typeof inspectLock>>("GET", `/lock/${segment(lock)}`, options);
  }

  observe(lock: string, fields: ObserveFields, options?: CallOptions) {
    return this.call<OperationOutput<typeof inspectLock>>("GET", `/lock/${segment(lock)}${query(fields)}`, options);
  }

  /** A plain name requests an exclusive lock. */
  acquireAll(locks: readonly (string | WantedLock)[], fields: ClaimFields = {}, options?: CallOptions) {
    const wanted = locks.map((lock) => (typeof lock === "string" ? { name: lock } : lock));
    const body = { locks: wanted, ...fields };
    return this.call<OperationOutput<typeof acquireLocks>>("POST", "/locks", { ...options, body });
  }

  acquirePermits(semaphore: string, fields: PermitFields, options?: CallOptions) {
    const path = `/semaphore/${segment(semaphore)}${query(fields)}`;
    return this.call<OperationOutput<typeof acquirePermits>>("POST", path, options);
  }

  releasePermits(semaphore: string, fields: Holder & { readonly fencing_token?: number }, options?: CallOptions) {
    const path = `/semaphore/${segment(semaphore)}${query(fields)}`;
    return this.call<OperationOutput<typeof releasePermits>>("DELETE", path, options);
  }

  semaphore(name: string, options?: CallOptions) {
    return this.call<OperationOutput<typeof inspectSemaphore>>("GET", `/semaphore/${segment(name)}`, options);
  }

  locks(options?: CallOptions) {
    return this.call<OperationOutput<typeof listLocks>>("GET", "/locks", options);
  }

  cluster(options?: CallOptions) {
    return this.call<OperationOutput<typeof clusterStatus>>("GET", "/cluster", options);
  }

  openSession(ttl: number) {
    return this.call<OperationOutput<typeof openSession>>("POST", `/session?ttl=${ttl}`);
  }

  keepalive(session: string) {
    return this.call<OperationOutput<typeof openSession>>("PUT", `/session/${segment(session)}`);
  }

  closeSession(session: string) {
    return this.call<OperationOutput<typeof closeSession>>("DELETE", `/session/${segment(session)}`);
  }

  fence(resource: string, token: number, options?: CallOptions) {
    const path = `/fence/${segment(resource)}`;
    return this.call<OperationOutput<typeof checkFence>>("POST", path, { ...options, body: { token } });
  }

  /** Returns the text of `GET /metrics`. */
  async metrics(): Promise<string> {
    const options = { headers: bearerHeaders(this.token), keepalive: false, tls: { ca: this.ca } };
    return (await fetch(`${this.url}/metrics`, options)).text();
  }

  call<Body>(method: string, path: string, options?: CallOptions): Promise<Reply<Body>> {
    const headers = { ...bearerHeaders(this.token), ...options?.headers };
    return call<Body>(method, `${this.url}${path}`, { ca: this.ca, ...options, headers });
  }
}

/** Returns the body of a 200 reply. @throws for any other status */
export function success<Body>(reply: Reply<Body>): Body {
  if (reply.status === 200) return reply.body;
  throw new Error(`${reply.status} instead of 200: ${JSON.stringify(reply.body)}`);
}

export function segment(name: string): string {
  return encodeURIComponent(name);
}

export function query(fields: object): string {
  const pairs = Object.entries(fields).filter(([, value]) => value !== undefined);
  return pairs.length === 0 ? "" : `?${new URLSearchParams(pairs.map(([name, value]) => [name, String(value)]))}`;
}
