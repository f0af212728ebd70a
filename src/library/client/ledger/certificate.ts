import { messageOf } from "../../../core/kernel/thrown.ts";
import { hasSmallOrder, holdsWithSmallR } from "../../../core/ledger/small-order.ts";
import { MufakatError } from "../errors.ts";
import { type FileContents, isFileContents, readFileText } from "../file-contents.ts";
import type { Output } from "../operations.ts";
import { isPromise, wrongValue } from "../values.ts";
import { type Bytes, count, demand, fromHex, join, sha256, sized, utf8 } from "./encoding.ts";

/** The proof of one entry (rule P7). */
export type Certificate = Output<"ledger.entry">["certificate"];

/** The contents of genesis.json, which is the only root of trust. */
export interface Genesis {
  readonly format: number;
  readonly cluster: string;
  readonly cluster_id: string;
  readonly validators: readonly { readonly node: string; readonly public_key: string }[];
  readonly operator_key: string;
  /** Only in format 2: the genesis of the earlier ledger that this one continues. `cut` is that ledger's end. */
  readonly predecessor?: Genesis;
  readonly cut?: { readonly sequence: number; readonly batch: number; readonly chain_hash: string };
  readonly runs_in?: string;
}

/** A set of validators, which orders the batches after batch number `start` (rule P6). */
interface ValidatorSet {
  readonly validators: Genesis["validators"];
  readonly number: number;
  readonly start: number;
}

/** The first byte of each kind of hash. */
const LEAF = 0;
const NODE = 1;
const BUNDLE = 2;
const BATCH = 3;
const OUTCOME = 4;
/** The types of signed statements. */
const COMMIT = 3;
const EXECUTED = 4;
/** Room for the validators of several ledgers, and for the clients that sign their requests. */
const MAX_IMPORTED_KEYS = 256;

/** Parses and checks the genesis. A runtime without Ed25519 fails here, so that it does not look like a forgery. */
export async function readGenesis(given: Genesis | FileContents): Promise<Genesis> {
  if (isPromise(given)) throw wrongValue("The genesis", "the contents of genesis.json", given);
  const text = isFileContents(given) ? readFileText(given, "The genesis") : undefined;
  try {
    const genesis = (text === undefined ? given : JSON.parse(text)) as Genesis;
    await checkGenesis(genesis);
    return genesis;
  } catch (cause) {
    throw new MufakatError("bad_request", `The genesis cannot be used: ${messageOf(cause)}.`, { cause });
  }
}

async function checkGenesis(genesis: Genesis): Promise<void> {
  const isKnown = genesis?.format === (genesis?.predecessor ? 2 : 1);
  demand(isKnown && Array.isArray(genesis.validators), "pass the contents of genesis.json");
  demand(globalThis.crypto?.subtle !== undefined, "WebCrypto is missing; a page needs HTTPS");
  const { format, cluster, validators, operator_key: operator, predecessor, cut }: Genesis = genesis;
  const keys = validators.map(({ node, public_key: key }) => [node, key]);
  const link = predecessor ? [genesis.runs_in, predecessor.cluster_id, cut?.sequence, cut?.batch, cut?.chain_hash] : [];
  const id = await sha256(utf8(JSON.stringify([`mufakat genesis ${format}`, cluster, keys, operator, ...link])));
  demand(id.toHex() === genesis.cluster_id, "its cluster_id does not match its contents");
  await (predecessor ? checkGenesis(predecessor) : importKey(operator));
}

