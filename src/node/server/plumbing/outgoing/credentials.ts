/** What this program presents and trusts when it is the client of a node. */
import { statSync } from "node:fs";
import { rootCertificates } from "node:tls";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { decodeText, TextError } from "../../../../api/text/decode.ts";
import { readFileWithin, STANDARD_STREAM } from "../../../../api/text/read-file.ts";
import { nodeLimits } from "../../../limits.ts";
import { NO_SECURITY, type BaseConfiguration, type SecurityConfiguration } from "../base/configuration.ts";
import { certificatesPem, checkKeyFileMode, readPemFile } from "../tls/pem-file.ts";
import { tlsPaths } from "../tls/tls-paths.ts";

export interface Credentials {
  readonly token?: string | undefined;
  /** The PEM certificates to trust instead of the public CAs. */
  readonly ca?: string | undefined;
}

/**
 * The CAs that a node trusts on other nodes' client ports: the cluster's CA, and those in `--ca`. With `--client-cert`
 * but no `--ca`, the public CAs and the issuers in the `--client-cert` file take the place of `--ca`.
 *
 * @throws {StartError}
 */
export function trustedByNode({ tlsFile, caFile, outsideFiles }: SecurityConfiguration): string | undefined {
  const ownFile = tlsFile && tlsPaths(tlsFile).ca;
  const own = isRereadable(ownFile) ? [readCaFile(ownFile)] : [];
  if (caFile !== undefined) return [...own, readCaFile(caFile)].join("\n");
  if (outsideFiles === undefined) return own[0];
  const chain = isRereadable(outsideFiles.cert)
    ? readPemFile(outsideFiles.cert, "Check --client-cert.").certificates
    : [];
  return [...own, certificatesPem(chain.slice(1)), ...rootCertificates].join("\n");
}

/** Whether the path can be read again. A pipe cannot: it is empty the second time. */
function isRereadable(path: string | undefined): path is string {
  return (
    path === STANDARD_STREAM || (path !== undefined && statSync(path, { throwIfNoEntry: false })?.isFile() === true)
  );
}

/** @throws {StartError} */
export function joinCredentials({ join = "", insecure, security = NO_SECURITY }: BaseConfiguration): Credentials {
  const isSecure = join.startsWith("https:");
  if (!isSecure && !insecure && security.clientTls === "require") {
    throw new StartError(`This node requires TLS, so --join must begin with https://, not "${join}".`);
  }
  return { token: security.joinToken?.(), ca: isSecure ? trustedByNode(security) : undefined };
}

/** @throws {StartError} */
export function readCaFile(path: string): string {
  const remedy = 'Give --ca or MUFAKAT_CA the file ca.pem that "mufakat init" wrote.';
  if (path.includes("-----BEGIN")) throw new StartError(`The CA must be a path, not PEM text. ${remedy}`);
  const { certificates } = readPemFile(path, remedy);
  if (certificates.length === 0) throw new StartError(`The file ${path} has no certificate. ${remedy}`);
  return certificatesPem(certificates);
}

/** Ignores a byte order mark and line ends. @throws {StartError} which never quotes the token */
export function readTokenFile(path: string): string {
  if (/^mfk_[0-9a-f]{12}_/.test(path)) {
    throw new StartError("The token file must be a path, not a token: put a token in MUFAKAT_TOKEN.");
  }
  try {
    const text = decodeText(readFileWithin(path, nodeLimits.maxSettingsFileBytes));
    const token = checkToken(text, `The token file ${path}`);
    checkKeyFileMode(path, "token");
    return token;
  } catch (error) {
    throw error instanceof TextError ? new StartError(`The token file ${path} ${error.message}.`) : error;
  }
}

/** Checks only that the token fits a header, because a gateway's tokens have another form. @throws {StartError} */
export function checkToken(text: string, source: string): string {
  const token = text.trim();
  if (/^[!-~]{1,1024}$/.test(token)) return token;
  throw new StartError(`${source} must hold one token and nothing else, as admin.token from "mufakat init" does.`);
}
