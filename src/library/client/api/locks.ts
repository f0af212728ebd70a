// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { Route } from "../transport.ts";

type ListedLock = {
  status: "available" | "held";
  type?: "exclusive" | "shared";
  owners: readonly string[];
  waiters: readonly (readonly [string, "exclusive" | "shared"])[];
  fencing_token: number | null;
  holders: readonly { owner: string; lock_type: "exclusive" | "shared"; held_for_ms: number; expires_in_ms: number }[];
  queue: readonly { owner: string; lock_type: "exclusive" | "shared"; waiting_for_ms: number }[];
  revision: number;
  election?: true;
};

type PermitHolders = readonly {
  owner: string;
  permits: number;
  slots: readonly number[];
  fencing_token: number;
  held_for_ms: number;
  expires_in_ms: number;
}[];

export interface LockOperations {
  /** Acquire a lock, waiting up to `timeout` seconds for it. */
  "locks.acquire": {
    input: {
      lock_name: string;
      lock_type?: "exclusive" | "shared" | undefined;
      /** In seconds. */
      timeout?: number | undefined;
      owner?: string | undefined;
      session?: string | undefined;
      /** In seconds. */
      ttl?: number | undefined;
      value?: string | undefined;
    };
    output: {
      status: "acquired";
      lock_name: string;
      lock_type: "exclusive" | "shared";
      owner: string;
      fencing_token: number;
      session: string;
      expires_in_ms: number;
      leader: string | null;
      term: number;
    };
  };
  /** Get a lock's holders and waiters. With `wait`, reply when its revision differs from `after`. */
  "locks.inspect": {
    input: {
      lock_name: string;
      consistency?: "linearizable" | "local" | undefined;
      /** In seconds. */
      wait?: number | undefined;
      after?: number | undefined;
    };
    output: {
      status: "available" | "held";
      type?: "exclusive" | "shared";
      owners: readonly string[];
      waiters: readonly (readonly [string, "exclusive" | "shared"])[];
      fencing_token: number | null;
      holders: readonly {
        owner: string;
        lock_type: "exclusive" | "shared";
        held_for_ms: number;
        expires_in_ms: number;
      }[];
      queue: readonly { owner: string; lock_type: "exclusive" | "shared"; waiting_for_ms: number }[];
      revision: number;
      lock_name: string;
      value?: string;
      as_of_index: number;
    };
  };
  /** Release a lock by its `owner`, `session` or `fencing_token`; with the token, only that grant of it. */
  "locks.release": {
    input: {
      lock_name: string;
      owner?: string | undefined;
      session?: string | undefined;
      fencing_token?: number | undefined;
    };
    output: {
      status: "released";
      lock_name: string;
      released_by: string;
      fencing_token?: number;
      granted_to: readonly string[] | null;
    };
  };
  /** List locks with holders or waiters, by name, a page at a time. */
  "locks.list": {
    input: {
      prefix?: string | undefined;
      after?: string | undefined;
      limit?: number | undefined;
      consistency?: "linearizable" | "local" | undefined;
    };
    output: {
      node_id: string;
      raft_state: string;
      leader: string | null;
      current_leader: string | null;
      is_leader: boolean;
      locks: Record<string, ListedLock>;
      lock_table: Record<string, ListedLock>;
      wait_for_graph: Record<string, readonly string[]>;
      next?: string;
      as_of_index: number;
    };
  };
  /** Acquire several locks atomically, waiting up to `timeout` seconds (rule L6). */
  "locks.acquireAll": {
    input: {
      locks: readonly { name: string; lock_type?: "exclusive" | "shared" | undefined }[];
      /** In seconds. */
      timeout?: number | undefined;
      owner?: string | undefined;
      session?: string | undefined;
      /** In seconds. */
      ttl?: number | undefined;
    };
    output: {
      status: "acquired";
      locks: readonly {
        lock_name: string;
        lock_type: "exclusive" | "shared";
        fencing_token: number;
        expires_in_ms: number;
      }[];
      owner: string;
      session: string;
      leader: string | null;
      term: number;
    };
  };
  /** Acquire permits of a semaphore, waiting up to `timeout` seconds for them. */
  "semaphores.acquire": {
    input: {
      semaphore: string;
      permits?: number | undefined;
      limit: number;
      /** In seconds. */
      timeout?: number | undefined;
      owner?: string | undefined;
      session?: string | undefined;
      /** In seconds. */
      ttl?: number | undefined;
    };
    output: {
      status: "acquired";
      semaphore: string;
      permits: number;
      limit: number;
      slots: readonly number[];
      owner: string;
      fencing_token: number;
      session: string;
      expires_in_ms: number;
      leader: string | null;
      term: number;
    };
  };
  /** Get a semaphore's holders and waiters. */
  "semaphores.inspect": {
    input: { semaphore: string; consistency?: "linearizable" | "local" | undefined };
    output: {
      semaphore: string;
      limit: number | null;
      available: number | null;
      holders: PermitHolders;
      queue: readonly { owner: string; permits: number; waiting_for_ms: number }[];
      as_of_index: number;
    };
  };
  /** Release all permits of one holder; with `fencing_token`, only those of that grant. */
  "semaphores.release": {
    input: {
      semaphore: string;
      owner?: string | undefined;
      session?: string | undefined;
      fencing_token?: number | undefined;
    };
    output: {
      status: "released";
      semaphore: string;
      released_by: string;
      fencing_token?: number;
      granted_to: readonly string[] | null;
    };
  };
  /** List semaphores with their holders and waiters, by name, a page at a time. */
  "semaphores.list": {
    input: {
      prefix?: string | undefined;
      after?: string | undefined;
      limit?: number | undefined;
      consistency?: "linearizable" | "local" | undefined;
    };
    output: {
      semaphores: readonly {
        semaphore: string;
        limit: number | null;
        available: number | null;
        holders: PermitHolders;
        queue: readonly { owner: string; permits: number; waiting_for_ms: number }[];
      }[];
      next?: string;
      as_of_index: number;
    };
  };
  /** Open a session. Its id is a secret that no other operation reveals. */
  "sessions.open": {
    input: {
      /** In seconds. */
      ttl?: number | undefined;
      name?: string | undefined;
    };
    output: { session: string; expires_in_ms: number };
  };
  /** Renew a session and all its holds for another TTL, and check that it still has the named ones. */
  "sessions.renew": {
    input: { session: string; locks?: readonly string[] | undefined; semaphores?: readonly string[] | undefined };
    output: {
      session: string;
      expires_in_ms: number;
      locks?: readonly { lock_name: string; fencing_token: number | null }[];
      semaphores?: readonly { semaphore: string; fencing_token: number | null }[];
    };
  };
  /** Close a session and release its locks and permits. */
  "sessions.close": {
    input: { session: string };
    output: {
      status: "released";
      session: string;
      released: readonly string[];
      released_semaphores: readonly string[];
    };
  };
  /** List sessions in the order of opening, a page at a time, without their ids. */
  "sessions.list": {
    input: {
      after?: string | undefined;
      limit?: number | undefined;
      consistency?: "linearizable" | "local" | undefined;
    };
    output: {
      sessions: readonly { session: string; ttl_ms: number; expires_in_ms: number; holds: number; waiters: number }[];
      next?: string;
      as_of_index: number;
    };
  };
  /** Accept a fencing token unless the resource has seen a larger one (rule L3). */
  "fences.check": {
    input: { resource: string; token: number };
    output: { accepted: true; highest: number };
  };
  /** Get the first page of locks, as sampled within the last half second. */
  "locks.overview": {
    input: Record<string, never>;
    output: { locks: Record<string, ListedLock>; wait_for_graph: Record<string, readonly string[]>; next?: string };
  };
}

