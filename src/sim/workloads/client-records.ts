import type { OperationFailure } from "../../node/engine/consensus/ingress.ts";
import type { ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { LockView, SemaphoreView } from "../../core/locks/types.ts";

/** One request of a client to one node, or one read. Times in virtual ms. */
export type ClientRecord = AttemptRecord | ReadRecord;

export interface AttemptRecord {
  readonly type: "attempt";
  /** The client's number. Each client has one request in flight at a time. */
  readonly client: number;
  readonly node: string;
  readonly command: ControlCommand;
  /** Attempts with the same key form one logical request. */
  readonly idempotencyKey: string | undefined;
  readonly fromMs: number;
  readonly toMs: number;
  readonly end: AttemptResult;
}

export type AttemptResult =
  | { readonly type: "answered"; readonly result: ControlResult }
  | { readonly type: "failed"; readonly failure: OperationFailure }
  /** The node is down. */
  | { readonly type: "refused" }
  /** Unknown outcome: the connection broke, or the client disconnected. */
  | { readonly type: "cut" | "gone" };

export interface ReadRecord {
  readonly type: "read";
  readonly client: number;
  readonly node: string;
  readonly view: LockView | SemaphoreView;
  readonly index: number;
  readonly leaseTimeMs: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** A run's client history, with the parameters that an external checker needs. */
export interface SimHistory {
  readonly nodes: readonly string[];
  readonly clients: number;
  readonly faults: Readonly<Record<string, number>>;
  /** In order of completion. */
  readonly records: readonly ClientRecord[];
  /** Each node's clock runs at a rate between `1 - clockSkew` and `1 + clockSkew`. */
  readonly clockSkew: number;
  /** How much earlier than promised a lease may expire, counted from its request. */
  readonly shortensMs: number;
  /** When the last fault ended. Undefined if the run failed before that. */
  readonly healedMs: number | undefined;
  readonly endMs: number;
}
