import type { z } from "zod";
import { JsonText } from "../../../../api/json-text.ts";
import { BatchText, Certificate, type EntryText } from "../../../../api/ledger/certificate.ts";
import { listEvidence, proveEntry, readEntry, submitEntry } from "../../../../api/ledger/operations.ts";
import { Ed25519Checker } from "../../../io/crypto/ed25519.ts";
import { unreachable } from "../../../../core/kernel/assert.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { type LogFlaw, LogVerifier } from "../../../../core/ledger/log-verifier.ts";
import type { EntryProof } from "../../../../core/ledger/proof.ts";
import { refusalOfChange, type ValidatorSet } from "../../../../core/ledger/validator-sets.ts";
import { type Flaw, Verifier } from "../../../../core/ledger/verify.ts";
import { TextError } from "../../../../api/text/decode.ts";
import { isSameJson, parseExactly } from "../../../../api/text/exact-json.ts";
import { jsonDocuments } from "../../../../api/text/json-stream.ts";
import { readJson } from "../../../../api/text/json.ts";
import { nodeLimits } from "../../../limits.ts";
import { type LedgerEnd, type LedgerGenesis, predecessorsOf } from "./genesis.ts";
import { sha256 } from "./sha256.ts";
import { LedgerTexts } from "./texts.ts";

/** The input was tampered with or is not a proof. */
export class NotProvenError extends Error {
  override name = "NotProvenError";
}

/** The result of a successful verification. */
export type Proven =
  | { readonly type: "entry"; readonly proof: EntryProof; readonly node: string; readonly signers: readonly string[] }
  | { readonly type: "evidence"; readonly liars: readonly string[] }
  | { readonly type: "log"; readonly batches: number; readonly entries: number };

/** The ledger that a batch belongs to. */
export interface LogSource {
  readonly genesis: LedgerGenesis;
  /** The validator sets up to the batch, including the new set if the batch changes the validators. */
  readonly sets: readonly ValidatorSet[];
}

/** A genesis, and where its ledger ends if that ledger has a successor. */
interface Ledger {
  readonly genesis: LedgerGenesis;
  readonly ledgerEnd?: LedgerEnd | undefined;
}

interface Log extends Ledger {
  readonly verifier: LogVerifier;
  batches: number;
  chainHash?: string | undefined;
}

const documents = [submitEntry.output, readEntry.output, proveEntry.output] as const;

/** Verifies ledger documents offline, with only the public keys in the genesis file. */
export class TextVerifier {
  private readonly verification = { sha256, isSigned: new Ed25519Checker().isSigned };

  /** @param acceptsEarlierLogs also accept the whole log of a ledger that the genesis continues */
  constructor(
    private readonly genesis: LedgerGenesis,
    private readonly acceptsEarlierLogs = false,
  ) {}

  /**
   * Verifies a reply of `POST /pbft/request`, `GET /pbft/log/N`, `/pbft/proof/N` or `/pbft/evidence`, or a log from
   * `mufakat ledger export`. The JSON may have been reformatted.
   *
   * @param onBatch receives each batch of a log. The batches are proven only once the promise resolves
   * @throws {NotProvenError}
   */
  async verify(
    chunks: AsyncIterable<Uint8Array | string>,
    onBatch?: (batch: z.output<typeof BatchText>, source: LogSource) => void,
  ): Promise<Proven> {
    let document: unknown;
    let log: Log | undefined;
    for await (const value of valuesOf(chunks)) {
      const batch = document === undefined ? BatchText.safeParse(value).data : undefined;
      if (batch === undefined) {
        if (log !== undefined) throw new NotProvenError(`the data after batch ${log.batches} is not a ledger batch.`);
        if (document !== undefined) throw new NotProvenError("this is more than one proof: check one at a time.");
        document = value;
        continue;
      }
      log ??= this.openLog(batch);
      addBatch(log, batch);
      onBatch?.(batch, { genesis: log.genesis, sets: log.verifier.sets });
    }
    if (document === undefined && log === undefined) throw new NotProvenError("this is empty: nothing is proven.");
    return log === undefined ? this.verifyDocument(document) : finishLog(log);
  }

  /**
   * Follows a chain of changes from the genesis file (rule P6).
   *
   * @returns every validator set, from the first
   * @throws {NotProvenError}
   */
  setsAfter(changes: readonly z.output<typeof EntryText>[] = []): ValidatorSet[] {
    const { genesis } = this;
    const texts = new LedgerTexts(genesis.nodes);
    let verifier: Verifier | undefined = this.verifierOf(genesis);
    const sets = [verifier.set];
    for (const change of texts.readChanges(changes)) {
      verifier = verifier.after([change]);
      if (verifier === undefined) throw new NotProvenError(`the text ${flawOfEntry("other_validators")}.`);
      checkChange(sets, verifier.set);
      sets.push(verifier.set);
    }
    return sets;
  }

