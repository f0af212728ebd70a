// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { RawJson } from "../json.ts";
import type { Route } from "../transport.ts";

export interface CacheOperations {
  /** Read a value. It is never older than the last completed write. */
  "cache.read": {
    input: { key: string };
    output: {
      key: string;
      data?: RawJson;
      content?: { type: string; base64: string };
      source: "cache (LRU)" | "database (cached for future)";
      served_by: "local" | "owner" | "home" | "store" | "origin";
      cache_state: "M" | "S" | "I";
      line_state: "M" | "E" | "S" | "I";
      version: string;
      expires_in_ms?: number;
    };
  };
  /** Write a JSON value. After the reply, no node returns an older one. */
  "cache.write": {
    input: {
      key: string;
      data: unknown;
      /** In seconds. */
      ttl?: number | undefined;
      if_version?: string | undefined;
    };
    output: {
      status: "data updated";
      key: string;
      cache_state: "M" | "S" | "I";
      version: string;
      durability?: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      replicas?: number;
      new_data: RawJson;
    };
  };
  /** Write a value of any content type, byte for byte. */
  "cache.writeContent": {
    input: {
      key: string;
      content: { type: string; base64: string };
      /** In seconds. */
      ttl?: number | undefined;
      if_version?: string | undefined;
    };
    output: {
      status: "data updated";
      key: string;
      cache_state: "M" | "S" | "I";
      version: string;
      durability?: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      replicas?: number;
      content_type: string;
    };
  };
  /** Delete a value on all nodes. */
  "cache.delete": {
    input: { key: string; if_version?: string | undefined };
    output: {
      status: "deleted" | "absent";
      key: string;
      durability?: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      replicas?: number;
    };
  };
  /** Drop this node's copy of a value without deleting the value. */
  "cache.invalidate": {
    input: { key: string };
    output: { status: "invalidated" | "absent"; key: string };
  };
  /** Read, write and delete several values in one request. Steps are independent; those on one key run in order. */
  "cache.batch": {
    input: {
      operations: readonly (
        | { op: "get"; key: string }
        | {
            op: "set";
            key: string;
            data: unknown;
            /** In seconds. */
            ttl?: number | undefined;
            if_version?: string | undefined;
          }
        | { op: "delete"; key: string; if_version?: string | undefined }
      )[];
    };
    output: {
      results: readonly (
        | {
            status: "found";
            key: string;
            data?: RawJson;
            content?: { type: string; base64: string };
            source: "cache (LRU)" | "database (cached for future)";
            served_by: "local" | "owner" | "home" | "store" | "origin";
            cache_state: "M" | "S" | "I";
            line_state: "M" | "E" | "S" | "I";
            version: string;
            expires_in_ms?: number;
          }
        | {
            status: "data updated";
            key: string;
            cache_state: "M" | "S" | "I";
            version: string;
            durability?: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
            replicas?: number;
          }
        | {
            status: "deleted" | "absent";
            key: string;
            durability?: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
            replicas?: number;
          }
        | { status: "failed"; key: string; error: { code: string; message: string; details?: Record<string, unknown> } }
      )[];
    };
  };
  /** Get the size of this node's cache and its counters since startup. */
  "cache.statistics": {
    input: Record<string, never>;
    output: {
      node: string;
      hits: number;
      misses: number;
      invalidations: number;
      evictions: number;
      write_backs: number;
      stale_messages: number;
      entries: number;
      bytes: number;
      max_entries: number;
      max_bytes: number;
      states: { M: number; E: number; S: number; I: number };
      has_lease: boolean;
      epoch: number;
      latency: {
        local_hit: {
          count: number;
          mean_ms: number | null;
          buckets: readonly { le_ms: number | null; count: number }[];
        };
        remote_fill: {
          count: number;
          mean_ms: number | null;
          buckets: readonly { le_ms: number | null; count: number }[];
        };
        ownership_transfer: {
          count: number;
          mean_ms: number | null;
          buckets: readonly { le_ms: number | null; count: number }[];
        };
        invalidation_round: {
          count: number;
          mean_ms: number | null;
          buckets: readonly { le_ms: number | null; count: number }[];
        };
      };
    };
  };
  /** Read a value. On a miss, one client gets a token to load it, and the others wait. */
  "cache.beginFill": {
    input: {
      key: string;
      /** In seconds. */
      lease?: number | undefined;
      /** In seconds. */
      wait?: number | undefined;
      fill_id?: string | undefined;
    };
    output:
      | {
          status: "found";
          key: string;
          data?: RawJson;
          content?: { type: string; base64: string };
          source: "cache (LRU)" | "database (cached for future)";
          served_by: "local" | "owner" | "home" | "store" | "origin";
          cache_state: "M" | "S" | "I";
          line_state: "M" | "E" | "S" | "I";
          version: string;
          expires_in_ms?: number;
        }
      | { status: "granted"; key: string; fill_token: string }
      | { status: "loading"; key: string; fill_id?: string };
  };
  /** Store a loaded value, unless the key was written or deleted since the token was granted. */
  "cache.completeFill": {
    input: {
      key: string;
      fill_token: string;
      data: unknown;
      /** In seconds. */
      ttl?: number | undefined;
    };
    output: {
      status: "data updated";
      key: string;
      cache_state: "M" | "S" | "I";
      version: string;
      durability?: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      replicas?: number;
    };
  };
  /** Keep a fill token valid for another lease. */
  "cache.extendFill": {
    input: {
      key: string;
      fill_token: string;
      /** In seconds. */
      lease?: number | undefined;
    };
    output: { status: "extended"; key: string };
  };
  /** Give up a fill token, so that another client can load the value. */
  "cache.cancelFill": {
    input: { key: string; fill_token: string };
    output: { status: "cancelled" | "absent"; key: string };
  };
  /** Read a value for a near cache. If it is `lent`, the client may keep it until a poll recalls it. */
  "cache.borrow": {
    input: { key: string; borrower: number };
    output: {
      data?: RawJson;
      content?: { type: string; base64: string };
      version: string;
      expires_in_ms?: number;
      lent: boolean;
    };
  };
  /** Get a tracked copy of a value that the client has just read or loaded, if this node has it. It does not count as a read. */
  "cache.keep": {
    input: { key: string; borrower: number };
    output: {
      data?: RawJson;
      content?: { type: string; base64: string };
      version: string;
      expires_in_ms?: number;
      lent: boolean;
    };
  };
  /** Renew a near cache's lease, acknowledge its recalls, and wait up to 200 ms for more. */
  "cache.poll": {
    input: {
      borrower?: number | undefined;
      round?: number | undefined;
      acked?: number | undefined;
      intent: "reading" | "resting" | "leaving";
      hits?: number | undefined;
      client?: string | undefined;
      refresh?: readonly string[] | undefined;
    };
    output: {
      borrower: number;
      recalled: readonly string[];
      recalls: number;
      lease_ms: number;
      barred_ms: number;
      refreshed?: readonly { key: string; data: RawJson; version: string; expires_in_ms?: number }[];
    };
  };
  /** Get the hits of the near caches that this node tracks, and the latest clients that delayed a write. */
  "cache.loans": {
    input: Record<string, never>;
    output: { hits: number; slow_clients: readonly { client: string; times: number; age_ms: number }[] };
  };
  /** Count a call against a rate limit, unless it exceeds the limit. A refusal also has the status 200. */
  "rateLimits.take": {
    input: {
      name: string;
      key: string;
      limit: number;
      /** In seconds. */
      window: number;
      cost?: number | undefined;
    };
    output: { allowed: boolean; remaining: number; retry_after_ms: number; reset_ms: number };
  };
  /** Give a key its whole limit again. */
  "rateLimits.reset": {
    input: {
      name: string;
      key: string;
      limit: number;
      /** In seconds. */
      window: number;
    };
    output: { status: "reset" };
  };
  /** Get a key's state on this node, without loading it or counting as a use. */
  "cache.line": {
    input: { key: string; value?: boolean | undefined };
    output: {
      state: string;
      meaning: string;
      copy: {
        version: string;
        bytes: number;
        expires_in_ms: number | null;
        value?: { content_type: string; text?: string; truncated: boolean };
      } | null;
    };
  };
}

