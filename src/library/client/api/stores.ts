// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { RawJson } from "../json.ts";
import type { Route } from "../transport.ts";

export interface StoreOperations {
  /** Get a key's value and version. */
  "stores.get": {
    input: { store: string; key: string };
    output: { store: string; key: string; value: RawJson; version: string; expires_in_ms?: number };
  };
  /** Set a key to any JSON value. */
  "stores.set": {
    input: {
      store: string;
      key: string;
      value: unknown;
      /** In seconds. */
      ttl?: number | undefined;
      keep_ttl?: boolean | undefined;
      if_version?: string | undefined;
      request_id?: string | undefined;
    };
    output: { store: string; key: string; version: string };
  };
  /** Delete a key. */
  "stores.delete": {
    input: { store: string; key: string; if_version?: string | undefined; request_id?: string | undefined };
    output: { store: string; key: string; existed: boolean };
  };
  /** Add to a key's integer value, unless the result would be outside the bounds. */
  "stores.increment": {
    input: {
      store: string;
      key: string;
      by?: number | undefined;
      min?: number | undefined;
      max?: number | undefined;
      /** In seconds. */
      ttl?: number | undefined;
      request_id?: string | undefined;
    };
    output: { store: string; key: string; version: string; value: number };
  };
  /** Read several keys atomically. */
  "stores.read": {
    input: { store: string; keys: readonly string[] };
    output: {
      store: string;
      entries: readonly { key: string; value?: RawJson; version: string; expires_in_ms?: number }[];
    };
  };
  /** Commit checks, writes, messages, events, jobs and acks as one, or not at all. */
  "stores.transaction": {
    input: {
      store: string;
      operations: readonly (
        | { op: "check"; key: string; version: string }
        | {
            op: "set";
            key: string;
            value: unknown;
            /** In seconds. */
            ttl?: number | undefined;
            keep_ttl?: boolean | undefined;
            if_version?: string | undefined;
          }
        | { op: "delete"; key: string; if_version?: string | undefined }
        | {
            op: "increment";
            key: string;
            by?: number | undefined;
            min?: number | undefined;
            max?: number | undefined;
            /** In seconds. */
            ttl?: number | undefined;
          }
        | {
            op: "publish";
            queue: string;
            data: unknown;
            /** In seconds. */
            delay?: number | undefined;
            priority?: number | undefined;
            /** In seconds. */
            expires?: number | undefined;
            group?: string | undefined;
            dedupe_id?: string | undefined;
          }
        | {
            op: "publish_event";
            topic: string;
            data: unknown;
            key?: string | undefined;
            dedupe_id?: string | undefined;
          }
        | {
            op: "add_job";
            queue: string;
            name?: string | undefined;
            priority?: number | undefined;
            attempts?: number | undefined;
            backoff?:
              | {
                  type?: "fixed" | "exponential" | undefined;
                  /** In seconds. */
                  delay: number;
                  jitter?: number | undefined;
                }
              | undefined;
            group?:
              | {
                  id: string;
                  concurrency?: number | undefined;
                  limit?:
                    | {
                        max: number;
                        /** In seconds. */
                        duration: number;
                      }
                    | undefined;
                }
              | undefined;
            remove_on_complete?:
              | boolean
              | number
              | {
                  count?: number | undefined;
                  /** In seconds. */
                  age?: number | undefined;
                }
              | undefined;
            remove_on_fail?:
              | boolean
              | number
              | {
                  count?: number | undefined;
                  /** In seconds. */
                  age?: number | undefined;
                }
              | undefined;
            data?: unknown;
            id?: string | undefined;
            /** In seconds. */
            delay?: number | undefined;
            deduplication?:
              | {
                  id: string;
                  /** In seconds. */
                  ttl?: number | undefined;
                  extend?: boolean | undefined;
                  replace?: boolean | undefined;
                }
              | undefined;
          }
        | { op: "ack"; ack_token: string }
      )[];
      dedupe_id?: string | undefined;
      /** In seconds. */
      dedupe_window?: number | undefined;
      request_id?: string | undefined;
    };
    output: { store: string; version: string; duplicate: boolean; results?: readonly (number | boolean | null)[] };
  };
  /** Run several transactions in their order. Each commits or fails by itself. */
  "stores.batch": {
    input: {
      store: string;
      transactions: readonly {
        operations: readonly (
          | { op: "check"; key: string; version: string }
          | {
              op: "set";
              key: string;
              value: unknown;
              /** In seconds. */
              ttl?: number | undefined;
              keep_ttl?: boolean | undefined;
              if_version?: string | undefined;
            }
          | { op: "delete"; key: string; if_version?: string | undefined }
          | {
              op: "increment";
              key: string;
              by?: number | undefined;
              min?: number | undefined;
              max?: number | undefined;
              /** In seconds. */
              ttl?: number | undefined;
            }
          | {
              op: "publish";
              queue: string;
              data: unknown;
              /** In seconds. */
              delay?: number | undefined;
              priority?: number | undefined;
              /** In seconds. */
              expires?: number | undefined;
              group?: string | undefined;
              dedupe_id?: string | undefined;
            }
          | {
              op: "publish_event";
              topic: string;
              data: unknown;
              key?: string | undefined;
              dedupe_id?: string | undefined;
            }
          | {
              op: "add_job";
              queue: string;
              name?: string | undefined;
              priority?: number | undefined;
              attempts?: number | undefined;
              backoff?:
                | {
                    type?: "fixed" | "exponential" | undefined;
                    /** In seconds. */
                    delay: number;
                    jitter?: number | undefined;
                  }
                | undefined;
              group?:
                | {
                    id: string;
                    concurrency?: number | undefined;
                    limit?:
                      | {
                          max: number;
                          /** In seconds. */
                          duration: number;
                        }
                      | undefined;
                  }
                | undefined;
              remove_on_complete?:
                | boolean
                | number
                | {
                    count?: number | undefined;
                    /** In seconds. */
                    age?: number | undefined;
                  }
                | undefined;
              remove_on_fail?:
                | boolean
                | number
                | {
                    count?: number | undefined;
                    /** In seconds. */
                    age?: number | undefined;
                  }
                | undefined;
              data?: unknown;
              id?: string | undefined;
              /** In seconds. */
              delay?: number | undefined;
              deduplication?:
                | {
                    id: string;
                    /** In seconds. */
                    ttl?: number | undefined;
                    extend?: boolean | undefined;
                    replace?: boolean | undefined;
                  }
                | undefined;
            }
          | { op: "ack"; ack_token: string }
        )[];
        dedupe_id?: string | undefined;
        /** In seconds. */
        dedupe_window?: number | undefined;
      }[];
      request_id?: string | undefined;
    };
    output: {
      store: string;
      results: readonly (
        | { version: string; duplicate: boolean; results?: readonly (number | boolean | null)[] }
        | { error: { code: string; message: string; details?: Record<string, unknown> } }
      )[];
    };
  };
  /** List keys in the order of their UTF-8 bytes, a page at a time. */
  "stores.list": {
    input: {
      store: string;
      prefix?: string | undefined;
      after?: string | undefined;
      before?: string | undefined;
      reverse?: boolean | undefined;
      limit?: number | undefined;
      keys_only?: boolean | undefined;
    };
    output: {
      store: string;
      entries: readonly { key: string; value?: RawJson; version: string; expires_in_ms?: number; bytes: number }[];
      next?: string;
      position: string;
    };
  };
  /** Read a store's changes after a position, waiting up to `wait` seconds for the first. */
  "stores.changes": {
    input: {
      store: string;
      prefix?: string | undefined;
      after?: string | undefined;
      /** In seconds. */
      wait?: number | undefined;
    };
    output: {
      store: string;
      changes: readonly { key: string; value?: RawJson; version: string; expires_in_ms?: number }[];
      next: string;
      gap: boolean;
      more: boolean;
    };
  };
  /** Get a store's size, and the effects that wait for their targets. An unknown store appears empty. */
  "stores.stats": {
    input: { store: string };
    output: {
      store: string;
      keys: number;
      dedupe_ids: number;
      bytes: number;
      effects: number;
      blocked_effects: number;
      targets: readonly {
        kind: "queue" | "topic" | "jobs";
        target: string;
        effects: number;
        bytes: number;
        age_ms: number;
        blocked_by?: string;
        advice?: string;
      }[];
    };
  };
  /** Delete a store with all its keys and dedupe ids. Its committed effects still reach their targets. */
  "stores.drop": {
    input: { store: string; request_id?: string | undefined };
    output: { status: "deleted"; store: string; keys: number };
  };
  /** List stores by name, a page at a time. */
  "stores.names": {
    input: {
      prefix?: string | undefined;
      after?: string | undefined;
      limit?: number | undefined;
      blocked?: boolean | undefined;
    };
    output: {
      stores: readonly {
        store: string;
        keys: number;
        dedupe_ids: number;
        bytes: number;
        effects: number;
        blocked_effects: number;
      }[];
      next?: string;
    };
  };
}