  private verifierOf(genesis: LedgerGenesis, set?: ValidatorSet): Verifier {
    return new Verifier(genesis, this.verification, set);
  }

  private openLog(first: z.output<typeof BatchText>): Log {
    const earlier = this.acceptsEarlierLogs ? predecessorsOf(this.genesis) : [];
    const { genesis, ledgerEnd }: Ledger = earlier.find((ledger) => {
      const { commit } = new LedgerTexts(ledger.genesis.nodes).readBatch(first, sha256);
      return this.verifierOf(ledger.genesis).isCommitted(commit);
    }) ?? { genesis: this.genesis };
    return { genesis, ledgerEnd, verifier: new LogVerifier(this.verifierOf(genesis), this.verification), batches: 0 };
  }

  private verifyDocument(value: unknown): Proven {
    const evidence = listEvidence.output.safeParse(value);
    if (evidence.success) return this.verifyEvidence(evidence.data);
    const alone = Certificate.safeParse(value);
    if (alone.success) return this.verifyEntry(alone.data);
    for (const schema of documents) {
      const parsed = schema.safeParse(value);
      if (!parsed.success) continue;
      const { certificate, ...said } = parsed.data;
      if (certificate === undefined) {
        throw new NotProvenError(
          `this reply has no certificate: fetch it with "mufakat ledger get ${said.sequence} --json".`,
        );
      }
      const proven = this.verifyEntry(certificate);
      checkSaid(said, certificate);
      return proven;
    }
    throw new NotProvenError(`this is not a proof in a known format${flawOfForm(value)}.`);
  }

  private verifyEvidence({ cluster_id: clusterId, evidence, changes }: z.output<typeof listEvidence.output>): Proven {
    if (clusterId !== this.genesis.clusterId)
      throw new NotProvenError("the evidence is from a cluster with another genesis file.");
    const sets = this.setsAfter(changes);
    for (const each of evidence) {
      const set = sets[(each.validator_set ?? 1) - 1];
      if (set && this.verifierOf(this.genesis, set).isProven(new LedgerTexts(set.nodes).readEvidence(each))) continue;
      throw new NotProvenError(`the evidence proves nothing against ${each.node}.`);
    }
    return { type: "evidence", liars: evidence.map(({ node }) => node) };
  }

  private verifyEntry(certificate: z.output<typeof Certificate>): Proven {
    const { sequence, executed, changes } = certificate;
    const earlier = predecessorsOf(this.genesis).find(({ ledgerEnd }) => sequence <= ledgerEnd.sequence);
    if (earlier !== undefined) {
      if (executed.chain_hash === earlier.ledgerEnd.chainHash)
        return new TextVerifier(earlier.genesis).verifyEntry(certificate);
      throw new NotProvenError(
        `entry ${sequence} is older than this genesis file, and is not proven against the end that it records: use the genesis file under which the receipt was given, or fetch the entry again.`,
      );
    }
    const texts = new LedgerTexts(this.genesis.nodes);
    const proof = texts.readCertificate(certificate);
    const flaw = this.verifierOf(this.genesis).flawOf(proof);
    if (flaw !== undefined) throw new NotProvenError(`the entry ${flawOfEntry(flaw)}.`);
    this.setsAfter(changes);
    // Require the canonical form. Otherwise added or re-encoded fields would pass as verified.
    if (!Bun.deepEquals(texts.certificate(proof), certificate, true)) {
      throw new NotProvenError("the text was changed: the certificate contains data that the validators did not sign.");
    }
    const signers = certificate.commit.signatures.map(({ node }) => node);
    return { type: "entry", proof, node: certificate.node, signers };
  }
}

function addBatch(log: Log, text: z.output<typeof BatchText>): void {
  const { sets } = log.verifier;
  const known = sets.length;
  const batch = new LedgerTexts(log.genesis.nodes, sets).readBatch(text, sha256);
  const flaw = text.batch === text.commit.batch ? log.verifier.add(batch) : "other_batch";
  log.batches++;
  log.chainHash = text.executed?.chain_hash;
  if (flaw !== undefined) throw new NotProvenError(`batch ${log.batches} ${flawOfLog(flaw)}.`);
  const next = sets[known];
  if (next !== undefined) checkChange(sets.slice(0, known), next);
}

