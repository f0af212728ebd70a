import { assert } from "../kernel/assert.ts";
import type { Sha256 } from "../kernel/digest.ts";
import { type MerkleLevels, merkleLevels, pathIn } from "../pbft/merkle.ts";
import { bundleLeaf } from "../pbft/content.ts";
import type { CommitCertificate, ExecutedCertificate, ReplicaId, PbftRequest } from "../pbft/types.ts";
import { resultLeaf } from "./entries.ts";
import type { BatchExecution } from "./ledger.ts";

/** A Merkle inclusion proof: a leaf's index, the tree's size and the sibling hashes up to the root. */
export interface InclusionProof {
  readonly index: number;
  readonly size: number;
  readonly path: readonly Uint8Array[];
}

/**
 * Proves that a request was ordered as a given entry with a given result (rule P7). `Verifier` checks it with only the
 * validators' public keys.
 */
export interface EntryProof {
  readonly sequence: number;
  readonly request: PbftRequest;
  readonly result: Uint8Array;
  /** The node that received the request. For a client that has no key, this node attests the client's name. */
  readonly node: ReplicaId;
  /** The number of the bundle (a group of requests signed by `node`) that contains the request. */
  readonly bundle: number;
  /** The batch's time, from the primary's wall clock. */
  readonly timeMs: number;
  /** `inBundle` and `inBatch` lead from the request to the digest in `commit`. */
  readonly inBundle: InclusionProof;
  readonly inBatch: InclusionProof;
  /** `inResults` and `inHistory` lead from the result to the chain hash in `executed`. */
  readonly inResults: InclusionProof;
  readonly inHistory: InclusionProof;
  readonly commit: CommitCertificate;
  /** Certifies the outcome of the entry's batch, or of a later batch. */
  readonly executed: ExecutedCertificate;
  /**
   * One proof for each change of validators before the batch of `executed`, oldest first. Absent in the first validator
   * set, and in the nested proofs themselves.
   */
  readonly changes?: readonly EntryProof[] | undefined;
}

/** Builds proofs for the entries of one batch, and caches its Merkle trees. */
export class BatchProver {
  private readonly requests = new Map<number, MerkleLevels>();
  private bundles: MerkleLevels | undefined;
  private results: MerkleLevels | undefined;

  constructor(
    private readonly sha256: Sha256,
    private readonly execution: Pick<BatchExecution, "results" | "body" | "firstSequence">,
  ) {}

  /** `certificates.inHistory` must lead from the batch to the chain hash in `certificates.executed`. */
  prove(sequence: number, certificates: Pick<EntryProof, "commit" | "executed" | "inHistory">): EntryProof {
    const { results, body, firstSequence } = this.execution;
    const entry = results[sequence - firstSequence];
    const bundle = body.bundles[entry?.bundle ?? -1];
    const request = bundle?.requests[entry?.request ?? -1];
    assert(entry !== undefined && bundle !== undefined && request !== undefined, "the entry must be in this batch");
    this.bundles ??= merkleLevels(
      this.sha256,
      body.bundles.map(({ digest }) => bundleLeaf(this.sha256, digest)),
    );
    this.results ??= this.resultTree();
    return {
      sequence,
      request,
      result: entry.result,
      node: bundle.replica,
      bundle: bundle.number,
      timeMs: body.header.timeMs,
      inBundle: placeIn(this.requestTree(entry.bundle), entry.request),
      inBatch: placeIn(this.bundles, entry.bundle),
      inResults: placeIn(this.results, sequence - firstSequence),
      ...certificates,
    };
  }

  private resultTree(): MerkleLevels {
    const leaves = this.execution.results.map(({ sequence, result, bundle, request }) => {
      return resultLeaf(this.sha256, sequence, this.requestTree(bundle)[0]?.[request] as Uint8Array, result);
    });
    return merkleLevels(this.sha256, leaves);
  }

  private requestTree(bundle: number): MerkleLevels {
    let tree = this.requests.get(bundle);
    if (tree === undefined) {
      tree = merkleLevels(this.sha256, this.execution.body.bundles[bundle]?.leaves ?? []);
      this.requests.set(bundle, tree);
    }
    return tree;
  }
}

/** Builds a single proof. Use {@link BatchProver} for several entries of one batch. */
export function proveEntry(
  sha256: Sha256,
  execution: BatchExecution,
  sequence: number,
  certificates: Pick<EntryProof, "commit" | "executed" | "inHistory">,
): EntryProof {
  return new BatchProver(sha256, execution).prove(sequence, certificates);
}

function placeIn(levels: MerkleLevels, index: number): InclusionProof {
  return { index, size: levels[0]?.length ?? 0, path: pathIn(levels, index) };
}
