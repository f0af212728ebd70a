import type { X509Certificate } from "node:crypto";
import { certifiedHosts, certifiedNode, issuerAmong, validityFault } from "../../io/crypto/certificates.ts";
import { limits } from "../../kernel/limits.ts";
import { StartError } from "../../kernel/start-error.ts";
import { tlsFileName } from "../configuration.ts";
import { certificatesPem, checkKeyFileMode, keyPem, readPemFile } from "./pem-file.ts";

/** The checked content of `NODE.tls.pem`. It holds the private key, so it must never be logged. */
export interface NodeCertificate {
  /** The texts that the runtime's TLS options take. */
  readonly pem: { readonly key: string; readonly cert: string; readonly ca: string };
  readonly certificate: X509Certificate;
  readonly issuer: X509Certificate;
  /** The trusted CAs: the issuer, and a second one while the cluster replaces its CA. */
  readonly authorities: readonly X509Certificate[];
  /** The host names and addresses for which clients accept the certificate. */
  readonly hosts: readonly string[];
}

/**
 * Reads a node's key, certificate and CA certificates.
 *
 * @throws {StartError} if the file is not private, or if peers would refuse the certificate
 */
export function readNodeCertificate(path: string, nodeId: string, nowMs: number = Date.now()): NodeCertificate {
  const remedy = `Use the file ${tlsFileName(nodeId)} that "mufakat init" or "mufakat certs issue ${nodeId}" wrote.`;
  const refusal = (cause: string): StartError => new StartError(`The file ${path} ${cause}. ${remedy}`);
  const { keys, certificates } = readPemFile(path, remedy, limits.maxSettingsFileBytes);
  const [key] = keys;
  const [certificate, ...authorities] = certificates;
  if (key === undefined) throw refusal("has no private key");
  if (keys.length > 1) throw refusal("has more than one private key");
  if (certificate === undefined) throw refusal("has no certificate");
  checkKeyFileMode(path);
  if (!certificate.checkPrivateKey(key)) throw refusal("has a key that does not match its first certificate");
  if (certificate.subject === certificate.issuer) throw refusal("has a self-signed certificate");
  const owner = certifiedNode(certificate);
  if (owner === undefined) throw refusal("has a certificate that names no node");
  if (owner !== nodeId) throw refusal(`has the certificate of ${owner}, but this node is ${nodeId}`);
  const issuer = issuerAmong(authorities, certificate);
  if (issuer === undefined) throw refusal("does not include the CA that signed its certificate");
  if (issuer.subject !== issuer.issuer)
    throw refusal("has a certificate from an intermediate CA, which nodes do not accept");
  for (const each of [issuer, certificate]) {
    const fault = validityFault(each, nowMs);
    if (fault !== undefined) throw new StartError(`The ${each.ca ? "CA " : ""}certificate in ${path} ${fault.text}.`);
  }
  const pem = { key: keyPem(key), cert: certificatesPem([certificate]), ca: certificatesPem(authorities) };
  return { pem, certificate, issuer, authorities, hosts: certifiedHosts(certificate) };
}
