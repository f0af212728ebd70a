/**
 * Creates certificates. Keys are ECDSA P-256, because browsers do not accept Ed25519. The extensions are those that
 * strict verifiers demand (RFC 5280, §4.2).
 */
import { createPublicKey, generateKeyPairSync, type KeyObject, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type * as X509 from "@peculiar/x509";
import { NODE_UNIT } from "../../../io/crypto/certificates.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

export interface CertifiedKey {
  readonly key: KeyObject;
  readonly certificate: X509Certificate;
}

export interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

/** Loads the library on first use, so that a node pays for neither its code nor its global `Reflect` polyfill. */
async function library(): Promise<typeof X509> {
  await import("reflect-metadata");
  return import("@peculiar/x509");
}

/** Creates a CA. The random part of its name tells apart the CAs of clusters with the same name. */
export function createAuthority(cluster: string, validity: Validity): Promise<CertifiedKey> {
  const name = `mufakat CA ${crypto.getRandomValues(new Uint8Array(6)).toHex()}`;
  return signAuthority(newKey(), [{ O: [cluster] }, { CN: [name] }], validity);
}

/** Keeps the key and the name, so that the old and the new CA certificate verify the same node certificates. */
export async function extendAuthority({ key, certificate }: CertifiedKey, validity: Validity): Promise<CertifiedKey> {
  const x509 = await library();
  return signAuthority(key, new x509.X509Certificate(certificate.toString()).subjectName, validity);
}

async function signAuthority(
  key: KeyObject,
  subject: X509.X509CertificateCreateParamsName,
  validity: Validity,
): Promise<CertifiedKey> {
  const x509 = await library();
  const extensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
  ];
  return sign(key, key, { subject, issuer: subject, extensions, ...validity });
}

/** Creates a key and a certificate that serve both ends of a peer connection, and the client port under `hosts`. */
export async function certifyNode(
  authority: CertifiedKey,
  nodeId: string,
  hosts: readonly string[],
  validity: Validity,
): Promise<CertifiedKey> {
  const x509 = await library();
  const extensions = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
    new x509.SubjectAlternativeNameExtension(
      hosts.map((value): X509.JsonGeneralName => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
    ),
  ];
  const subject = [{ OU: [NODE_UNIT] }, { CN: [nodeId] }];
  const issuer = new x509.X509Certificate(authority.certificate.toString()).subjectName;
  return sign(newKey(), authority.key, { subject, issuer, extensions, ...validity });
}

async function sign(
  key: KeyObject,
  signer: KeyObject,
  fields: X509.X509CertificateCreateCommonParams,
): Promise<CertifiedKey> {
  const x509 = await library();
  const secret = new Uint8Array(signer.export({ type: "pkcs8", format: "der" }));
  const signed = await x509.X509CertificateGenerator.create({
    ...fields,
    publicKey: publicBytes(key),
    signingKey: await crypto.subtle.importKey("pkcs8", secret, ALGORITHM, false, ["sign"]),
    signingAlgorithm: ALGORITHM,
    extensions: [
      ...(fields.extensions ?? []),
      await x509.SubjectKeyIdentifierExtension.create(publicBytes(key)),
      await x509.AuthorityKeyIdentifierExtension.create(publicBytes(signer)),
    ],
  });
  return { key, certificate: new X509Certificate(signed.toString("pem")) };
}

function newKey(): KeyObject {
  return generateKeyPairSync("ec", { namedCurve: ALGORITHM.namedCurve }).privateKey;
}

function publicBytes(key: KeyObject): Uint8Array<ArrayBuffer> {
  return new Uint8Array(createPublicKey(key).export({ type: "spki", format: "der" }));
}
