import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";

/** Lower-case hexadecimal only: with a single valid encoding, any change to the text is detected. */
function hex(bytes: number) {
  return z.string().regex(new RegExp(`^[0-9a-f]{${2 * bytes}}$`), { error: `must be ${bytes} bytes in hexadecimal` });
}

export const Sha256Text = hex(32);
export const PublicKeyText = hex(32);
export const SignatureText = hex(64);
const Count = z.int().min(0);

const Signatures = z.array(z.strictObject({ node: z.string(), signature: SignatureText })).readonly();

/** A leaf's position in a Merkle tree and its inclusion path, from the leaf up (RFC 9162). */
const Place = z.strictObject({ index: Count, size: Count, path: z.array(Sha256Text).readonly() });

/** Proof that a quorum of validators committed the batch. */
export const CommitText = z.strictObject({ view: Count, batch: Count, digest: Sha256Text, signatures: Signatures });

/** The outcome of executing the batch, signed by at least f+1 validators. */
export const ExecutedText = z.strictObject({
  batch: Count,
  digest: Sha256Text,
  result_root: Sha256Text,
  chain_hash: Sha256Text,
  signatures: Signatures,
});

/** The bytes of an operation or result: as text if they are UTF-8, otherwise in hexadecimal. */
const Bytes = z.union([
  z.strictObject({ text: z.string() }),
  z.strictObject({ hex: z.string().regex(/^([0-9a-f]{2})*$/) }),
]);

/**
 * The client, identified by its own key or by a name that the node vouches for. If both are absent, the client is the
 * node itself.
 */
export const clientFields = {
  client: z.string().optional(),
  public_key: PublicKeyText.optional(),
  signature: SignatureText.optional(),
  timestamp: Count,
};

/** Proof of an entry, for a verifier that knows the validators of its batch. */
export const EntryText = z.strictObject({
  sequence: Count,
  /**
   * The node that received the request, and the number of the bundle (group of requests) in which that node submitted
   * it.
   */
  node: z.string(),
  bundle: Count,
  ...clientFields,
  operation: Bytes,
  result: Bytes,
  /** The batch's time, from the primary's clock. */
  time_ms: Count,
  in_bundle: Place,
  in_batch: Place,
  in_results: Place,
  in_history: Place,
  commit: CommitText,
  executed: ExecutedText,
});

/** The entries that changed the validators since the genesis, oldest first (rule P6). */
export const ChangesText = z.array(EntryText).min(1).max(limits.maxValidatorSets).readonly();

/** Proof of an entry. Verifying it needs only the genesis file and no trust in any node (rule P7). */
export const Certificate = EntryText.extend({ changes: ChangesText.optional() });

/** One of two conflicting votes by the same validator (rule P4). */
const VoteText = z.strictObject({
  type: z.enum(["prePrepare", "prepare", "commit"]),
  view: Count,
  batch: Count,
  digest: Sha256Text,
  signature: SignatureText,
});

export const EvidenceText = z.strictObject({
  node: z.string(),
  first: VoteText,
  second: VoteText,
  /** The number of the validator set in which the node signed. Absent for the first set, that of the genesis file. */
  validator_set: z.int().min(2).optional(),
});

/** A complete batch, for verifying the log from the start. */
export const BatchText = z.strictObject({
  batch: Count,
  time_ms: Count,
  commit: CommitText,
  bundles: z
    .array(
      z.strictObject({
        node: z.string(),
        number: Count,
        signature: SignatureText,
        requests: z.array(z.strictObject({ ...clientFields, operation: Bytes })).readonly(),
      }),
    )
    .readonly(),
  /** For each entry, the position of its request and its result. */
  results: z.array(z.strictObject({ sequence: Count, bundle: Count, request: Count, result: Bytes })).readonly(),
  executed: ExecutedText.optional(),
});
