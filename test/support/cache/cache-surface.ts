import type { ErrorBody } from "../../../src/api/errors.ts";
import { appOver } from "../http/app.ts";
import { MemoryCache, type MemoryCacheOptions } from "./memory-cache.ts";
import { ScriptedControlGroup } from "../engine/scripted-control-group.ts";

/** The HTTP API over an in-memory cache with a manual clock. */
export class CacheSurface {
  nowMs = 0;
  readonly cache: MemoryCache;
  readonly app: ReturnType<typeof appOver>["app"];
  readonly http: ReturnType<typeof appOver>["http"];
  readonly internalErrors: unknown[];

  constructor(options: MemoryCacheOptions = {}) {
    this.cache = new MemoryCache({ nowMs: () => this.nowMs, ...options });
    const { app, http, internalErrors } = appOver(new ScriptedControlGroup(), undefined, undefined, this.cache);
    this.app = app;
    this.http = http;
    this.internalErrors = internalErrors;
  }

  /** @param body text and bytes are sent unchanged, other values as JSON */
  readonly ask = async (method: string, path: string, body?: unknown, headers: Record<string, string> = {}) => {
    const isRaw = typeof body === "string" || body instanceof Uint8Array;
    const sent = body === undefined || isRaw ? body : JSON.stringify(body);
    // Real clients send Content-Length, but `app.request` does not add it.
    const length = sent === undefined ? {} : { "Content-Length": String(Buffer.byteLength(sent)) };
    const init = { method, headers: { ...length, ...headers }, ...(sent !== undefined && { body: sent }) };
    const response = await this.app.request(path, init as RequestInit);
    const text = await response.text();
    const isJson = response.headers.get("content-type")?.startsWith("application/json") === true && text !== "";
    return {
      status: response.status,
      headers: response.headers,
      text,
      body: (isJson ? JSON.parse(text) : undefined) as ErrorBody & Record<string, unknown>,
    };
  };
}
