import { messageOf } from "../../../core/kernel/thrown.ts";
import { MufakatError } from "../errors.ts";
import { type FileContents, isFileContents, readFileText } from "../file-contents.ts";
import { checkedJson, RawJson } from "../json.ts";
import type { Output } from "../operations.ts";
import { readOptions } from "../options.ts";
import { isPromise, readHook } from "../values.ts";
import { bytesOf, type Certificate, checkCertificate, type Genesis, readGenesis } from "./certificate.ts";
import { demand } from "./encoding.ts";

/** One node's unproven claim that an entry was appended. A `Receipt` adds the proof. */
export interface Confirmation<T = unknown> {
  readonly sequence: number;
  readonly view: number;
  /** The digest of the entry's batch. */
  readonly digest: string;
  readonly operation: T;
  readonly result: unknown;
}

/** An entry with its proof. As JSON it is a reply of `GET /pbft/log/N`, so `mufakat ledger verify` accepts it. */
export interface Receipt<T = unknown> extends Confirmation<T> {
  readonly certificate: Certificate;
}

export interface LedgerEntry<T = unknown> {
  readonly sequence: number;
  readonly operation: T;
  /** The operation's JSON exactly as it was submitted. */
  readonly text: string;
  readonly result: unknown;
  /** The Unix time on the primary's clock. */
  readonly timeMs: number;
  /** The validator that received the request. It vouches for `client`. */
  readonly node: string;
  readonly client: string | undefined;
  /** The key of a client that signed its request. */
  readonly publicKey: string | undefined;
  readonly timestamp: number;
}

export type Parse = (json: RawJson) => unknown;

/**
 * Verifies a receipt offline, and returns the entry that the validators signed.
 *
 * @param receipt a receipt, its certificate or an HTTP reply that has one, as an object or as the contents of a JSON
 * file
 * @param genesis the contents of genesis.json, from a source that you trust
 * @param options `parse` replaces `JSON.parse`, and must be the one that parsed the receipt's `operation`
 * @throws {MufakatError} `bad_proof`, or `bad_request` if the genesis is invalid
 * @example
 * ```ts
 * const receipt = await cluster.ledger.submit({ operation: "transfer", amount: 100 });
 * const entry = await verifyReceipt(receipt, cluster.genesis); // An in-memory cluster has its genesis at hand.
 * console.log(entry.operation);
 * ```
 */
export async function verifyReceipt<T = unknown>(
  receipt: Receipt<T> | object | string,
  genesis: Genesis | FileContents,
  options: { readonly parse?: ((text: string) => unknown) | undefined } = {},
): Promise<LedgerEntry<T>> {
  const { parse: parseText = JSON.parse } = readOptions("verifyReceipt", options, { parse: readHook });
  const trusted = await readGenesis(genesis);
  const parse: Parse = ({ text }) => parseText(text);
  try {
    demand(!isPromise(receipt), "it is a promise, so await it first");
    const isText = isFileContents(receipt);
    const given = (isText ? JSON.parse(readFileText(receipt, "it")) : receipt) as Partial<Receipt> | null;
    demand(!isConfirmation(given), "it has no certificate, which `ledger.entry(sequence)` fetches");
    const { certificate: original, ...claims } = (given?.certificate ? given : { certificate: given ?? {} }) as Receipt;
    // Verify a copy, which holds only JSON values and which the caller cannot change during the check.
    const certificate = JSON.parse(JSON.stringify(original)) as Certificate;
    await checkCertificate(certificate, trusted);
    checkClaims(claims, certificate, isText ? plain : parse);
    return entryOf(
      { ...certificate, operation: jsonOf(certificate.operation), result: jsonOf(certificate.result) },
      parse,
    );
  } catch (cause) {
    throw badProof(cause);
  }
}

function isConfirmation(given: Partial<Receipt> | null): boolean {
  return given?.digest !== undefined && given.certificate === undefined;
}

export function confirmationOf<T>(reply: Output<"ledger.submit">, operation: T): Confirmation<T> {
  const { sequence, view, digest, result } = reply;
  return { sequence, view, digest, operation, result: plain(result) };
}

export function badProof(cause: unknown, outcome?: MufakatError["outcome"]): MufakatError {
  return new MufakatError("bad_proof", `The receipt is not valid: ${messageOf(cause).replace(/\.$/, "")}.`, {
    cause,
    outcome,
  });
}

/** Takes every field from the certificate, so that verifying the certificate verifies the receipt. */
export function receiptOf<T>(certificate: Certificate, parse: Parse): Receipt<T> {
  const { sequence, commit } = certificate;
  const operation = parse(jsonOf(certificate.operation)) as T;
  const result = plain(jsonOf(certificate.result));
  return { sequence, view: commit.view, digest: commit.digest, operation, result, certificate };
}

export function entryOf<T>(
  listed: Omit<Output<"ledger.entries">["entries"][number], "batch">,
  parse: Parse,
): LedgerEntry<T> {
  const { sequence, operation, result, time_ms: timeMs, node, client, public_key: publicKey, timestamp } = listed;
  const content = { operation: parse(operation) as T, text: operation.text, result: plain(result) };
  return { sequence, ...content, timeMs, node, client, publicKey, timestamp };
}

/** A faulty validator can commit bytes that are not JSON. They appear as a hexadecimal string, as in the HTTP API. */
export function jsonOf(bytes: Certificate["operation"]): RawJson {
  try {
    return checkedJson("text" in bytes ? bytes.text : "");
  } catch {
    return new RawJson(`"${bytesOf(bytes).toHex()}"`);
  }
}

/** The fields beside a certificate must agree with it, because the user may go on to read them. */
function checkClaims(claims: object, certificate: Certificate, parse: Parse): void {
  const proven = { ...receiptOf(certificate, parse), status: "executed", checkpoint: certificate.executed.batch };
  for (const [name, claim] of Object.entries(claims)) {
    const isProven = Object.hasOwn(proven, name) && isSame(claim, proven[name as keyof typeof proven]);
    demand(isProven || (name === "checkpoint" && claim === null), `the validators did not sign its ${name}`);
  }
}

/** Compares two values deeply. It ignores the order of members, which a database may change. */
function isSame(first: unknown, second: unknown): boolean {
  const a = plain(first);
  const b = plain(second);
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
  const members = Object.entries(a);
  return (
    Array.isArray(a) === Array.isArray(b) &&
    members.length === Object.keys(b).length &&
    members.every(([name, member]) => Object.hasOwn(b, name) && isSame(member, b[name as keyof object]))
  );
}

function plain(value: unknown): unknown {
  const json = value as { toJSON?: () => unknown } | undefined;
  return typeof json?.toJSON === "function" ? json.toJSON() : value;
}
