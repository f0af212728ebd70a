import type { Digest, Sha256 } from "../kernel/digest.ts";
import { rootOfPath } from "../pbft/merkle.ts";
import { batchDigest, bundleDigest, bundleLeaf, requestLeaf } from "../pbft/content.ts";
import { Certificates } from "../pbft/certificates.ts";
import { type SignatureCheck, RequiredSignatures } from "../pbft/required-signatures.ts";
import { isEvidence } from "../pbft/conflicts.ts";
import { requestBytes } from "../pbft/statement.ts";
import type { Bundle, CommitCertificate, Evidence, ExecutedCertificate } from "../pbft/types.ts";
import { Validators } from "../pbft/validators.ts";
import { batchLeaf, resultLeaf } from "./entries.ts";
import type { EntryProof, InclusionProof } from "./proof.ts";
import { changeIn, changeResult, firstSet, type ValidatorSet } from "./validator-sets.ts";

/** The root of trust, from the genesis file (rule P6). */
export interface Genesis {
  readonly clusterId: Digest;
  readonly validatorSet: number;
  /** The validators' public keys, indexed by replica id. */
  readonly keys: readonly Uint8Array[];
  readonly nodes?: readonly string[];
  /** Signs changes of validators. Without it, no change is valid. */
  readonly operatorKey?: Uint8Array | undefined;
  /** The last entry of the ledger that this one continues. */
  readonly sequenceBefore?: number | undefined;
}

/** The cryptographic primitives that verification needs. */
export interface Verification {
  readonly sha256: Sha256;
  readonly isSigned: (publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array) => boolean;
}

/** Why a proof is invalid. */
export type Flaw =
  /** The certificate has too few signatures, or an invalid one. */
  | "not_committed"
  | "not_executed"
  /** The client's signature is invalid. */
  | "not_asked"
  /** The Merkle path does not lead to the signed digest. */
  | "other_request"
  | "other_result"
  /** The proof's changes of validators do not lead from the genesis file to the set that ordered the batch. */
  | "other_validators";

/** The fields of an entry that are needed to tell whether it changes the validators. */
export type ChangeEntry = Pick<EntryProof, "sequence" | "request" | "result" | "timeMs" | "commit">;

/** Verifies proofs, certificates and evidence against the keys of one validator set, by default the genesis file's. */
export class Verifier {
  private readonly certificates: Certificates;
  private readonly required: RequiredSignatures;

  constructor(
    readonly genesis: Genesis,
    private readonly verification: Verification,
    readonly set: ValidatorSet = {
      ...firstSet({ nodes: genesis.nodes ?? [], keys: genesis.keys }),
      number: genesis.validatorSet,
    },
  ) {
    const validators = new Validators(set.keys.length);
    const realm = { clusterId: genesis.clusterId, validatorSet: set.number };
    this.certificates = new Certificates(validators);
    this.required = new RequiredSignatures(realm, validators, verification.sha256);
  }

  /** @returns undefined if the proof is valid */
  flawOf(proof: EntryProof): Flaw | undefined {
    const { changes = [], commit } = proof;
    // The set that certifies the history may be later than the one that ordered the entry. For example, when a ledger
    // ends and a successor continues it, its final certificate covers the entries of all its sets.
    const earlier = changes.findLastIndex((link) => link.commit.batch < commit.batch) + 1;
    const ordering = this.after(changes.slice(0, earlier));
    const certifying = ordering?.after(changes.slice(earlier));
    return ordering === undefined || certifying === undefined
      ? "other_validators"
      : ordering.flawInSet(proof, certifying);
  }

  /** Follows a chain of validator changes. @returns the verifier of the last set, or undefined if a link is invalid */
  after(changes: readonly EntryProof[]): Verifier | undefined {
    return changes.reduce<Verifier | undefined>((verifier, link) => {
      return verifier?.flawInSet(link) === undefined ? verifier?.successor(link) : undefined;
    }, this);
  }

