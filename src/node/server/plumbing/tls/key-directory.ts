/** Maintains the CA and the node certificates in the directory that `mufakat init` writes. */
import type { X509Certificate } from "node:crypto";
import { chmodSync, existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../../../core/kernel/thrown.ts";
import { canonicalHost, certifiedHosts, expiryMs, validityFault } from "../../../io/crypto/certificates.ts";
import { makeDirectory } from "../../../io/disk/data-directory.ts";
import { writeFileDurably } from "../../../io/disk/durable-file.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { readFault } from "../../../../api/text/read-file.ts";
import { nodeLimits } from "../../../limits.ts";
import { tlsFileName } from "../base/configuration.ts";
import { APPLE_MAX_DAYS } from "./client-objections.ts";
import { DAY_MS } from "./expiry.ts";
import { certificatesPem, checkKeyFileMode, keyPem, readPemFile } from "./pem-file.ts";
import { type CertifiedKey, certifyNode, createAuthority, extendAuthority, type Validity } from "./signing.ts";

export const CA_FILE = "ca.pem";
export const CA_KEY_FILE = "ca.key";
export const CA_DAYS = 3_650;
const NODE_DAYS = 730;
/**
 * Certificates are backdated by this much, so that a new one works even if the issuer's clock is a day ahead and the
 * verifier's is a day behind.
 */
export const BACKDATED_DAYS = 3;
const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "::1"];

export interface IssueOptions {
  /** Further host names and addresses for the client port. */
  readonly names?: readonly string[] | undefined;
  readonly days?: number | undefined;
}

/** The names that only one node's certificate has. */
export interface NodeHosts {
  readonly host: string;
  readonly aliases?: readonly string[];
}

interface Authority extends CertifiedKey {
  /** The other certificates in `ca.pem`, which nodes also trust. */
  readonly others: readonly X509Certificate[];
}

/**
 * Creates the CA and the nodes' certificates, if they are missing. It replaces no certificate, and adds none if the
 * CA's key was moved away.
 *
 * @throws {StartError}
 */
export async function writeCertificates(
  directory: string,
  cluster: string,
  nodes: ReadonlyMap<string, NodeHosts>,
  { names = [], days }: IssueOptions = {},
): Promise<void> {
  const has = (name: string): boolean => existsSync(join(directory, name));
  writing(directory, () => makeDirectory(directory));
  if (!has(CA_FILE) && !has(CA_KEY_FILE) && certifiedNodes(directory).length === 0) {
    const { key, certificate } = await createAuthority(cluster, validity(CA_DAYS));
    write(directory, CA_KEY_FILE, keyPem(key));
    write(directory, CA_FILE, certificatesPem([certificate]));
  }
  if (!has(CA_KEY_FILE)) return;
  for (const [node, { host, aliases = [] }] of nodes) {
    if (!has(tlsFileName(node))) await issueCertificate(directory, node, { names: [host, ...aliases, ...names], days });
  }
}

/** Writes the file of a further node and returns its path. @throws {StartError} */
export async function issueCertificate(directory: string, node: string, options: IssueOptions = {}): Promise<string> {
  const path = join(directory, tlsFileName(node));
  if (!existsSync(path)) return writeNodeFile(directory, readAuthority(directory), node, options);
  throw new StartError(`The file ${path} already exists: "mufakat certs renew ${node}" replaces it.`);
}

/**
 * Gives nodes new keys and certificates for their present hosts, and extends the CA first if `ca` is set.
 *
 * @param nodes all nodes in the directory if empty
 * @returns the paths of the written files
 * @throws {StartError} for bad input, before any file changes
 */
