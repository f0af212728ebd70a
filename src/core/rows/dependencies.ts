/** The part of the shard's state that the store uses. */
export interface StoreDependencies {
  readonly limits: {
    readonly pageBytes: number;
    readonly maxJobEventBytes: number;
    readonly maxShardEventBytes: number;
  };
  readonly featureLevel: number;
  /** The id of the newest page. */
  readonly pageCounter: number;
  /** Receives the pages that are read from a snapshot. */
  readonly pages: { put(id: number, content: Uint8Array): void };
  /** Stores a page under an id that was never used before. */
  store(content: Uint8Array): number;
  load(id: number): Uint8Array;
  /** Like `load`, but keeps the last few pages in memory. */
  loadBodies(id: number): Uint8Array;
  drop(id: number): void;
  /** Adds a change to the state hash. */
  note(a: number, b: number, c: number): void;
}
