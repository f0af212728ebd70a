import type { X509Certificate } from "node:crypto";
import { certifiedHosts, validityFault } from "../../../io/crypto/certificates.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { OutsideFiles } from "../base/configuration.ts";
import { certificatesPem, checkKeyFileMode, keyPem, readPemFile } from "./pem-file.ts";

/**
 * A certificate for the client port or for Redis that the cluster's CA did not issue. It holds the private key, so it
 * must never be logged.
 */
export interface OutsideCertificate {
  readonly pem: { readonly key: string; readonly cert: string };
  readonly certificate: X509Certificate;
  /** The certificate, followed by its intermediates. */
  readonly chain: readonly X509Certificate[];
  readonly hosts: readonly string[];
}

export const OUTSIDE_RENEWAL = "get a new one from its issuer";

/**
 * @param prefix the first word of the two flags, for the messages
 * @throws {StartError} if the key is not private, or if every peer would refuse the certificate
 */
export function readOutsideCertificate(
  files: OutsideFiles,
  nowMs: number = Date.now(),
  prefix: "client" | "redis" = "client",
): OutsideCertificate {
  const remedy = `Give --${prefix}-cert the certificate followed by its intermediates, and --${prefix}-key its key, both as PEM.`;
  const { certificates } = readPemFile(files.cert, remedy);
  const [certificate] = certificates;
  if (certificate === undefined) throw new StartError(`The file ${files.cert} has no certificate. ${remedy}`);
  const [key] = readPemFile(files.key, remedy).keys;
  if (key === undefined) throw new StartError(`The file ${files.key} has no private key. ${remedy}`);
  checkKeyFileMode(files.key);
  if (!certificate.checkPrivateKey(key)) {
    throw new StartError(`The key in ${files.key} does not match the first certificate in ${files.cert}. ${remedy}`);
  }
  const fault = validityFault(certificate, nowMs, OUTSIDE_RENEWAL);
  if (fault !== undefined) throw new StartError(`The certificate in ${files.cert} ${fault.text}.`);
  return {
    pem: { key: keyPem(key), cert: certificatesPem(certificates) },
    certificate,
    chain: certificates,
    hosts: certifiedHosts(certificate),
  };
}