export const storeRoutes: Record<keyof StoreOperations, Route> = {
  "stores.get": { method: "GET", path: "/store/{store}/keys/{key}", isRead: true, returns: { value: true } },
  "stores.set": {
    method: "PUT",
    path: "/store/{store}/keys/{key}",
    body: "value",
    takesId: true,
    sends: { value: true },
  },
  "stores.delete": { method: "DELETE", path: "/store/{store}/keys/{key}", takesId: true },
  "stores.increment": { method: "POST", path: "/store/{store}/keys/{key}/increment", takesId: true },
  "stores.read": { method: "POST", path: "/store/{store}/read", isRead: true, returns: { entries: { value: true } } },
  "stores.transaction": {
    method: "POST",
    path: "/store/{store}/transaction",
    takesId: true,
    sends: { operations: { value: true, data: true } },
  },
  "stores.batch": {
    method: "POST",
    path: "/store/{store}/batch",
    takesId: true,
    sends: { transactions: { operations: { value: true, data: true } } },
  },
  "stores.list": { method: "GET", path: "/store/{store}/keys", isRead: true, returns: { entries: { value: true } } },
  "stores.changes": {
    method: "GET",
    path: "/store/{store}/changes",
    wait: ["wait", 0],
    isRead: true,
    returns: { changes: { value: true } },
  },
  "stores.stats": { method: "GET", path: "/store/{store}/stats", isRead: true },
  "stores.drop": { method: "DELETE", path: "/store/{store}", takesId: true },
  "stores.names": { method: "GET", path: "/stores", isRead: true },
};
