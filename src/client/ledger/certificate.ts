import { messageOf, MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import { type Bytes, count, demand, fromHex, join, sha256, sized, toHex, utf8 } from "./encoding.ts";

/** The proof of one entry (rule P7). */
export type Certificate = Output<"ledger.entry">["certificate"];

/** The contents of genesis.json, which is the only root of trust. */
export interface Genesis {
  readonly format: number;
  readonly cluster: string;
  readonly cluster_id: string;
  readonly validators: readonly { readonly node: string; readonly public_key: string }[];
  readonly operator_key: string;
}

/** The first byte of each kind of hash. */
const [LEAF, NODE, BUNDLE, BATCH, OUTCOME] = [0, 1, 2, 3, 4];
/** The types of signed statements. */
const [COMMIT, EXECUTED] = [3, 4];
/** The validators never change (rule P6). */
const VALIDATOR_SET = 1;

/** Also fails if the runtime lacks Ed25519, which must not look like a forged receipt. */
export async function readGenesis(given: Genesis | string): Promise<Genesis> {
  try {
    const genesis = typeof given === "string" ? (JSON.parse(given) as Genesis) : given;
    demand(genesis?.format === 1 && Array.isArray(genesis.validators), "pass the contents of genesis.json");
    demand(globalThis.crypto?.subtle !== undefined, "WebCrypto is missing; a page needs HTTPS");
    const { cluster, validators, operator_key: operator }: Genesis = genesis;
    const keys = validators.map(({ node, public_key: key }) => [node, key]);
    const id = await sha256(utf8(JSON.stringify(["mufakat genesis 1", cluster, keys, operator])));
    demand(toHex(id) === genesis.cluster_id, "its cluster_id does not match its contents");
    await importKey(operator);
    return genesis;
  } catch (cause) {
    throw new MufakatError("bad_request", `The genesis cannot be used: ${messageOf(cause)}.`, { cause });
  }
}

/** @throws {Error} unless the validators signed every field. `Verifier` in `src/ledger/` makes the same checks. */
export async function checkCertificate(certificate: Certificate, genesis: Genesis): Promise<void> {
  const { sequence, node, bundle, result, time_ms: timeMs, commit, executed, ...others } = certificate;
  const { in_bundle: inBundle, in_batch: inBatch, in_results: inResults, in_history: inHistory, ...request } = others;
  demand([commit, executed, inBundle, inBatch, inResults, inHistory].every(Boolean), "it has no complete certificate");
  const { validators } = genesis;
  const faults = Math.floor((validators.length - 1) / 3);
  const quorum = Math.ceil((validators.length + faults + 1) / 2);
  const digest = fromHex(commit.digest);
  await checkVotes(genesis, exactly(4, commit), quorum, join(COMMIT, commit.view, commit.batch, digest));
  const hashes = [executed.digest, executed.result_root, executed.chain_hash].map((hash) => fromHex(hash));
  const outcome = await sha256(OUTCOME, ...hashes);
  await checkVotes(genesis, exactly(5, executed), faults + 1, join(EXECUTED, 0, executed.batch, outcome));

  const leaf = await requestLeaf(request, genesis);
  const bundled = await sha256(BUNDLE, replicaOf(genesis, node), bundle, inBundle.size, await rootOf(leaf, inBundle));
  const batch = await sha256(BATCH, timeMs, inBatch.size, await rootOf(await sha256(LEAF, bundled), inBatch));
  demand(toHex(batch) === commit.digest, "the validators signed another request");

  const results = await rootOf(await sha256(LEAF, sequence, leaf, sized(bytesOf(result))), inResults);
  const summary = await sha256(LEAF, commit.batch, digest, results, sequence - inResults.index, inResults.size);
  const isPlaced = inHistory.index === commit.batch - 1 && inHistory.size === executed.batch;
  const history = toHex(await rootOf(summary, inHistory));
  demand(isPlaced && history === executed.chain_hash, "the validators signed another position or result");
}

/** Bytes have one valid form: text if they are UTF-8, and otherwise hexadecimal. */
export function bytesOf(given: Certificate["operation"]): Bytes {
  exactly(1, given);
  if ("text" in given) return utf8(given.text);
  const bytes = fromHex(given.hex, given.hex.length >> 1);
  const decoded = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  demand(toHex(utf8(decoded)) !== given.hex, "a text was re-encoded");
  return bytes;
}

/** Rejects extra fields: the caller verifies only the known ones. */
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
  // WebCrypto may accept a key of small order, but no honest validator commits a request with one.
  await checkSignature(key, signature, join(sized(utf8("mufakat request 1")), fromHex(genesis.cluster_id), body));
  return sha256(LEAF, 1, fromHex(key), fromHex(signature, 64), body);
}

async function checkVotes(
  genesis: Genesis,
  { signatures }: Pick<Certificate["commit"], "signatures">,
  needed: number,
  statement: Bytes,
): Promise<void> {
  demand(new Set(signatures.map(({ node }) => node)).size >= needed, "too few validators signed it");
  const signed = join(sized(utf8("mufakat ledger 1")), fromHex(genesis.cluster_id), VALIDATOR_SET, statement);
  for (const vote of signatures) {
    const { node, signature } = exactly(2, vote);
    await checkSignature(genesis.validators[replicaOf(genesis, node)]?.public_key, signature, signed);
  }
}

function replicaOf({ validators }: Genesis, name: string): number {
  const replica = validators.findIndex(({ node }) => node === name);
  demand(replica >= 0, "it names a node that is not in the genesis");
  return replica;
}

function importKey(key: string | undefined): ReturnType<typeof crypto.subtle.importKey> {
  return crypto.subtle.importKey("raw", fromHex(key), "Ed25519", false, ["verify"]);
}

async function checkSignature(key: string | undefined, signature: string | undefined, signed: Bytes): Promise<void> {
  const isValid = await crypto.subtle.verify("Ed25519", await importKey(key), fromHex(signature, 64), signed);
  demand(isValid, "a signature is wrong, or belongs to another ledger");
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