/** @throws {Error} unless the validators signed every field. The `ledger verify` command makes the same checks. */
export async function checkCertificate({ changes, ...entry }: Certificate, given: Genesis): Promise<void> {
  let genesis = given;
  let end: string | undefined;
  for (; genesis.predecessor && genesis.cut && entry.sequence <= genesis.cut.sequence; genesis = genesis.predecessor) {
    end = genesis.cut.chain_hash;
  }
  demand(!end || end === entry.executed?.chain_hash, "it needs the earlier genesis, or fetch the entry again");
  const sets = [{ validators: genesis.validators, number: 1, start: 0 }];
  const flaw = "a change of validators is wrong";
  demand(changes === undefined || changes.length > 0, flaw);
  for (const change of changes ?? []) {
    await checkEntry(change, genesis, sets.slice(-1));
    const number = sets.length;
    const { replaces_validator_set: replaces, validators } = valueOf(change.operation) as Change;
    const isApplied = (valueOf(change.result) as { validator_set: number }).validator_set === number + 1;
    // Each key must either belong to the same node in the current set, or never have been in any set.
    const isNoReturn = validators.every(({ node, public_key: key }) => {
      const holder = (set?: ValidatorSet) => set?.validators.find((each) => each.public_key === key)?.node;
      return holder(sets.at(-1)) === node || !sets.some(holder);
    });
    demand(change.public_key === genesis.operator_key && replaces === number && isApplied && isNoReturn, flaw);
    sets.push({ validators, number: number + 1, start: change.commit.batch });
  }
  await checkEntry(entry, genesis, sets);
}

interface Change extends Pick<Genesis, "validators"> {
  readonly replaces_validator_set: number;
}

function valueOf(bytes: Certificate["operation"]): unknown {
  return JSON.parse((bytes as { text: string }).text);
}

/**
 * Checks that the validator set in charge of the entry's batch committed it, and that the last set signed the history.
 */
async function checkEntry(entry: Omit<Certificate, "changes">, genesis: Genesis, sets: ValidatorSet[]): Promise<void> {
  const { sequence, node, bundle, result, time_ms: timeMs, commit, executed, ...others } = entry;
  const { in_bundle: inBundle, in_batch: inBatch, in_results: inResults, in_history: inHistory, ...request } = others;
  demand([commit, executed, inBundle, inBatch, inResults, inHistory].every(Boolean), "it has no complete certificate");
  const digest = fromHex(commit.digest);
  const set = await checkVotes(genesis, sets, exactly(4, commit), COMMIT, commit.view, digest);
  const hashes = [executed.digest, executed.result_root, executed.chain_hash].map((hash) => fromHex(hash));
  await checkVotes(genesis, sets.slice(-1), exactly(5, executed), EXECUTED, 0, await sha256(OUTCOME, ...hashes));

  const leaf = await requestLeaf(request, genesis);
  const bundled = await sha256(BUNDLE, replicaOf(set, node), bundle, inBundle.size, await rootOf(leaf, inBundle));
  const batch = await sha256(BATCH, timeMs, inBatch.size, await rootOf(await sha256(LEAF, bundled), inBatch));
  demand(batch.toHex() === commit.digest, "the validators signed another request");

  const results = await rootOf(await sha256(LEAF, sequence, leaf, sized(bytesOf(result))), inResults);
  const summary = await sha256(LEAF, commit.batch, digest, results, sequence - inResults.index, inResults.size);
  const isPlaced = inHistory.index === commit.batch - 1 && inHistory.size === executed.batch;
  const history = (await rootOf(summary, inHistory)).toHex();
  demand(isPlaced && history === executed.chain_hash, "the validators signed another position or result");
}

/** Decodes bytes, and rejects all but their canonical form: text if they are valid UTF-8, and otherwise hexadecimal. */
export function bytesOf(given: Certificate["operation"]): Bytes {
  exactly(1, given);
  if ("text" in given) return utf8(given.text);
  const bytes = fromHex(given.hex, given.hex.length >> 1);
  const decoded = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  demand(utf8(decoded).toHex() !== given.hex, "a text was re-encoded");
  return bytes;
}

/** Requires exactly this many fields. An extra one would go unverified, because the caller checks only known fields. */
function exactly<Fields extends object>(fields: number, value: Fields): Fields {
  demand(Object.keys(value ?? {}).length === fields, "a field was added or removed");
  return value;
}

