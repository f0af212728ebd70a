import { createHash } from "node:crypto";
import { closeSync, existsSync, fsyncSync, openSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { errorCode } from "../../../../core/kernel/thrown.ts";
import { systemClock } from "../../../io/clocks.ts";
import { makeDirectory } from "../../../io/disk/data-directory.ts";
import { replaceableFile, syncDirectory, writeFileDurably } from "../../../io/disk/durable-file.ts";
import {
  Ed25519Checker,
  type Ed25519KeyPair,
  ed25519Signer,
  newEd25519KeyPair,
  publicKeyOf,
} from "../../../io/crypto/ed25519.ts";
import { formatHostPort, type HostPort } from "../../../../api/text/addresses.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { Genesis } from "../../../../core/ledger/verify.ts";
import { TextError } from "../../../../api/text/decode.ts";
import { readJson } from "../../../../api/text/json.ts";
import { readFileWithin, STANDARD_STREAM } from "../../../../api/text/read-file.ts";
import { nodeLimits } from "../../../limits.ts";
import { noteCreation } from "./key-use.ts";
import { permissionsOf } from "../../../io/platform.ts";
import { secretsFile } from "../../plumbing/base/configuration.ts";

/** Format version of the secrets files and of a first genesis file. */
const FORMAT = 1;
/** Format version of a genesis file that continues another. */
const SUCCESSOR_FORMAT = 2;
const Key = z.string().regex(/^[0-9a-f]{64}$/, { error: "must be 64 hexadecimal digits" });
const Count = z.int().nonnegative();

const FirstFile = z.strictObject({
  format: z.literal(FORMAT),
  cluster: z.string(),
  /** A hash of the names and keys. Every signature covers it, so changing a key creates a different cluster. */
  cluster_id: Key,
  validators: z
    .array(z.strictObject({ node: z.string(), public_key: Key, address: z.string() }))
    .min(1)
    .max(limits.maxValidators),
  /** The public key that signs changes of the validator set (rule P6), and the genesis of a successor ledger. */
  operator_key: Key,
});
const SuccessorFile = FirstFile.extend({
  format: z.literal(SUCCESSOR_FORMAT),
  runs_in: z.string(),
  cut: z.strictObject({ sequence: Count, batch: Count, chain_hash: Key }),
  /** The signature of `cluster_id` by the predecessor's operator. */
  signature: z.string().regex(/^[0-9a-f]{128}$/, { error: "must be 128 hexadecimal digits" }),
  /** The predecessor's complete genesis file. */
  predecessor: z.looseObject({ cluster_id: Key }),
});
const GenesisFile = z.discriminatedUnion("format", [FirstFile, SuccessorFile]);
const SecretsFile = z.strictObject({ format: z.literal(FORMAT), node: z.string(), cluster_id: Key, secret_key: Key });

/** The first validators of a ledger. */
export interface LedgerGenesis extends Genesis {
  readonly cluster: string;
  /** Node ids, indexed by replica id. */
  readonly nodes: readonly string[];
  /** The validators' initial peer addresses. */
  readonly addresses: readonly string[];
  readonly operatorKey: Uint8Array;
  readonly predecessor?: Predecessor;
  /** The genesis file's content, which is embedded in backups and in the genesis of a successor ledger. */
  readonly file?: object;
}

/** Where a ledger ends: its last entry, its last batch and the Merkle root of its history. */
export interface LedgerEnd {
  readonly sequence: number;
  readonly batch: number;
  readonly chainHash: string;
}

/** The ledger that a genesis continues. */
export interface Predecessor {
  readonly genesis: LedgerGenesis;
  readonly ledgerEnd: LedgerEnd;
  /**
   * The id of the only cluster in which the successor ledger's keys may sign. Each restore or recovery gives the
   * cluster a new id.
   */
  readonly runsIn: string;
}

/** The ledgers that a genesis continues, oldest first. */
export function predecessorsOf({ predecessor }: LedgerGenesis): Predecessor[] {
  return predecessor === undefined ? [] : [...predecessorsOf(predecessor.genesis), predecessor];
}

/** The genesis and the key pair with which a node acts as a validator. */
export interface LedgerIdentity {
  readonly genesis: LedgerGenesis;
  readonly keys: Ed25519KeyPair;
  readonly genesisPath: string;
  readonly secretsPath: string;
  /** The path of the secrets file if it is world-readable. */
  readonly exposedSecrets: string | undefined;
}

export const GENESIS_FILE = "genesis.json";

/**
 * Generates the keys of a new ledger. Writes the public genesis file, and a private secrets file for each node and for
 * the operator.
 *
 * @param continued the ledger to continue, and the key pair of its operator
 * @throws {StartError} if the directory already has a genesis file or is not writable
 */
export function writeGenesis(
  directory: string,
  cluster: string,
  nodes: ReadonlyMap<string, HostPort>,
  continued?: Continued,
): LedgerGenesis {
  const operator = newEd25519KeyPair();
  const pairs = [...nodes].map(([node, address]) => ({ node, address, keys: newEd25519KeyPair() }));
  const validators = pairs.map(({ node, address, keys }) => {
    return { node, public_key: keys.publicKey.toHex(), address: formatHostPort(address) };
  });
  const content = { cluster, validators, operator_key: operator.publicKey.toHex() };
  const file = continued === undefined ? firstFile(content) : successorFile(content, continued);
  const text = `${JSON.stringify(file, undefined, 2)}\n`;
  if (Buffer.byteLength(text) > nodeLimits.maxSettingsFileBytes) {
    throw new StartError(
      'The genesis file has no room for another predecessor: begin a new ledger with "mufakat init".',
    );
  }
  const path = join(directory, GENESIS_FILE);
  try {
    makeDirectory(directory);
    if (hasGenesis(directory)) throw keysAlready(directory);
    // The genesis file is written last, so secrets left by a failed attempt are safe to overwrite.
    for (const { node, keys } of [...pairs, { node: OPERATOR, keys: operator }]) {
      const secret = secretsText(node, file.cluster_id, keys);
      writeDurably(replaceableFile(join(directory, secretsFile(node))), secret, { flag: "w", mode: 0o600 });
    }
    if (continued === undefined) {
      noteCreation(path, file.cluster_id, systemClock.wallMs());
      writeDurably(path, text, { flag: "wx", mode: 0o644 });
      syncDirectory(directory);
    } else writeFileDurably(path, text, 0o644);
    return readGenesis(path);
  } catch (error) {
    throw errorCode(error) === "EEXIST" ? keysAlready(directory) : refused(directory, error);
  }
}

export interface Continued extends Predecessor {
  readonly operator: Ed25519KeyPair;
}

type Content = Omit<z.output<typeof FirstFile>, "format" | "cluster_id">;
type Link = Pick<z.output<typeof SuccessorFile>, "runs_in" | "cut" | "predecessor">;

function firstFile(content: Content): z.output<typeof FirstFile> {
  const { cluster, validators, operator_key: operator } = content;
  return { format: FORMAT, cluster, cluster_id: clusterIdOf(content), validators, operator_key: operator };
}

function successorFile(
  content: Content,
  { genesis, ledgerEnd, runsIn, operator }: Continued,
): z.output<typeof SuccessorFile> {
  const link = {
    runs_in: runsIn,
    cut: { sequence: ledgerEnd.sequence, batch: ledgerEnd.batch, chain_hash: ledgerEnd.chainHash },
    predecessor: { ...genesis.file, cluster_id: genesis.clusterId },
  };
  const clusterId = clusterIdOf(content, link);
  const signature = ed25519Signer(operator)(successorBytes(clusterId)).toHex();
  return { ...firstFile(content), format: SUCCESSOR_FORMAT, cluster_id: clusterId, signature, ...link };
}

function successorBytes(clusterId: string): Uint8Array {
  return Buffer.from(`mufakat successor 1\n${clusterId}`);
}

export function secretsText(node: string, clusterId: string, { seed }: Ed25519KeyPair): string {
  return `${JSON.stringify({ format: FORMAT, node, cluster_id: clusterId, secret_key: seed.toHex() }, undefined, 2)}\n`;
}

export function hasGenesis(directory: string): boolean {
  return existsSync(join(directory, GENESIS_FILE));
}

export function keysAlready(directory: string): StartError {
  return new StartError(
    `The directory ${directory} already contains ledger keys and was not changed. Choose another directory.`,
  );
}

const OPERATOR = "operator";

function writeDurably(path: string, text: string, { flag, mode }: { flag: "w" | "wx"; mode: number }): void {
  const file = openSync(path, flag, mode);
  try {
    writeFileSync(file, text);
    fsyncSync(file);
  } catch (error) {
    // A partial genesis file would make the next attempt refuse the directory.
    rmSync(path, { force: true });
    throw error;
  } finally {
    closeSync(file);
  }
}

export function clusterIdOf({ cluster, validators, operator_key: operator }: Content, link?: Link): string {
  const own = [cluster, validators.map(({ node, public_key: key }) => [node, key]), operator];
  const hashed =
    link === undefined
      ? ["mufakat genesis 1", ...own]
      : [
          "mufakat genesis 2",
          ...own,
          link.runs_in,
          link.predecessor.cluster_id,
          link.cut.sequence,
          link.cut.batch,
          link.cut.chain_hash,
        ];
  return createHash("sha256").update(JSON.stringify(hashed)).digest("hex");
}

/** @throws {StartError} */
export function readGenesis(path: string): LedgerGenesis {
  return genesisOf(readKeyFile(path, "genesis file"), path);
}

/** @param path names the source of the parsed file in errors @throws {StartError} */
export function genesisOf(value: unknown, path: string): LedgerGenesis {
  const file = parsed(value, GenesisFile, path, "genesis file");
  const link = file.format === SUCCESSOR_FORMAT ? file : undefined;
  if (clusterIdOf(file, link) !== file.cluster_id) {
    throw new StartError(`The genesis file ${path} was changed: its cluster id does not match its contents.`);
  }
  const { cluster, cluster_id: clusterId, validators } = file;
  return {
    cluster,
    clusterId,
    validatorSet: 1,
    nodes: validators.map(({ node }) => node),
    keys: validators.map(({ public_key: key }) => Uint8Array.fromHex(key)),
    addresses: validators.map(({ address }) => address),
    operatorKey: Uint8Array.fromHex(file.operator_key),
    file,
    ...(link && { sequenceBefore: link.cut.sequence, predecessor: predecessorIn(link, path) }),
  };
}

function predecessorIn(file: z.output<typeof SuccessorFile>, path: string): Predecessor {
  const genesis = genesisOf(file.predecessor, path);
  const signature = Uint8Array.fromHex(file.signature);
  if (!new Ed25519Checker().isSigned(genesis.operatorKey, successorBytes(file.cluster_id), signature)) {
    throw new StartError(`The genesis file ${path} is not signed by the operator of the ledger that it continues.`);
  }
  const { sequence, batch, chain_hash: chainHash } = file.cut;
  return { genesis, ledgerEnd: { sequence, batch, chainHash }, runsIn: file.runs_in };
}

export interface Secrets {
  readonly node: string;
  readonly clusterId: string;
  readonly keys: Ed25519KeyPair;
}

/** Reads the secrets file of a node or of the operator. @throws {StartError} */
export function readSecrets(path: string): Secrets {
  const file = parsed(readKeyFile(path, "secrets file"), SecretsFile, path, "secrets file");
  const seed = Uint8Array.fromHex(file.secret_key);
  return { node: file.node, clusterId: file.cluster_id, keys: { publicKey: publicKeyOf(seed), seed } };
}

/**
 * Reads a validator's genesis and secrets files. A key that was rotated or added is not in the genesis file, so its
 * secrets file must name the node and the ledger.
 *
 * @throws {StartError} if the node's key does not match the genesis file
 */
export function readLedgerIdentity(genesisPath: string, secretsPath: string, nodeId: string): LedgerIdentity {
  const genesis = readGenesis(genesisPath);
  const { node, clusterId, keys } = readSecrets(secretsPath);
  const place = genesis.nodes.indexOf(nodeId);
  const isOwn = node === nodeId && clusterId === genesis.clusterId;
  if (!isOwn && place < 0) {
    throw new StartError(
      `The node ${nodeId} is not among the validators of ${genesisPath} (${genesis.nodes.join(", ")}): drop --genesis and --secrets, or check --id.`,
    );
  }
  if (!isOwn && keys.publicKey.toHex() !== genesis.keys[place]?.toHex()) {
    throw new StartError(
      `The key in ${secretsPath} (of ${node}) does not match the key of ${nodeId} in ${genesisPath}: use the secrets file that "mufakat init" wrote for this node.`,
    );
  }
  const isExposed = secretsPath !== STANDARD_STREAM && (permissionsOf(secretsPath) & 0o004) !== 0;
  const exposedSecrets = isExposed ? secretsPath : undefined;
  return { genesis, keys, genesisPath, secretsPath, exposedSecrets };
}

const REMEDY = 'Use the file that "mufakat init" wrote.';

function readKeyFile(path: string, what: string): unknown {
  try {
    return readJson(readFileWithin(path, nodeLimits.maxSettingsFileBytes)).value;
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    if (errorCode(error.cause) !== undefined) throw refused(path, error.cause);
    throw new StartError(`The ${what} ${path} ${error.message}. ${REMEDY}`);
  }
}

function parsed<Schema extends z.ZodType>(
  value: unknown,
  schema: Schema,
  path: string,
  what: string,
): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const where = issue === undefined || issue.path.length === 0 ? "" : ` (${issue.path.join(".")}: ${issue.message})`;
  throw new StartError(`The file ${path} is not a valid ${what}${where}. ${REMEDY}`);
}

function refused(path: string, error: unknown): unknown {
  switch (errorCode(error)) {
    case "ENOENT":
      return new StartError(`The file ${path} does not exist: "mufakat init" generates the ledger keys.`);
    case "EACCES":
    case "EPERM":
      return new StartError(`Permission denied for ${path}: change its owner.`);
    case undefined:
      return error;
    default:
      return new StartError(`The file ${path} cannot be used (${errorCode(error)}).`);
  }
}

export interface LedgerConfiguration {
  /** This node's validator identity, or undefined if the ledger is disabled. */
  readonly ledger?: LedgerIdentity | undefined;
}
