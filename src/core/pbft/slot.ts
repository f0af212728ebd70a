import type { Digest } from "../kernel/digest.ts";
import type {
  Batch,
  BatchHeader,
  CommitCertificate,
  DecidedBatch,
  Executed,
  Outcome,
  PreparedCertificate,
  ReplicaId,
  SignedVote,
  Vote,
} from "./types.ts";

/** The primary's proposal for one batch number. */
export interface Proposal {
  readonly view: number;
  readonly batch: number;
  readonly digest: Digest;
  readonly signature: Uint8Array;
  /** Undefined if the proposal came from a new-view message, which carries only the digest. */
  readonly header: BatchHeader | undefined;
  /** The new view mandates this batch, so the time and size checks do not apply. */
  readonly isChosen: boolean;
}

/**
 * A replica's state for one batch number, from its first message until a stable checkpoint covers it. The batch is
 * proposed, accepted, prepared, decided (committed) and executed.
 */
export class Slot {
  /**
   * The batch bodies that this replica voted for in any view. A later view may choose any of them, and other replicas
   * then fetch it from here. Timeouts double with each view, so the number of bodies is logarithmic in the time without
   * progress.
   */
  readonly bodies = new Map<Digest, Batch>();
  readonly recorded = new Set<Digest>();
  /** The bodies whose log record is durable. Invariant: a subset of `recorded`. */
  readonly durable = new Set<Digest>();

  /** The first proposal of the last entered view. */
  proposal: Proposal | undefined;
  /** This replica has validated the body and voted for it. */
  isAccepted = false;
  readonly prepares = new Map<ReplicaId, Vote>();
  readonly commits = new Map<ReplicaId, Vote>();

  /** The certificate from the latest view that prepared this batch. View-change messages include this certificate. */
  prepared: PreparedCertificate | undefined;
  decided: CommitCertificate | undefined;
  /** Undefined until this replica executes the batch. */
  outcome: Outcome | undefined;
  /** Each replica's first `executed` message. */
  readonly executed = new Map<ReplicaId, Executed>();

  /** The first vote per replica, type and view, kept to detect equivocation. */
  readonly seen = new Map<string, SignedVote>();
  /** Replicas whose conflicting votes have been broadcast in a witness message. */
  readonly reported = new Set<ReplicaId>();
  /** Redundant votes whose signatures were not checked. See `LazyVerification`. */
  readonly unverified = new Map<ReplicaId, Vote[]>();
  /** Replicas whose votes for this batch are always verified. */
  readonly mustVerify = new Set<ReplicaId>();

  /** When the body was last requested (or first found to be missing), and how often it has been requested. */
  readonly fetch: { atMs: number | undefined; tries: number } = { atMs: undefined, tries: 0 };

  constructor(readonly batch: number) {}

  /** Clears the votes when a new view starts. */
  reset(): void {
    this.proposal = undefined;
    this.isAccepted = false;
    this.prepares.clear();
    this.commits.clear();
    this.reported.clear();
    this.unverified.clear();
    this.mustVerify.clear();
  }

  /** The digest of the body that must be fetched, if any. */
  get missing(): Digest | undefined {
    const digest = this.decided?.digest ?? this.proposal?.digest;
    return digest === undefined || this.bodies.has(digest) ? undefined : digest;
  }

  /** The batch, once it is committed and its body is durable, so that it may be executed (rule D3). */
  get ready(): DecidedBatch | undefined {
    const { decided: certificate } = this;
    if (certificate === undefined || !this.durable.has(certificate.digest)) return undefined;
    const body = this.bodies.get(certificate.digest);
    return body === undefined ? undefined : { certificate, body };
  }
}
