import type { CacheBackend } from "../../../src/node/engine/cache/cache-backend.ts";

/** The cache methods available over every transport, including HTTP. */
export type TestedCache = Pick<CacheBackend, "read" | "write" | "remove" | "invalidate"> &
  Partial<Pick<CacheBackend, "peek" | "recall" | "remember" | "statistics">>;

export interface CacheNodes extends AsyncDisposable {
  /** The nodes of one cluster. The suite writes to one and reads from the others. A node may be repeated. */
  readonly nodes: readonly TestedCache[];
}

/** A cache under test. */
export interface CacheSubject {
  readonly name: string;
  /** Called once. The tests share the cache but use separate keys. */
  open(): Promise<CacheNodes>;
}
