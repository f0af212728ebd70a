/** The keys that sign an audit log, and the files outside the data directory that vouch for them. */
import { createPrivateKey, sign, verify, X509Certificate } from "node:crypto";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { certifiedNode, issuerAmong } from "../../../io/crypto/certificates.ts";
import { Ed25519Checker, type Ed25519KeyPair, ed25519Signer } from "../../../io/crypto/ed25519.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { keyOf } from "../../../../core/ledger/validator-sets.ts";
import type { BaseConfiguration } from "../../plumbing/base/configuration.ts";
import { type LedgerConfiguration, type LedgerGenesis, predecessorsOf } from "../ledger/genesis.ts";
import { readNodeCertificate } from "../../plumbing/tls/node-certificate.ts";
import { type AuditKey, type AuditLine, signedBytes } from "./line.ts";

export interface AuditSigner {
  readonly key: AuditKey;
  readonly sign: (bytes: Uint8Array) => Uint8Array;
}

export interface Trust {
  readonly genesis?: LedgerGenesis | undefined;
  /** The keys that later changes of the ledger's validator set have given the node, in hexadecimal. */
  readonly laterKeys?: readonly string[] | undefined;
  readonly authorities?: readonly X509Certificate[] | undefined;
}

export type SignatureCheck = (text: string, line: AuditLine) => boolean;

export function ledgerSigner(keys: Ed25519KeyPair): AuditSigner {
  return { key: { type: "ledger", value: keys.publicKey.toHex() }, sign: ed25519Signer(keys) };
}

/**
 * Chooses the key that signs the audit log. Prefers the ledger key, so that the genesis file verifies both the log and
 * the line hashes that the node records in the ledger.
 */
export function signerOf(
  { nodeId, ledger, security }: Pick<BaseConfiguration, "nodeId" | "security"> & LedgerConfiguration,
  log: Logger,
): AuditSigner {
  if (ledger !== undefined) return ledgerSigner(ledger.keys);
  try {
    if (security?.tlsFile === undefined) throw new StartError("Give the node a key with --tls or --secrets.");
    const { certificate, pem } = readNodeCertificate(security.tlsFile, nodeId);
    const secret = createPrivateKey(pem.key);
    const digest = digestFor(certificate);
    return {
      key: { type: "certificate", value: certificate.raw.toBase64() },
      sign: (bytes) => sign(digest, bytes, secret),
    };
  } catch (error) {
    if (!(error instanceof StartError)) throw error;
    log.warn({}, `the audit log is not signed. ${error.message}`);
    return { key: { type: "none", value: "" }, sign: () => new Uint8Array(0) };
  }
}

/**
 * Checks lines against the key that the log itself names. Only {@link distrust} tells whether that key belongs to the
 * node.
 */
export function signatureCheck({ type, value }: AuditKey): SignatureCheck {
  const checker = new Ed25519Checker();
  const certificate = type === "certificate" ? parseCertificate(value) : undefined;
  return (text, { sig }) => {
    try {
      const [bytes, signature] = [signedBytes(text), Uint8Array.fromHex(sig)];
      if (certificate !== undefined) return verify(digestFor(certificate), bytes, certificate.publicKey, signature);
      return type === "none" || checker.isSigned(Uint8Array.fromHex(value), bytes, signature);
    } catch {
      return false;
    }
  };
}

/** Says why the key cannot be attributed to the node. An expired certificate still vouches for its old lines. */
export function distrust(
  { type, value }: AuditKey,
  node: string,
  { genesis, laterKeys, authorities }: Trust,
): string | undefined {
  if (type === "none") return "unsigned: the node had no key, or the signatures were removed";
  if (type === "ledger") {
    if (genesis === undefined) return "signed with a ledger key: pass --genesis to check it";
    const lineage = [genesis, ...predecessorsOf(genesis).map((earlier) => earlier.genesis)];
    if (lineage.some((each) => keyOf(each, node)?.toHex() === value) || laterKeys?.includes(value)) return undefined;
    const earlier = lineage.length > 1 ? ": pass --earlier-ledger if the earlier ledger changed its key" : "";
    const others =
      laterKeys === undefined ? ": pass --ledger if its key was rotated or added" : `, nor the ledger${earlier}`;
    return `signed with a key that the genesis file does not list for ${node}${others}`;
  }
  if (authorities === undefined) return "signed with a certificate: pass --ca to check it";
  const certificate = parseCertificate(value);
  const isIssued =
    certificate !== undefined &&
    issuerAmong(authorities, certificate) !== undefined &&
    certifiedNode(certificate) === node;
  return isIssued ? undefined : `signed with a certificate that the CA did not issue to ${node}`;
}

function digestFor({ publicKey }: X509Certificate): string | null {
  return publicKey.asymmetricKeyType === "ed25519" ? null : "sha256";
}

function parseCertificate(value: string): X509Certificate | undefined {
  try {
    return new X509Certificate(Buffer.from(value, "base64"));
  } catch {
    return undefined;
  }
}
