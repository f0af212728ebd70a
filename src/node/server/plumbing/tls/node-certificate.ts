import type { X509Certificate } from "node:crypto";
import {
  certifiedHosts,
  certifiedNode,
  issuerAmong,
  NODE_UNIT,
  validityFault,
} from "../../../io/crypto/certificates.ts";
import { PEER_SERVER_NAME } from "../../../io/peer/tls.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { nodeLimits } from "../../../limits.ts";
import { tlsFileName } from "../base/configuration.ts";
import { OUTSIDE_RENEWAL } from "./outside-certificate.ts";
import { certificatesPem, checkKeyFileMode, keyPem, readPemFile } from "./pem-file.ts";
import { tlsPaths } from "./tls-paths.ts";

/** The object identifiers of serverAuth and clientAuth. A node both accepts and dials. */
const PEER_USAGES = ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"];

/** The checked content of `--tls`. It holds the private key, so it must never be logged. */
export interface NodeCertificate {
  /** The texts that the runtime's TLS options take. */
  readonly pem: { readonly key: string; readonly cert: string; readonly ca: string };
  readonly certificate: X509Certificate;
  readonly issuer: X509Certificate;
  /** The trusted CAs: the issuers up to the root, and a further one while the cluster replaces its CA. */
  readonly authorities: readonly X509Certificate[];
  /** The host names and addresses for which clients accept the certificate. */
  readonly hosts: readonly string[];
}

/**
 * Reads a node's key, certificate and CA certificates from a file or a directory.
 *
 * @throws {StartError} if the key is not private, or if peers would refuse the certificate
 */
export function readNodeCertificate(path: string, nodeId: string, nowMs: number = Date.now()): NodeCertificate {
  const paths = tlsPaths(path);
  const { isDirectory } = paths;
  const remedy = isDirectory
    ? `A directory for --tls needs tls.key, ca.crt, and tls.crt with the subject "OU=${NODE_UNIT}, CN=${nodeId}".`
    : `Use the file ${tlsFileName(nodeId)} that "mufakat init" or "mufakat certs issue ${nodeId}" wrote.`;
  const refusal = (cause: string, advice: string = remedy): StartError =>
    new StartError(`The ${isDirectory ? "directory" : "file"} ${path} ${cause}. ${advice}`);
  const files = paths.files.map((file) => readPemFile(file, remedy, nodeLimits.maxSettingsFileBytes));
  const [key, ...otherKeys] = files.flatMap(({ keys }) => keys);
  const [certificate, ...authorities] = files.flatMap(({ certificates }) => certificates);
  if (key === undefined) throw refusal("has no private key");
  if (otherKeys.length > 0) throw refusal("has more than one private key");
  if (certificate === undefined) throw refusal("has no certificate");
  checkKeyFileMode(paths.key);
  if (!certificate.checkPrivateKey(key)) throw refusal("has a key that does not match its first certificate");
  if (isRoot(certificate)) throw refusal("has a self-signed certificate");
  const owner = certifiedNode(certificate);
  if (owner === undefined) throw refusal("has a certificate that names no node");
  if (owner !== nodeId) throw refusal(`has the certificate of ${owner}, but this node is ${nodeId}`);
  const issuers = issuerChain(certificate, authorities);
  const [issuer] = issuers;
  if (issuer === undefined) throw refusal("does not include the CA that signed its certificate");
  if (!issuers.some(isRoot)) {
    throw refusal("has a certificate from an intermediate CA, but not its root", `Add the root to ${paths.ca}.`);
  }
  for (const each of [...issuers, certificate]) {
    const fault = validityFault(each, nowMs, renewalAdvice(path));
    if (fault !== undefined) throw new StartError(`The ${each.ca ? "CA " : ""}certificate in ${path} ${fault.text}.`);
  }
  // Only a directory gets this check. An existing single file may fail it, and an upgrade must not stop its node.
  const unmet = isDirectory ? unmetPeerNeed(certificate) : undefined;
  if (unmet !== undefined) throw refusal("has a certificate that peers would refuse", `Get one with ${unmet}.`);
  const presented = [certificate, ...issuers.filter((each) => !isRoot(each))];
  const pem = { key: keyPem(key), cert: certificatesPem(presented), ca: certificatesPem(authorities) };
  return { pem, certificate, issuer, authorities, hosts: certifiedHosts(certificate) };
}

/**
 * How to renew a certificate in a `--tls` directory.
 *
 * @returns undefined for a single file, which "mufakat certs renew" renews
 */
export function renewalAdvice(path: string): string | undefined {
  return tlsPaths(path).isDirectory ? OUTSIDE_RENEWAL : undefined;
}

/** Returns the certificate's issuer, the issuer's issuer, and so on, for as long as each is among `authorities`. */
function issuerChain(certificate: X509Certificate, authorities: readonly X509Certificate[]): X509Certificate[] {
  const issuer = isRoot(certificate) ? undefined : issuerAmong(authorities, certificate);
  if (issuer === undefined) return [];
  const others = authorities.filter((each) => each !== issuer);
  return [issuer, ...issuerChain(issuer, others)];
}

function isRoot({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer;
}

function unmetPeerNeed(certificate: X509Certificate): string | undefined {
  if (!certifiedHosts(certificate).includes(PEER_SERVER_NAME)) return `the name ${PEER_SERVER_NAME}`;
  // The runtime puts the extended key usage here. A certificate without that extension is good for every use.
  const usages = (certificate.keyUsage as string[] | undefined) ?? PEER_USAGES;
  if (!PEER_USAGES.every((usage) => usages.includes(usage))) return 'the usages "server auth" and "client auth"';
  return undefined;
}
