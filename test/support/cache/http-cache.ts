import type { ErrorBody } from "../../../src/api/errors.ts";
import {
  type CacheMiss,
  type CachedValue,
  CacheError,
  type CacheFailure,
  type CacheHit,
  type LineState,
  type Precondition,
  type ServedBy,
  type WriteOptions,
  type Written,
} from "../../../src/node/engine/cache/cache-backend.ts";

/** Sends a request to one node; `path` begins with a slash. */
export type SendRequest = (path: string, init: RequestInit) => Promise<Response>;

/** Adapts a node's HTTP API to the cache backend contract. */
export class HttpCache {
  constructor(private readonly send: SendRequest) {}

  async read(key: string): Promise<CacheHit | CacheMiss> {
    const response = await this.send(`${pathOf(key)}?raw=1`, { method: "GET" });
    if (response.status !== 200) return absence(await failure(response));
    const { headers } = response;
    const expiresInMs = headers.get("mufakat-expires-in-ms");
    return {
      value: {
        body: new Uint8Array(await response.arrayBuffer()),
        contentType: headers.get("content-type") ?? "",
      },
      version: (headers.get("etag") ?? "").slice(1, -1),
      servedBy: headers.get("mufakat-served-by") as ServedBy,
      lineState: headers.get("mufakat-line-state") as LineState,
      expiresInMs: expiresInMs === null ? undefined : Number(expiresInMs),
    };
  }

  async write(key: string, { body, contentType }: CachedValue, options: WriteOptions = {}): Promise<Written> {
    const query = options.ttlMs === undefined ? "" : `?ttl=${options.ttlMs / 1000}`;
    const headers = { "Content-Type": contentType, ...conditionHeaders(options.condition) };
    const reply = await this.change("PUT", pathOf(key) + query, { headers, body: body as Uint8Array<ArrayBuffer> });
    return { version: String(reply["version"]), lineState: reply["cache_state"] as LineState };
  }

  async remove(key: string, options: { readonly condition?: Precondition } = {}): Promise<boolean> {
    const reply = await this.change("DELETE", pathOf(key), { headers: conditionHeaders(options.condition) });
    return reply["status"] === "deleted";
  }

  async invalidate(key: string): Promise<boolean> {
    return (await this.change("POST", `/cache/invalidate/${encodeURIComponent(key)}`))["status"] === "invalidated";
  }

  private async change(method: string, path: string, init: RequestInit = {}): Promise<Record<string, unknown>> {
    const response = await this.send(path, { method, ...init });
    if (response.status === 200) return (await response.json()) as Record<string, unknown>;
    const { code, message, details } = await failure(response);
    const current = details?.["version"] ?? undefined;
    throw new CacheError(
      (code === "home_unreachable" ? "unreachable" : code) as CacheFailure,
      current as string,
      message,
    );
  }
}

function pathOf(key: string): string {
  return `/cache/${encodeURIComponent(key)}`;
}

function conditionHeaders(condition: Precondition): Record<string, string> {
  if (condition === undefined) return {};
  return condition === "none" ? { "If-None-Match": "*" } : { "If-Match": `"${condition.version}"` };
}

async function failure(response: Response): Promise<ErrorBody["error"]> {
  return ((await response.json()) as ErrorBody).error;
}

function absence({ code, message }: ErrorBody["error"]): CacheMiss {
  if (code === "absent" || code === "lost" || code === "unreachable") return code;
  throw new CacheError(code as CacheFailure, undefined, message);
}
