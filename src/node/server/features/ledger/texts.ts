import type { z } from "zod";
import type {
  BatchText,
  Certificate,
  clientFields,
  CommitText,
  EntryText,
  EvidenceText,
  ExecutedText,
} from "../../../../api/ledger/certificate.ts";
import type { KeptBatch } from "../../../engine/ledger/ledger-store.ts";
import type { Sha256 } from "../../../../core/kernel/digest.ts";
import type { LoggedBatch } from "../../../../core/ledger/log-verifier.ts";
import type { EntryProof, InclusionProof } from "../../../../core/ledger/proof.ts";
import { readChange, type ValidatorSet } from "../../../../core/ledger/validator-sets.ts";
import { makeBatch, makeBundle } from "../../../../core/pbft/content.ts";
import type {
  Client,
  CommitCertificate,
  Evidence,
  ExecutedCertificate,
  PbftRequest,
  Signature,
  SignedVote,
} from "../../../../core/pbft/types.ts";

/** The node names of a validator set. The set orders the batches after batch `start`. */
export type NamedSet = Pick<ValidatorSet, "nodes" | "start">;

/** Converts certificates to and from their JSON form, which has node names for replica ids and strings for bytes. */
export class LedgerTexts {
  /**
   * @param initialValidators the names in the genesis file
   * @param earlier returns the `LedgerTexts` of the earlier ledger that holds an entry, because that ledger's
   * validators may be other nodes
   */
  constructor(
    private readonly initialValidators: readonly string[],
    private readonly sets: readonly NamedSet[] = [],
    private readonly earlier?: (sequence: number) => LedgerTexts | undefined,
  ) {}

  certificate(proof: EntryProof): z.input<typeof Certificate> {
    const earlier = this.earlier?.(proof.sequence);
    if (earlier !== undefined) return earlier.certificate(proof);
    const { changes = [] } = proof;
    if (changes.length === 0) return this.entry(proof);
    const sets = changes.map(setAfter);
    const texts = new LedgerTexts(this.initialValidators, sets);
    return { ...texts.entry(proof), changes: changes.map((change) => texts.entry(change)) };
  }

  readCertificate(text: z.output<typeof Certificate>): EntryProof {
    if (text.changes === undefined) return this.readEntry(text);
    const changes = this.readChanges(text.changes);
    return { ...new LedgerTexts(this.initialValidators, changes.map(setAfter)).readEntry(text), changes };
  }

  /** Parses a chain of validator changes in order, because each change defines the set that signs the next one. */
  readChanges(changes: readonly z.output<typeof EntryText>[]): EntryProof[] {
    const sets: NamedSet[] = [];
    const texts = new LedgerTexts(this.initialValidators, sets);
    return changes.map((text) => {
      const change = texts.readEntry(text);
      sets.push(setAfter(change));
      return change;
    });
  }

  entry(proof: EntryProof): z.input<typeof EntryText> {
    const { sequence, node, bundle, request, result, timeMs, commit, executed } = proof;
    return {
      sequence,
      node: this.nameOf(node, commit.batch),
      bundle,
      ...clientText(request),
      operation: toTextOrHex(request.operation),
      result: toTextOrHex(result),
      time_ms: timeMs,
      in_bundle: placeText(proof.inBundle),
      in_batch: placeText(proof.inBatch),
      in_results: placeText(proof.inResults),
      in_history: placeText(proof.inHistory),
      commit: this.commit(commit),
      executed: this.executed(executed),
    };
  }

  private readEntry(text: z.output<typeof EntryText>): EntryProof {
    return {
      sequence: text.sequence,
      request: readRequest(text),
      result: readBytes(text.result),
      node: this.placeOf(text.node, text.commit.batch),
      bundle: text.bundle,
      timeMs: text.time_ms,
      inBundle: readPlace(text.in_bundle),
      inBatch: readPlace(text.in_batch),
      inResults: readPlace(text.in_results),
      inHistory: readPlace(text.in_history),
      commit: this.readCommit(text.commit),
      executed: this.readExecuted(text.executed),
    };
  }

  batch({ batch, commit, body, results, executed }: KeptBatch): z.input<typeof BatchText> {
    return {
      batch,
      time_ms: body.header.timeMs,
      commit: this.commit(commit),
      bundles: body.bundles.map(({ replica, number, signature, requests }) => ({
        node: this.nameOf(replica, batch),
        number,
        signature: signature.toHex(),
        requests: requests.map((request) => ({ ...clientText(request), operation: toTextOrHex(request.operation) })),
      })),
      results: results.map(({ sequence, bundle, request, result }) => {
        return { sequence, bundle, request, result: toTextOrHex(result) };
      }),
      ...(executed && { executed: this.executed(executed) }),
    };
  }