  /**
   * The verifier of the next set, if the entry is a change that took effect. The caller must have verified the entry.
   */
  successor({ sequence, request, result, timeMs, commit }: ChangeEntry): Verifier | undefined {
    const change = changeIn(request, this.genesis.operatorKey);
    const number = this.set.number + 1;
    if (change?.replaces !== this.set.number || result.toHex() !== changeResult(number).toHex()) return undefined;
    const { nodes, keys } = change;
    const set = { number, nodes, keys, start: commit.batch, change: sequence, sinceMs: timeMs };
    return new Verifier(this.genesis, this.verification, set);
  }

  private flawInSet(proof: EntryProof, certifying: Verifier = this): Flaw | undefined {
    const { sha256 } = this.verification;
    const { request, commit, executed, inBundle, inBatch } = proof;
    if (this.set.start > 0 && commit.batch <= this.set.start) return "other_validators";
    if (!this.isCommitted(commit)) return "not_committed";
    if (certifying !== this && executed.batch <= certifying.set.start) return "other_validators";
    if (!certifying.isExecuted(executed)) return "not_executed";
    if (!this.isSignedOrVouched(proof)) return "not_asked";
    const leaf = requestLeaf(sha256, request);
    const requests = rootOf(sha256, leaf, inBundle);
    if (requests === undefined) return "other_request";
    const bundle = bundleDigest(sha256, { replica: proof.node, number: proof.bundle }, inBundle.size, requests);
    const bundles = rootOf(sha256, bundleLeaf(sha256, bundle), inBatch);
    if (bundles === undefined || batchDigest(sha256, proof.timeMs, inBatch.size, bundles) !== commit.digest) {
      return "other_request";
    }
    return this.chainHashOf(proof, leaf) === executed.outcome.chainHash ? undefined : "other_result";
  }

  /** Computes the chain hash that the proof implies. */
  private chainHashOf(proof: EntryProof, request: Uint8Array): Digest | undefined {
    const { sha256 } = this.verification;
    const { sequence, result, inResults, inHistory, commit, executed } = proof;
    const { batch, digest } = commit;
    const results = rootOf(sha256, resultLeaf(sha256, sequence, request, result), inResults);
    if (results === undefined || inHistory.index !== batch - 1 || inHistory.size !== executed.batch) return undefined;
    const firstSequence = sequence - inResults.index;
    if (firstSequence < 1) return undefined;
    const summary = { batch, digest, resultRoot: results.toHex(), firstSequence, entries: inResults.size };
    return rootOf(sha256, batchLeaf(sha256, summary), inHistory)?.toHex();
  }

  isCommitted(certificate: CommitCertificate): boolean {
    return this.certificates.isCommitted(certificate) && this.areValid(this.required.ofCommitted(certificate));
  }

  /** Whether f+1 validators, and thus an honest one, signed the outcome. */
  isExecuted(certificate: ExecutedCertificate): boolean {
    return this.certificates.isExecuted(certificate) && this.areValid(this.required.ofExecuted(certificate));
  }

  /** Whether the bundle has valid signatures from its node and from each of its clients that has a key. */
  isRequested(bundle: Bundle): boolean {
    return this.areValid(this.required.ofBundle(bundle));
  }

  /** Whether the evidence proves that a validator equivocated (rule P4). */
  isProven(evidence: Evidence): boolean {
    const { first, second } = evidence;
    return isEvidence(evidence) && this.areValid([this.required.ofVote(first), this.required.ofVote(second)]);
  }

  private isSignedOrVouched({ request }: EntryProof): boolean {
    const { client, timestamp, operation } = request;
    if (client.type === "vouched") return true;
    const bytes = requestBytes(this.genesis.clusterId, timestamp, operation);
    return this.areValid([{ signer: client.publicKey, bytes, signature: client.signature }]);
  }

  private areValid(checks: readonly SignatureCheck[]): boolean {
    return checks.every(({ signer, bytes, signature }) => {
      const key = typeof signer === "number" ? this.set.keys[signer] : signer;
      return key !== undefined && this.verification.isSigned(key, bytes, signature);
    });
  }
}

function rootOf(sha256: Sha256, leaf: Uint8Array, place: InclusionProof): Uint8Array | undefined {
  return rootOfPath(sha256, leaf, place, place.path);
}