export const lockRoutes: Record<keyof LockOperations, Route> = {
  "locks.acquire": { method: "POST", path: "/lock/{lock_name}", wait: ["timeout", 10], takesKey: true },
  "locks.inspect": { method: "GET", path: "/lock/{lock_name}", wait: ["wait", 0], isRead: true },
  "locks.release": { method: "DELETE", path: "/lock/{lock_name}", takesKey: true },
  "locks.list": { method: "GET", path: "/locks", isRead: true },
  "locks.acquireAll": { method: "POST", path: "/locks", wait: ["timeout", 10], takesKey: true },
  "semaphores.acquire": { method: "POST", path: "/semaphore/{semaphore}", wait: ["timeout", 10], takesKey: true },
  "semaphores.inspect": { method: "GET", path: "/semaphore/{semaphore}", isRead: true },
  "semaphores.release": { method: "DELETE", path: "/semaphore/{semaphore}", takesKey: true },
  "semaphores.list": { method: "GET", path: "/semaphores", isRead: true },
  "sessions.open": { method: "POST", path: "/session", takesKey: true },
  "sessions.renew": { method: "PUT", path: "/session/{session}", takesKey: true },
  "sessions.close": { method: "DELETE", path: "/session/{session}", takesKey: true },
  "sessions.list": { method: "GET", path: "/sessions", isRead: true },
  "fences.check": { method: "POST", path: "/fence/{resource}", takesKey: true },
  "locks.overview": { method: "GET", path: "/monitor/locks", isRead: true },
};