  readBatch(text: z.output<typeof BatchText>, sha256: Sha256): LoggedBatch {
    const bundles = text.bundles.map(({ node, number, signature, requests }) => {
      const signed = { replica: this.placeOf(node, text.batch), number, signature: Uint8Array.fromHex(signature) };
      return makeBundle(sha256, { ...signed, requests: requests.map(readRequest) });
    });
    return {
      commit: this.readCommit(text.commit),
      body: makeBatch(sha256, text.time_ms, bundles),
      results: text.results.map(({ result, ...place }) => ({ ...place, result: readBytes(result) })),
      executed: text.executed && this.readExecuted(text.executed),
    };
  }

  /** @param present the number of the present validator set */
  evidence({ first, second, set }: Evidence, present = 1): z.input<typeof EvidenceText> {
    const votes = { node: this.nameOf(first.replica), first: voteText(first), second: voteText(second) };
    const number = set ?? present;
    return number === 1 ? votes : { ...votes, validator_set: number };
  }

  readEvidence({ node, first, second }: z.output<typeof EvidenceText>): Evidence {
    const replica = this.placeOf(node);
    const read = (vote: typeof first): SignedVote => ({
      ...vote,
      replica,
      signature: Uint8Array.fromHex(vote.signature),
    });
    return { first: read(first), second: read(second) };
  }

  /** @param batch chooses the validator set, by default the last one */
  nameOf(replica: number, batch?: number): string {
    return this.nodesOf(batch)[replica] ?? String(replica);
  }

  private nodesOf(batch = Infinity): readonly string[] {
    return this.sets.findLast(({ start }) => start < batch)?.nodes ?? this.initialValidators;
  }

  private commit({ view, batch, digest, commits }: CommitCertificate): z.input<typeof CommitText> {
    return { view, batch, digest, signatures: this.signatures(commits, batch) };
  }

  private readCommit({ signatures, ...place }: z.output<typeof CommitText>): CommitCertificate {
    return { ...place, commits: this.readSignatures(signatures, place.batch) };
  }

  private executed({ batch, outcome, executed }: ExecutedCertificate): z.input<typeof ExecutedText> {
    const { digest, resultRoot, chainHash } = outcome;
    return {
      batch,
      digest,
      result_root: resultRoot,
      chain_hash: chainHash,
      signatures: this.signatures(executed, batch),
    };
  }

  private readExecuted(text: z.output<typeof ExecutedText>): ExecutedCertificate {
    const { batch, digest, result_root: resultRoot, chain_hash: chainHash, signatures } = text;
    return { batch, outcome: { digest, resultRoot, chainHash }, executed: this.readSignatures(signatures, batch) };
  }

  private signatures(signatures: readonly Signature[], batch: number) {
    return signatures.map(({ replica, signature }) => ({
      node: this.nameOf(replica, batch),
      signature: signature.toHex(),
    }));
  }

  private readSignatures(texts: z.output<typeof CommitText>["signatures"], batch: number): Signature[] {
    return texts.map(({ node, signature }) => {
      return { replica: this.placeOf(node, batch), signature: Uint8Array.fromHex(signature) };
    });
  }

  /** An unknown node maps to an index without a key, so its signatures fail verification. */
  private placeOf(node: string, batch?: number): number {
    const nodes = this.nodesOf(batch);
    const place = nodes.indexOf(node);
    return place < 0 ? nodes.length : place;
  }
}

function setAfter({ request, commit }: EntryProof): NamedSet {
  return { nodes: readChange(request.operation)?.nodes ?? [], start: commit.batch };
}

export function clientText({ client, timestamp }: PbftRequest): z.input<z.ZodObject<typeof clientFields>> {
  if (client.type === "signed") {
    return { public_key: client.publicKey.toHex(), signature: client.signature.toHex(), timestamp };
  }
  return client.name === "" ? { timestamp } : { client: client.name, timestamp };
}

function readRequest(
  text: z.output<z.ZodObject<typeof clientFields>> & { readonly operation: { text: string } | { hex: string } },
): PbftRequest {
  const { client: name = "", public_key: key, signature, timestamp } = text;
  // A lone surrogate is hashed as U+FFFD, so the validators signed the name with that replacement.
  const client: Client =
    key === undefined || signature === undefined
      ? { type: "vouched", name: name.toWellFormed() }
      : { type: "signed", publicKey: Uint8Array.fromHex(key), signature: Uint8Array.fromHex(signature) };
  return { client, timestamp, operation: readBytes(text.operation) };
}

function voteText({ type, view, batch, digest, signature }: SignedVote) {
  return { type, view, batch, digest, signature: signature.toHex() };
}

function placeText({ index, size, path }: InclusionProof) {
  return { index, size, path: path.map((hash) => hash.toHex()) };
}

function readPlace({ index, size, path }: { index: number; size: number; path: readonly string[] }): InclusionProof {
  return { index, size, path: path.map((hash) => Uint8Array.fromHex(hash)) };
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function toTextOrHex(bytes: Uint8Array): { text: string } | { hex: string } {
  try {
    return { text: utf8.decode(bytes) };
  } catch {
    return { hex: bytes.toHex() };
  }
}

function readBytes(text: { readonly text: string } | { readonly hex: string }): Uint8Array {
  return "text" in text ? new TextEncoder().encode(text.text) : Uint8Array.fromHex(text.hex);
}