function finishLog({ genesis, ledgerEnd, verifier, batches, chainHash }: Log): Proven {
  const flaw = verifier.finish();
  if (flaw !== undefined) throw new NotProvenError(`the log ${flawOfLog(flaw)}.`);
  if (ledgerEnd !== undefined && ledgerEnd.chainHash !== chainHash) {
    throw new NotProvenError(
      "the log is older than this genesis file, and does not end where that file says: use the genesis file under which it was exported.",
    );
  }
  return { type: "log", batches, entries: verifier.entries - (genesis.sequenceBefore ?? 0) };
}

/**
 * Rejects a validator set that reuses a key. Honest validators refuse such a change, so only a quorum of stolen keys
 * can have certified it.
 */
function checkChange(sets: readonly ValidatorSet[], { number, nodes, keys }: ValidatorSet): void {
  if (refusalOfChange(sets, { replaces: number - 1, nodes, keys }) !== "used_key") return;
  throw new NotProvenError(`validator set ${number} has a key that was retired, or that another node had.`);
}

/** Describes the first invalid field of an input that resembles a proof. */
function flawOfForm(value: unknown): string {
  const issues = [listEvidence.output, Certificate, ...documents].map(
    (schema) => schema.safeParse(value).error?.issues ?? [],
  );
  const [nearest = []] = issues.toSorted((a, b) => a.length - b.length);
  const [issue] = nearest;
  const [field] = issue?.path ?? [];
  const hasField = typeof value === "object" && value !== null && field !== undefined && Object.hasOwn(value, field);
  if (issue === undefined || !hasField) return "";
  return `: ${issue.path.join(".")} was changed (${issue.message})`;
}

/** Yields each JSON document, flattening arrays, because `jq --slurp` turns a log into one array. */
export async function* valuesOf(chunks: AsyncIterable<Uint8Array | string>): AsyncGenerator<unknown> {
  const bounds = { maxDepth: limits.maxJsonDepth, maxFields: limits.maxJsonFields };
  try {
    for await (const { bytes, line } of jsonDocuments(bytesOf(chunks), nodeLimits.maxProofBytes)) {
      const { text } = readJson(bytes, { firstLine: line, bounds });
      const value = parseExactly(text);
      if (Array.isArray(value)) yield* value as unknown[];
      else yield value;
    }
  } catch (error) {
    throw error instanceof TextError ? new NotProvenError(`this ${error.message}.`) : error;
  }
}

async function* bytesOf(chunks: AsyncIterable<Uint8Array | string>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) yield typeof chunk === "string" ? new TextEncoder().encode(chunk) : chunk;
}

/** Checks that the fields that a reply repeats outside its certificate match the certificate. */
function checkSaid(said: Readonly<Record<string, unknown>>, certificate: z.output<typeof Certificate>): void {
  const { commit, executed, sequence, operation, result } = certificate;
  const proven: Readonly<Record<string, unknown>> = {
    status: "executed",
    sequence,
    view: commit.view,
    digest: commit.digest,
    checkpoint: executed.batch,
    operation: valueOf(operation),
    result: valueOf(result),
  };
  for (const [name, value] of Object.entries(said)) {
    if (name === "checkpoint" && value === null) continue;
    if (isSameJson(plainValue(value), proven[name])) continue;
    throw new NotProvenError(`the text was changed: its ${name} is not the one that the validators signed.`);
  }
}

function plainValue(value: unknown): unknown {
  return value instanceof JsonText ? value.toJSON() : value;
}

function valueOf(bytes: { readonly text: string } | { readonly hex: string }): unknown {
  if ("hex" in bytes) return bytes.hex;
  try {
    return parseExactly(bytes.text);
  } catch {
    // Replies show bytes that are not JSON in hexadecimal.
    return new TextEncoder().encode(bytes.text).toHex();
  }
}

function flawOfEntry(flaw: Flaw): string {
  switch (flaw) {
    case "not_committed":
      return "is not signed by enough validators of this genesis file: its text was changed, or it is from another ledger";
    case "not_executed":
      return "has a result that too few validators signed: its text was changed, or it is from another ledger";
    case "not_asked":
      return "is not signed by the client that it names: its text was changed";
    case "other_request":
      return "is not the text that the validators signed: it was changed afterwards";
    case "other_result":
      return "does not have the position or result that the validators signed: its text was changed afterwards";
    case "other_validators":
      return "has changes of validators that do not follow from this genesis file: its text was changed, or it is from another ledger";
    default:
      return unreachable(flaw);
  }
}

export function flawOfLog(flaw: LogFlaw): string {
  switch (flaw) {
    case "other_batch":
      return "is out of order or was changed";
    case "no_certificate":
      return "ends with batches that no certificate covers";
    case "not_committed":
    case "not_executed":
    case "not_asked":
    case "other_result":
      return flawOfEntry(flaw);
    default:
      return unreachable(flaw);
  }
}