export async function renewCertificates(
  directory: string,
  nodes: readonly string[],
  { names = [], days, ca = false }: IssueOptions & { readonly ca?: boolean } = {},
): Promise<string[]> {
  let authority = readAuthority(directory);
  const renewals = (nodes.length > 0 ? [...new Set(nodes)] : certifiedNodes(directory)).map((node) => {
    const remedy = `Create a new one with "mufakat certs issue ${node}".`;
    const { certificates } = readPemFile(join(directory, tlsFileName(node)), remedy);
    return { node, hosts: certificates.slice(0, 1).flatMap(certifiedHosts) };
  });
  if (renewals.length === 0 && !ca) {
    throw new StartError(`The directory ${directory} has no node certificate: run "mufakat certs issue NODE".`);
  }
  const paths: string[] = [];
  if (ca) {
    authority = { ...authority, ...(await extendAuthority(authority, validity(CA_DAYS))) };
    paths.push(write(directory, CA_FILE, certificatesPem([authority.certificate, ...authority.others])));
  }
  for (const { node, hosts } of renewals) {
    paths.push(await writeNodeFile(directory, authority, node, { names: [...hosts, ...names], days }));
  }
  return paths;
}

/** Lists the nodes that have a file in the directory. @throws {StartError} */
export function certifiedNodes(directory: string): string[] {
  try {
    return readdirSync(directory)
      .flatMap((name) => /^([A-Za-z0-9][\w.-]*)\.tls\.pem$/.exec(name)?.[1] ?? [])
      .toSorted();
  } catch (error) {
    throw new StartError(`The directory ${directory} cannot be read: ${readFault(error)}.`);
  }
}

function readAuthority(directory: string): Authority {
  const remedy = `Use the directory that "mufakat init" wrote (--dir), with its ${CA_FILE} and ${CA_KEY_FILE}.`;
  const keyPath = join(directory, CA_KEY_FILE);
  // Every node's file gets these certificates, and nodes trust them as issuers of peers.
  const { certificates } = readPemFile(join(directory, CA_FILE), remedy, nodeLimits.maxSettingsFileBytes);
  const [key] = readPemFile(keyPath, remedy).keys;
  if (key?.asymmetricKeyDetails?.namedCurve !== "prime256v1")
    throw new StartError(`The file ${keyPath} has no P-256 key. ${remedy}`);
  checkKeyFileMode(keyPath);
  const certificate = certificates.find((each) => each.ca && each.checkPrivateKey(key));
  if (certificate === undefined) throw new StartError(`The key in ${keyPath} does not match ${CA_FILE}. ${remedy}`);
  return { key, certificate, others: certificates.filter((each) => each !== certificate) };
}

async function writeNodeFile(
  directory: string,
  authority: Authority,
  node: string,
  { names = [], days = NODE_DAYS }: IssueOptions,
): Promise<string> {
  const fault = validityFault(authority.certificate, Date.now());
  if (fault !== undefined) throw new StartError(`The CA certificate in ${join(directory, CA_FILE)} ${fault.text}.`);
  const hosts = [...new Set([...names, ...LOOPBACK_HOSTS].map(canonicalHost))];
  const { key, certificate } = await certifyNode(
    authority,
    node,
    hosts,
    validity(days, expiryMs(authority.certificate)),
  );
  return write(
    directory,
    tlsFileName(node),
    keyPem(key) + certificatesPem([certificate, authority.certificate, ...authority.others]),
  );
}

function validity(days: number, latestMs: number = Infinity): Validity {
  const nowMs = Date.now();
  const fromMs = nowMs - BACKDATED_DAYS * DAY_MS;
  // The backdated days count towards Apple's limit on the validity period, and so does the last second (RFC 5280,
  // §4.1.2.5).
  const appleMs = days <= APPLE_MAX_DAYS ? fromMs + APPLE_MAX_DAYS * DAY_MS - 1_000 : Infinity;
  return { notBefore: new Date(fromMs), notAfter: new Date(Math.min(nowMs + days * DAY_MS, latestMs, appleMs)) };
}

/** Replaces a file atomically, since a running node may read it. Only the CA certificate is public. */
function write(directory: string, name: string, text: string): string {
  const path = join(directory, name);
  writing(directory, () => {
    writeFileDurably(path, text);
    if (name === CA_FILE) chmodSync(path, 0o644);
  });
  return path;
}

/** Runs a write to the key directory. @throws {StartError} instead of a system error */
export function writing(directory: string, run: () => void): void {
  try {
    run();
  } catch (error) {
    const code = errorCode(error);
    if (code === undefined) throw error;
    throw new StartError(`The directory ${directory} cannot be written (${code}): check its owner and its free space.`);
  }
}
