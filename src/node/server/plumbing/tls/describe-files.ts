import { existsSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { certifiedHosts, certifiedNode, validityFault } from "../../../io/crypto/certificates.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { tlsFileName } from "../base/configuration.ts";
import { CA_FILE, certifiedNodes } from "./key-directory.ts";
import { readNodeCertificate, renewalAdvice } from "./node-certificate.ts";
import { readPemFile } from "./pem-file.ts";
import { tlsPaths } from "./tls-paths.ts";

/** The public facts of a certificate, as `mufakat certs` prints them. */
export interface CertificateDescription {
  readonly file: string;
  readonly node: string | null;
  readonly ca: boolean;
  readonly names: readonly string[];
  readonly issuer: string;
  readonly valid_from: string;
  readonly expires_at: string;
  readonly sha256: string;
  /** Why a node would refuse the file. */
  readonly problem: string | null;
}

const REMEDY = 'Give a directory or a .pem file that "mufakat init" wrote.';

/**
 * Describes the certificates of a file, a key directory or a directory for `--tls`.
 *
 * @throws {StartError} if there are none
 */
export function describeCertificates(path: string): CertificateDescription[] {
  const { isDirectory } = tlsPaths(path);
  const described = isDirectory ? describeDirectory(path) : describeFile(path);
  if (described.length > 0) return described;
  throw new StartError(`The ${isDirectory ? "directory" : "file"} ${path} has no certificate. ${REMEDY}`);
}

function describeDirectory(path: string): CertificateDescription[] {
  const own = [CA_FILE, ...certifiedNodes(path).map(tlsFileName)].map((name) => join(path, name)).filter(existsSync);
  if (own.length > 0) return own.flatMap(describeFile);
  const { cert, ca } = tlsPaths(path);
  const [first, ...others] = [cert, ca].filter(existsSync).flatMap(describeFile);
  return first === undefined
    ? []
    : [{ ...first, problem: startProblem(path, first.node ?? "NODE") ?? null }, ...others];
}

/**
 * The value of `--tls` that includes the file: its directory for tls.crt or ca.crt beside tls.key, and otherwise the
 * file.
 */
export function tlsSourceOf(file: string): string {
  const { key, files } = tlsPaths(dirname(file));
  return files.includes(normalize(file)) && existsSync(key) ? dirname(file) : file;
}

function describeFile(file: string): CertificateDescription[] {
  const source = tlsSourceOf(file);
  return readPemFile(file, REMEDY).certificates.map((certificate) => {
    const node = certifiedNode(certificate);
    const fault = validityFault(certificate, Date.now(), renewalAdvice(source));
    const problem =
      node === undefined ? fault && `A certificate in ${file} ${fault.text}.` : startProblem(source, node);
    return {
      file,
      node: node ?? null,
      ca: certificate.ca,
      names: certifiedHosts(certificate),
      issuer: (certificate.issuer as string | undefined)?.replaceAll("\n", ", ") ?? "",
      valid_from: certificate.validFromDate.toISOString(),
      expires_at: certificate.validToDate.toISOString(),
      sha256: certificate.fingerprint256,
      problem: problem ?? null,
    };
  });
}

function startProblem(file: string, node: string): string | undefined {
  try {
    readNodeCertificate(file, node);
    return undefined;
  } catch (error) {
    if (error instanceof StartError) return error.message;
    throw error;
  }
}