export const cacheRoutes: Record<keyof CacheOperations, Route> = {
  "cache.read": { method: "GET", path: "/cache/{key}", isRead: true, returns: { data: true } },
  "cache.write": { method: "POST", path: "/cache/{key}", sends: { data: true }, returns: { new_data: true } },
  "cache.writeContent": { method: "PUT", path: "/cache/{key}", body: "content" },
  "cache.delete": { method: "DELETE", path: "/cache/{key}" },
  "cache.invalidate": { method: "POST", path: "/cache/invalidate/{key}" },
  "cache.batch": {
    method: "POST",
    path: "/cache",
    sends: { operations: { data: true } },
    returns: { results: { data: true } },
  },
  "cache.statistics": { method: "GET", path: "/cache", isRead: true },
  "cache.beginFill": { method: "POST", path: "/cache-fill/{key}", wait: ["wait", 0], returns: { data: true } },
  "cache.completeFill": { method: "PUT", path: "/cache-fill/{key}", sends: { data: true } },
  "cache.extendFill": { method: "POST", path: "/cache-fill/{key}/extend" },
  "cache.cancelFill": { method: "DELETE", path: "/cache-fill/{key}" },
  "cache.borrow": { method: "GET", path: "/cache-loan/{key}", isRead: true, returns: { data: true } },
  "cache.keep": { method: "GET", path: "/cache-loan/{key}/keep", isRead: true, returns: { data: true } },
  "cache.poll": { method: "POST", path: "/cache-loan", returns: { refreshed: { data: true } } },
  "cache.loans": { method: "GET", path: "/cache-loans", isRead: true },
  "rateLimits.take": { method: "POST", path: "/rate-limit/{name}/take" },
  "rateLimits.reset": { method: "POST", path: "/rate-limit/{name}/reset" },
  "cache.line": { method: "GET", path: "/monitor/cache/{key}", isRead: true },
};
