import type { Digest } from "../kernel/digest.ts";

/**
 * The messages of PBFT (Castro & Liskov, "Practical Byzantine Fault Tolerance", OSDI 1999, and "… and Proactive
 * Recovery", TOCS 2002). The papers' sequence number n is the *batch* number here; entries are numbered separately
 * (rule P9).
 */

/** A replica's index in its validator set: 0…n−1, as in the papers. */
export type ReplicaId = number;

/** One replica's signature on the enclosing statement. */
export interface Signature {
  readonly replica: ReplicaId;
  readonly signature: Uint8Array;
}

/** A client is either a name that the receiving node vouches for, or a public key. */
export type Client =
  | { readonly type: "vouched"; readonly name: string }
  | { readonly type: "signed"; readonly publicKey: Uint8Array; readonly signature: Uint8Array };

export interface PbftRequest {
  readonly client: Client;
  /** At least 1, and increasing per client. Used for deduplication (rule P8). */
  readonly timestamp: number;
  /** The bytes as received, opaque to the protocol. */
  readonly operation: Uint8Array;
}

/**
 * Requests that one node received and signs together, because a signature costs about a hundred hashes. In the papers'
 * terms, the node is the client and the bundle number is its timestamp.
 */
export interface Bundle extends Signature {
  /** Each node numbers its bundles consecutively from 1. They are executed in that order. */
  readonly number: number;
  readonly requests: readonly PbftRequest[];
  /** Computed by the decoder, never taken from the sender. */
  readonly digest: Digest;
  /** The requests' Merkle leaves, cached for execution and proofs. */
  readonly leaves: readonly Uint8Array[];
  /** Approximate encoded size in bytes. */
  readonly size: number;
}

/** The part of a batch that a pre-prepare carries. Backups already have the bundles, or fetch them. */
export interface BatchHeader {
  /** The primary's wall clock (rule P8). */
  readonly timeMs: number;
  readonly bundles: readonly Digest[];
}

export interface Batch {
  readonly header: BatchHeader;
  readonly bundles: readonly Bundle[];
  /** The header's digest. */
  readonly digest: Digest;
}

/** The result of executing a batch. It is the same on all honest replicas. */
export interface Outcome {
  /** The batch's digest. */
  readonly digest: Digest;
  /** Merkle root of the batch's results. */
  readonly resultRoot: Digest;
  /** Merkle root of all batches executed so far. */
  readonly chainHash: Digest;
}

/**
 * A pre-prepare and quorum − 1 matching prepares from distinct backups. No other digest can be prepared for this view
 * and batch.
 */
export interface PreparedCertificate {
  readonly view: number;
  readonly batch: number;
  readonly digest: Digest;
  /** The primary's signature. */
  readonly prePrepare: Uint8Array;
  readonly prepares: readonly Signature[];
}

/** A quorum of matching commits, which make the batch final. */
export interface CommitCertificate {
  readonly view: number;
  readonly batch: number;
  readonly digest: Digest;
  readonly commits: readonly Signature[];
}

/** Matching signed outcomes: f+1 certify a result, and a quorum can form a stable checkpoint (rule P7). */
export interface ExecutedCertificate {
  readonly batch: number;
  readonly outcome: Outcome;
  readonly executed: readonly Signature[];
}

/** A committed batch with its certificate, so the receiver need not trust the sender. */
export interface DecidedBatch {
  readonly certificate: CommitCertificate;
  readonly body: Batch;
}

/** A replica's vote for a digest at one view and batch number. */
export interface SignedVote extends Signature {
  readonly type: "prePrepare" | "prepare" | "commit";
  readonly view: number;
  readonly batch: number;
  readonly digest: Digest;
}

export interface Vote extends SignedVote {
  readonly type: "prepare" | "commit";
}

/** Signed by the primary of its view. */
export interface PrePrepare {
  readonly type: "prePrepare";
  readonly view: number;
  readonly batch: number;
  readonly header: BatchHeader;
  readonly digest: Digest;
  readonly signature: Uint8Array;
}

export interface Executed extends Signature {
  readonly type: "executed";
  readonly batch: number;
  readonly outcome: Outcome;
}

/** Requests a change to `view`, and lists the batches that the new view must preserve (OSDI 1999 §4.4). */
export interface ViewChange extends Signature {
  readonly type: "viewChange";
  readonly view: number;
  /** Undefined before the first stable checkpoint. */
  readonly stable: ExecutedCertificate | undefined;
  /** The latest certificate of each batch after `stable`, in order. */
  readonly prepared: readonly PreparedCertificate[];
}

/** A pre-prepare in a new-view message. The batch's body may have to be fetched. */
export interface Chosen {
  readonly batch: number;
  readonly digest: Digest;
  readonly signature: Uint8Array;
}

/** Signed by the primary of `view`. */
export interface NewView {
  readonly type: "newView";
  readonly view: number;
  readonly viewChanges: readonly ViewChange[];
  readonly chosen: readonly Chosen[];
  readonly signature: Uint8Array;
}

/** A replica's progress, which tells others what to resend. It is unsigned: a false status harms only its sender. */
export interface Status {
  readonly type: "status";
  readonly view: number;
  /** The replica has requested `view` but not entered it. */
  readonly changing: boolean;
  /** `stable`, `executed` and `certified` are the last batch numbers to reach each stage. */
  readonly stable: number;
  readonly executed: number;
  readonly certified: number;
}

/** Two conflicting votes by one replica (rule P4). A third party can verify them at any time. */
export interface Evidence {
  readonly first: SignedVote;
  readonly second: SignedVote;
  /** The number of the validator set in which the votes were signed, if that is not the current set. */
  readonly set?: number;
}

export type Message =
  | { readonly type: "bundle"; readonly bundle: Bundle }
  | PrePrepare
  | Vote
  | Executed
  | ViewChange
  | NewView
  | Status
  /** Asks for the body of a batch. */
  | { readonly type: "fetch"; readonly batch: number; readonly digest: Digest }
  | { readonly type: "body"; readonly batch: number; readonly body: Batch }
  /** Asks for committed batches, starting at `from`. */
  | { readonly type: "catchUp"; readonly from: number }
  | { readonly type: "decided"; readonly batches: readonly DecidedBatch[] }
  /** A stable checkpoint or, if the sender cannot sign, the sender's newest certificate of an outcome. */
  | { readonly type: "stable"; readonly certificate: ExecutedCertificate }
  /** Relays votes for the receiver to compare with its own records, which may reveal equivocation or a rollback. */
  | { readonly type: "witness"; readonly votes: readonly SignedVote[] }
  | { readonly type: "evidence"; readonly evidence: Evidence };
