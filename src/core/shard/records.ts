import { type Hashed, hashNumber } from "../kernel/hash-table.ts";
import type { Timed } from "../machine/deadlines.ts";
import { KeyRecord, OperationWindow } from "../machine/deduplication.ts";
import type { OwnShardCommand } from "./commands.ts";
import type { KeptReply } from "./results.ts";

// What a shard remembers of requests, to answer their retries (rule Q1).

/** The result of a request with an id. */
export interface KeptResult {
  /** A hash that tells whether a retry is the same kind of command: see `shapeOf`. */
  readonly shape: number;
  readonly result: KeptReply;
}

/**
 * The stored results of one client's requests, from its *floor* upwards: the lowest sequence that the client may still
 * retry (rule Q1).
 */
export class RequestClient implements Timed, Hashed<RequestClient, number> {
  readonly kind = "client";
  readonly hash: number;
  chained: RequestClient | undefined = undefined;
  heapIndex = -1;
  deadlineMs = 0;
  readonly window = new OperationWindow<KeptResult>();
  /** What this client's results contribute to `ShardState.requestResults`. */
  weight = 0;

  constructor(
    readonly serial: number,
    /** The client's id. */
    readonly key: number,
  ) {
    this.hash = hashNumber(key);
  }
}

/**
 * An idempotency key. No command that takes a key ever waits, so the record is created together with its result.
 */
export class ShardKey extends KeyRecord {
  constructor(
    { key, fingerprint }: Pick<KeyRecord, "key" | "fingerprint">,
    serial: number,
    readonly result: KeptReply,
  ) {
    super(key, fingerprint, serial);
  }
}

export type KeyClaim = Pick<KeyRecord, "key" | "fingerprint"> & { readonly command: OwnShardCommand };
