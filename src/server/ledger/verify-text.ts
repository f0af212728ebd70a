import type { z } from "zod";
import { JsonText } from "../../api/json-text.ts";
import { BatchText, Certificate } from "../../api/ledger/certificate.ts";
import { listEvidence, proveEntry, readEntry, submitEntry } from "../../api/ledger/operations.ts";
import { Ed25519Checker } from "../../io/crypto/ed25519.ts";
import { unreachable } from "../../kernel/assert.ts";
import { limits } from "../../kernel/limits.ts";
import { type LogFlaw, LogVerifier } from "../../ledger/log-verifier.ts";
import type { EntryProof } from "../../ledger/proof.ts";
import { type Flaw, Verifier } from "../../ledger/verify.ts";
import { TextError } from "../../text/decode.ts";
import { isSameJson, parseExactly } from "../../text/exact-json.ts";
import { jsonDocuments } from "../../text/json-stream.ts";
import { readJson } from "../../text/json.ts";
import type { LedgerGenesis } from "./genesis.ts";
import { sha256 } from "./open-validator.ts";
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

const documents = [submitEntry.output, readEntry.output, proveEntry.output] as const;

/** Verifies ledger documents offline, with only the public keys in the genesis file. */
export class TextVerifier {
  private readonly texts: LedgerTexts;
  private readonly verification = { sha256, isSigned: new Ed25519Checker().isSigned };
  private readonly verifier: Verifier;

  constructor(private readonly genesis: LedgerGenesis) {
    this.texts = new LedgerTexts(genesis.nodes);
    this.verifier = new Verifier(genesis, this.verification);
  }

  /**
   * Verifies a reply of `POST /pbft/request`, `GET /pbft/log/N`, `/pbft/proof/N` or `/pbft/evidence`, or a log from
   * `mufakat ledger export`. The JSON may have been reformatted.
   *
   * @param onBatch receives each batch of a log. The batches are proven only once the promise resolves
   * @throws {NotProvenError}
   */
  async verify(
    chunks: AsyncIterable<Uint8Array | string>,
    onBatch?: (batch: z.output<typeof BatchText>) => void,
  ): Promise<Proven> {
    let document: unknown;
    let log: { readonly verifier: LogVerifier; batches: number } | undefined;
    for await (const value of valuesOf(chunks)) {
      const batch = document === undefined ? BatchText.safeParse(value).data : undefined;
      if (batch === undefined) {
        if (log !== undefined) throw new NotProvenError(`the data after batch ${log.batches} is not a ledger batch.`);
        if (document !== undefined) throw new NotProvenError("this is more than one proof: check one at a time.");
        document = value;
        continue;
      }
      log ??= { verifier: new LogVerifier(this.verifier, this.verification), batches: 0 };
      log.batches++;
      this.addBatch(log.verifier, batch, log.batches);
      onBatch?.(batch);
    }
    if (document === undefined && log === undefined) throw new NotProvenError("this is empty: nothing is proven.");
    if (log === undefined) return this.verifyDocument(document);
    const flaw = log.verifier.finish();
    if (flaw !== undefined) throw new NotProvenError(`the log ${flawOfLog(flaw)}.`);
    return { type: "log", batches: log.batches, entries: log.verifier.entries };
  }

  private addBatch(verifier: LogVerifier, text: z.output<typeof BatchText>, number: number): void {
    const flaw = text.batch === text.commit.batch ? verifier.add(this.texts.readBatch(text, sha256)) : "other_batch";
    if (flaw !== undefined) throw new NotProvenError(`batch ${number} ${flawOfLog(flaw)}.`);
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
      const proven = this.verifyEntry(certificate);
      checkSaid(said, certificate);
      return proven;
    }
    throw new NotProvenError(`this is not a proof in a known format${flawOfForm(value)}.`);
  }

  private verifyEvidence({ cluster_id: clusterId, evidence }: z.output<typeof listEvidence.output>): Proven {
    if (clusterId !== this.genesis.clusterId)
      throw new NotProvenError("the evidence is from a cluster with another genesis file.");
    for (const each of evidence) {
      if (this.verifier.isProven(this.texts.readEvidence(each))) continue;
      throw new NotProvenError(`the evidence proves nothing against ${each.node}.`);
    }
    return { type: "evidence", liars: evidence.map(({ node }) => node) };
  }

  private verifyEntry(certificate: z.output<typeof Certificate>): Proven {
    const proof = this.texts.readCertificate(certificate);
    const flaw = this.verifier.flawOf(proof);
    if (flaw !== undefined) throw new NotProvenError(`the entry ${flawOfEntry(flaw)}.`);
    // Require the canonical form. Otherwise added or re-encoded fields would pass as verified.
    if (!Bun.deepEquals(this.texts.certificate(proof), certificate, true)) {
      throw new NotProvenError("the text was changed: the certificate contains data that the validators did not sign.");
    }
    const signers = proof.commit.commits.map(({ replica }) => this.texts.nameOf(replica));
    return { type: "entry", proof, node: certificate.node, signers };
  }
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
async function* valuesOf(chunks: AsyncIterable<Uint8Array | string>): AsyncGenerator<unknown> {
  const bounds = { maxDepth: limits.maxJsonDepth, maxFields: limits.maxJsonFields };
  try {
    for await (const { bytes, line } of jsonDocuments(bytesOf(chunks), limits.maxProofBytes)) {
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

/** Checks that a reply's convenience fields match its certificate. */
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
      return "has changes of validators that do not follow from this genesis file: its text was changed";
    default:
      return unreachable(flaw);
  }
}

function flawOfLog(flaw: LogFlaw): string {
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
