import { createHash } from "node:crypto";
import { closeSync, existsSync, fsyncSync, openSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { systemClock } from "../../io/clocks.ts";
import { makeDirectory } from "../../io/disk/data-directory.ts";
import { errorCode, replaceableFile, syncDirectory } from "../../io/disk/durable-file.ts";
import { type Ed25519KeyPair, newEd25519KeyPair, publicKeyOf } from "../../io/crypto/ed25519.ts";
import { formatHostPort, type HostPort } from "../../kernel/addresses.ts";
import { limits } from "../../kernel/limits.ts";
import { StartError } from "../../kernel/start-error.ts";
import type { Genesis } from "../../ledger/verify.ts";
import { TextError } from "../../text/decode.ts";
import { readJson } from "../../text/json.ts";
import { readFileWithin, STANDARD_STREAM } from "../../text/read-file.ts";
import { noteCreation } from "./key-use.ts";

/** Format version of the genesis and secrets files. */
const FORMAT = 1;
const Key = z.string().regex(/^[0-9a-f]{64}$/, { error: "must be 64 hexadecimal digits" });

const GenesisFile = z.strictObject({
  format: z.literal(FORMAT),
  cluster: z.string(),
  /** A hash of the names and keys. Every signature covers it, so changing a key creates a different cluster. */
  cluster_id: Key,
  validators: z
    .array(z.strictObject({ node: z.string(), public_key: Key, address: z.string() }))
    .min(1)
    .max(limits.maxValidators),
  /** Reserved for signing changes of the validator set (rule P6). */
  operator_key: Key,
});
const SecretsFile = z.strictObject({ format: z.literal(FORMAT), node: z.string(), cluster_id: Key, secret_key: Key });

/** The validators of a ledger, fixed at its creation. */
export interface LedgerGenesis extends Genesis {
  readonly cluster: string;
  /** Node ids, indexed by replica id. */
  readonly nodes: readonly string[];
  /** The validators' initial peer addresses. */
  readonly addresses: readonly string[];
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

export function secretsFile(node: string): string {
  return `${node}.secrets.json`;
}

/**
 * Generates the keys of a new ledger. Writes the public genesis file, and a private secrets file for each node and for
 * the operator.
 *
 * @throws {StartError} if the directory already has a genesis file or is not writable
 */
export function writeGenesis(directory: string, cluster: string, nodes: ReadonlyMap<string, HostPort>): LedgerGenesis {
  const operator = newEd25519KeyPair();
  const pairs = [...nodes].map(([node, address]) => ({ node, address, keys: newEd25519KeyPair() }));
  const validators = pairs.map(({ node, address, keys }) => {
    return { node, public_key: keys.publicKey.toHex(), address: formatHostPort(address) };
  });
  const content = { cluster, validators, operator_key: operator.publicKey.toHex() };
  const clusterId = clusterIdOf(content);
  const secrets = [...pairs, { node: OPERATOR, keys: operator }];
  try {
    makeDirectory(directory);
    if (hasGenesis(directory)) throw keysAlready(directory);
    // The genesis file is written last, so secrets left by a failed attempt are safe to overwrite.
    for (const { node, keys } of secrets) {
      const secret = { format: FORMAT, node, cluster_id: clusterId, secret_key: keys.seed.toHex() };
      writeDurably(replaceableFile(join(directory, secretsFile(node))), secret, { flag: "w", mode: 0o600 });
    }
    noteCreation(join(directory, GENESIS_FILE), clusterId, systemClock.wallMs());
    const { validators: listed, operator_key: operatorKey } = content;
    const genesis = { format: FORMAT, cluster, cluster_id: clusterId, validators: listed, operator_key: operatorKey };
    writeDurably(join(directory, GENESIS_FILE), genesis, { flag: "wx", mode: 0o644 });
    syncDirectory(directory);
    return readGenesis(join(directory, GENESIS_FILE));
  } catch (error) {
    throw errorCode(error) === "EEXIST" ? keysAlready(directory) : refused(directory, error);
  }
}

export function hasGenesis(directory: string): boolean {
  return existsSync(join(directory, GENESIS_FILE));
}

function keysAlready(directory: string): StartError {
  return new StartError(
    `The directory ${directory} already contains ledger keys and was not changed. Choose another directory.`,
  );
}

const OPERATOR = "operator";

function writeDurably(path: string, content: object, { flag, mode }: { flag: "w" | "wx"; mode: number }): void {
  const file = openSync(path, flag, mode);
  try {
    writeSync(file, `${JSON.stringify(content, undefined, 2)}\n`);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

export function clusterIdOf({
  cluster,
  validators,
  operator_key: operator,
}: Omit<z.output<typeof GenesisFile>, "format" | "cluster_id">) {
  const keys = validators.map(({ node, public_key: key }) => [node, key]);
  return createHash("sha256")
    .update(JSON.stringify(["mufakat genesis 1", cluster, keys, operator]))
    .digest("hex");
}

/** @throws {StartError} */
export function readGenesis(path: string): LedgerGenesis {
  const file = readKeyFile(path, GenesisFile, "genesis file");
  if (clusterIdOf(file) !== file.cluster_id) {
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
  };
}

/**
 * Reads a validator's genesis and secrets files.
 *
 * @throws {StartError} if the node's key does not match the genesis file
 */
export function readLedgerIdentity(genesisPath: string, secretsPath: string, nodeId: string): LedgerIdentity {
  const genesis = readGenesis(genesisPath);
  const secrets = readKeyFile(secretsPath, SecretsFile, "secrets file");
  const place = genesis.nodes.indexOf(nodeId);
  if (place < 0) {
    throw new StartError(
      `The node ${nodeId} is not among the validators of ${genesisPath} (${genesis.nodes.join(", ")}): drop --genesis and --secrets, or check --id.`,
    );
  }
  const seed = Uint8Array.fromHex(secrets.secret_key);
  const publicKey = publicKeyOf(seed);
  if (publicKey.toHex() !== genesis.keys[place]?.toHex()) {
    throw new StartError(
      `The key in ${secretsPath} (of ${secrets.node}) does not match the key of ${nodeId} in ${genesisPath}: use the secrets file that "mufakat init" wrote for this node.`,
    );
  }
  const isExposed = secretsPath !== STANDARD_STREAM && (statSync(secretsPath).mode & 0o004) !== 0;
  const exposedSecrets = isExposed ? secretsPath : undefined;
  return { genesis, keys: { publicKey, seed }, genesisPath, secretsPath, exposedSecrets };
}

function readKeyFile<Schema extends z.ZodType>(path: string, schema: Schema, what: string): z.output<Schema> {
  const remedy = 'Use the file that "mufakat init" wrote.';
  let value: unknown;
  try {
    ({ value } = readJson(readFileWithin(path, limits.maxSettingsFileBytes)));
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    if (errorCode(error.cause) !== undefined) throw refused(path, error.cause);
    throw new StartError(`The ${what} ${path} ${error.message}. ${remedy}`);
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  const where = issue === undefined || issue.path.length === 0 ? "" : ` (${issue.path.join(".")}: ${issue.message})`;
  throw new StartError(`The file ${path} is not a valid ${what}${where}. ${remedy}`);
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
