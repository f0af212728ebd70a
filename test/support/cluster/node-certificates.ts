import type { PeerCredentials } from "../../../src/node/io/peer/options.ts";
import { DAY_MS } from "../../../src/node/server/plumbing/tls/expiry.ts";
import { certificatesPem, keyPem } from "../../../src/node/server/plumbing/tls/pem-file.ts";
import { type CertifiedKey, certifyNode, type Validity } from "../../../src/node/server/plumbing/tls/signing.ts";

/** A validity period in days from now. */
export function days(from: number, to: number): Validity {
  return { notBefore: new Date(Date.now() + from * DAY_MS), notAfter: new Date(Date.now() + to * DAY_MS) };
}

export function certify(ca: CertifiedKey, node: string, validity = days(-1, 100)): Promise<CertifiedKey> {
  return certifyNode(ca, node, ["localhost"], validity);
}

/** Builds credentials without the checks of a starting node. */
export function credentialsOf({ key, certificate }: CertifiedKey, ...trusted: CertifiedKey[]): PeerCredentials {
  const authorities = trusted.map((ca) => ca.certificate);
  return {
    authorities,
    pem: { key: keyPem(key), cert: certificatesPem([certificate]), ca: certificatesPem(authorities) },
  };
}

/** The content of a `NODE.tls.pem`. */
export function fileOf(own: CertifiedKey, ...trusted: CertifiedKey[]): string {
  return Object.values(credentialsOf(own, ...trusted).pem).join("");
}
