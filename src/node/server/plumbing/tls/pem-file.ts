import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { decodeText, TextError } from "../../../../api/text/decode.ts";
import { readFileWithin } from "../../../../api/text/read-file.ts";
import { nodeLimits } from "../../../limits.ts";
import { permissionsOf } from "../../../io/platform.ts";

// These tables recognize key and certificate files that a node cannot use. Each text continues an error message that
// begins "The file PATH".

const PKCS7 = "is a PKCS #7 bundle: convert it with";

/** Patterns for a file's first bytes in hex. `30` opens an ASN.1 sequence, and its length follows. */
const SEQUENCE = "30(?:[0-7].|80|81..|82....|83......)";
const BINARY_FORMATS: readonly (readonly [pattern: string, text: string])[] = [
  [
    `${SEQUENCE}020103`,
    'is a PKCS #12 archive (.p12 or .pfx): convert it with "openssl pkcs12 -nodes -in FILE -out NEW.pem"',
  ],
  [`${SEQUENCE}06092a864886f70d010702`, `${PKCS7} "openssl pkcs7 -inform der -print_certs -in FILE -out NEW.pem"`],
  [
    `${SEQUENCE}(?:02010[01]|${SEQUENCE}06)`,
    'is a key in DER format: convert it with "openssl pkey -inform der -in FILE -out NEW.pem"',
  ],
  [
    `${SEQUENCE}${SEQUENCE}(?:a003|02)`,
    'is a certificate in DER format: convert it with "openssl x509 -inform der -in FILE -out NEW.pem"',
  ],
  [
    "feedfeed",
    'is a Java keystore: convert it with "keytool -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype pkcs12" ' +
      'and "openssl pkcs12 -nodes -in NEW.p12 -out NEW.pem"',
  ],
];

/** Error texts for a file that has no key or certificate, keyed by the label of its first PEM block. */
const OTHER_LABELS: ReadonlyMap<string, string> = new Map([
  ["PKCS7", `${PKCS7} "openssl pkcs7 -print_certs -in FILE -out NEW.pem"`],
  ["CERTIFICATE REQUEST", "is a signing request: use the certificate that the CA issued for it"],
  [
    "TRUSTED CERTIFICATE",
    "has only TRUSTED CERTIFICATE blocks, which can also mark a CA as distrusted: use a file with plain CERTIFICATE blocks",
  ],
]);

/** The keys and certificates of a PEM file, in the file's order. */
export interface PemFile {
  readonly keys: readonly KeyObject[];
  readonly certificates: readonly X509Certificate[];
}

/**
 * Reads a PEM file. It may have a byte order mark, CRLF line ends, indentation, and text between its blocks.
 *
 * @param remedy a sentence that ends each error message
 * @param maxBytes by default enough for a bundle of all public CAs
 * @throws {StartError} which never quotes the file
 */
export function readPemFile(path: string, remedy: string, maxBytes: number = nodeLimits.maxCaFileBytes): PemFile {
  try {
    return parsePem(pemText(readFileWithin(path, maxBytes)));
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new StartError(`The file ${path} ${error.message}. ${remedy}`);
  }
}

function pemText(bytes: Uint8Array): string {
  // The blocks are ASCII, so the encoding of the comments between them does not matter.
  const text = new TextDecoder().decode(bytes);
  if (text.includes("-----BEGIN ")) return text;
  const format = binaryFormat(bytes);
  if (format !== undefined) throw new TextError(format);
  return decodeText(bytes);
}

function binaryFormat(bytes: Uint8Array): string | undefined {
  const start = bytes.subarray(0, 32).toHex();
  return BINARY_FORMATS.find(([pattern]) => new RegExp(`^${pattern}`).test(start))?.[1];
}

/** @throws {TextError} */
export function parsePem(text: string): PemFile {
  const keys: KeyObject[] = [];
  const certificates: X509Certificate[] = [];
  const blocks = text.split("-----BEGIN ").slice(1);
  if (blocks.length === 0) throw new TextError("is not in PEM format");
  for (const [index, block] of blocks.entries()) {
    if (/^ENCRYPTED |Proc-Type:/.test(block)) {
      throw new TextError('has a key that needs a passphrase: remove it with "openssl pkey -in FILE -out NEW.pem"');
    }
    const damaged = new TextError(`is damaged or cut short in PEM block ${index + 1}`);
    const [, label, body] = /^([A-Z0-9 ]+)-----([^-]*)-----END \1-----/.exec(block) ?? [];
    if (label === undefined || body === undefined) throw damaged;
    const pem = `-----BEGIN ${label}-----\n${body.trim().replaceAll(/\s+/g, "\n")}\n-----END ${label}-----\n`;
    try {
      if (label === "CERTIFICATE") certificates.push(parseCertificate(pem));
      else if (label.endsWith("PRIVATE KEY")) keys.push(createPrivateKey(pem));
    } catch {
      throw damaged;
    }
  }
  const other = OTHER_LABELS.get(blocks[0]?.split("-", 1)[0] ?? "");
  if (other !== undefined && keys.length + certificates.length === 0) throw new TextError(other);
  return { keys, certificates };
}

function parseCertificate(pem: string): X509Certificate {
  const certificate = new X509Certificate(pem);
  // The runtime decodes the public key on first use, and throws if it is damaged.
  void certificate.publicKey;
  return certificate;
}

export function keyPem(key: KeyObject): string {
  return key.export({ type: "pkcs8", format: "pem" }).toString();
}

export function certificatesPem(certificates: readonly X509Certificate[]): string {
  return certificates.map((certificate) => `${certificate.toString().trim()}\n`).join("");
}

/**
 * Refuses a key file that every user can read or write. Group bits are allowed: Kubernetes sets them for `fsGroup`,
 * and the ACL of a systemd credential appears in them.
 *
 * @throws {StartError}
 */
export function checkKeyFileMode(path: string, secret: "key" | "token" = "key"): void {
  const mode = permissionsOf(path);
  if ((mode & 0o006) === 0) return;
  throw new StartError(
    `The ${secret} in ${path} is open to all users of this machine (mode ${mode.toString(8)}): run chmod 600 on the file. For a Kubernetes secret, set defaultMode: 0400 and fsGroup.`,
  );
}