async function requestLeaf(
  request: Pick<Certificate, "client" | "public_key" | "signature" | "timestamp" | "operation">,
  genesis: Genesis,
): Promise<Bytes> {
  const { client = "", public_key: key, signature } = request;
  const body = join(request.timestamp, sized(bytesOf(request.operation)));
  exactly(key !== undefined ? 4 : client === "" ? 2 : 3, request);
  if (key === undefined) return sha256(LEAF, 0, sized(utf8(client)), body);
  // WebCrypto may accept a key of small order, but no honest validator commits a request with such a key.
  await checkSignature(key, signature, join(sized(utf8("mufakat request 1")), fromHex(genesis.cluster_id), body));
  return sha256(LEAF, 1, fromHex(key), fromHex(signature, 64), body);
}

/** @returns the validator set that signed the votes */
async function checkVotes(
  genesis: Genesis,
  sets: ValidatorSet[],
  { batch, signatures }: Pick<Certificate["commit"], "batch" | "signatures">,
  type: number,
  view: number,
  digest: Bytes,
): Promise<ValidatorSet> {
  const set = sets.findLast(({ start }) => start < batch);
  demand(set !== undefined, "a change of validators is wrong");
  const { validators } = set;
  const oneHonest = Math.ceil(validators.length / 3);
  const needed = type === COMMIT ? (validators.length + oneHonest) / 2 : oneHonest;
  demand(new Set(signatures.map(({ node }) => node)).size >= needed, "too few validators signed it");
  const signed = join(
    sized(utf8("mufakat ledger 1")),
    fromHex(genesis.cluster_id),
    set.number,
    type,
    view,
    batch,
    digest,
  );
  const checks = signatures.map(async (vote) => {
    const { node, signature } = exactly(2, vote);
    await checkSignature(validators[replicaOf(set, node)]?.public_key, signature, signed);
  });
  await Promise.all(checks);
  return set;
}

function replicaOf({ validators }: ValidatorSet, name: string): number {
  const replica = validators.findIndex(({ node }) => node === name);
  demand(replica >= 0, "it names a node that is not a validator");
  return replica;
}

type PublicKey = Awaited<ReturnType<typeof crypto.subtle.importKey>>;
/** Keyed by the key's own text. An entry says nothing about whose key it is, or whether to trust it. */
const importedKeys = new Map<string | undefined, PublicKey>();

async function importKey(key: string | undefined): Promise<PublicKey> {
  const known = importedKeys.get(key);
  if (known !== undefined) return known;
  const imported = await crypto.subtle.importKey("raw", fromHex(key), "Ed25519", false, ["verify"]);
  if (importedKeys.size >= MAX_IMPORTED_KEYS) importedKeys.clear();
  importedKeys.set(key, imported);
  return imported;
}

async function checkSignature(key: string | undefined, signature: string | undefined, signed: Bytes): Promise<void> {
  const imported = await importKey(key);
  const bytes = fromHex(signature, 64);
  const isValid = hasSmallOrder(bytes)
    ? await isSignedWithSmallR(fromHex(key), bytes, signed)
    : await crypto.subtle.verify("Ed25519", imported, bytes, signed);
  demand(isValid, "a signature is wrong, or belongs to another ledger");
}

/** WebCrypto may refuse a signature whose R has small order, although the validators accept it. */
async function isSignedWithSmallR(key: Bytes, signature: Bytes, signed: Bytes): Promise<boolean> {
  const digest = await crypto.subtle.digest("SHA-512", join(signature.subarray(0, 32), key, signed));
  return holdsWithSmallR(key, signature, new Uint8Array(digest));
}

/** Follows an inclusion path to its root (RFC 9162 §2.1.3.2). */
async function rootOf(leaf: Bytes, place: Certificate["in_batch"]): Promise<Bytes> {
  const { index, size, path } = exactly(3, place);
  const flaw = "a Merkle path is malformed";
  demand(count(index) < count(size) && size <= 2 ** 31 && Array.isArray(place.path), flaw);
  let root = leaf;
  let used = 0;
  for (let at = index, last = size - 1; last > 0; at >>= 1, last >>= 1) {
    if (at % 2 === 1) root = await sha256(NODE, fromHex(path[used++]), root);
    else if (at < last) root = await sha256(NODE, root, fromHex(path[used++]));
  }
  demand(used === path.length, flaw);
  return root;
}
