import type { Digest } from "../kernel/digest.ts";
import type {
  Batch,
  Bundle,
  CommitCertificate,
  Evidence,
  ExecutedCertificate,
  NewView,
  PreparedCertificate,
  ViewChange,
} from "./types.ts";

/**
 * The state that a replica logs so that, after a crash, it never contradicts itself (rules D3, P5) and can still prove
 * what it prepared.
 *
 * A message is sent only after all earlier records are durable, and each message follows from a record. Bundles, view
 * changes and new views are logged directly. Pre-prepares and prepares follow from `accepted`, commits from `prepared`,
 * and outcomes from the `decided` records. Signatures are deterministic, so a resent message is identical.
 */
export type LedgerRecord =
  | { readonly type: "bundle"; readonly bundle: Bundle }
  | { readonly type: "viewChange"; readonly viewChange: ViewChange }
  | { readonly type: "entered"; readonly newView: NewView }
  | ({ readonly type: "accepted" } & Accepted)
  | { readonly type: "body"; readonly batch: number; readonly body: Batch }
  | { readonly type: "prepared"; readonly certificate: PreparedCertificate }
  | { readonly type: "decided"; readonly certificate: CommitCertificate }
  | { readonly type: "stable"; readonly certificate: ExecutedCertificate }
  /**
   * The newest outcome with f+1 signatures. If no validator ever signs again, it is the only proof of the entries after
   * the stable checkpoint.
   */
  | { readonly type: "certified"; readonly certificate: ExecutedCertificate }
  | { readonly type: "evidence"; readonly evidence: Evidence }
  /** The replica has lost records or was proven to have equivocated, and never signs again. */
  | { readonly type: "silenced" }
  /**
   * Names the validator set, which orders the batches after `start`. This record follows each `renewal` record, except
   * in the first set.
   */
  | { readonly type: "set"; readonly number: number; readonly start: number }
  /**
   * Starts a rewrite of all records that are still needed, which compacts the log. Earlier records can be deleted once
   * the node has stored the executed batches that the stable checkpoint covers.
   */
  | { readonly type: "renewal" };

/** A pre-prepare that this replica made or voted for. */
export interface Accepted {
  readonly view: number;
  readonly batch: number;
  readonly digest: Digest;
  /** The primary's signature. */
  readonly signature: Uint8Array;
}
