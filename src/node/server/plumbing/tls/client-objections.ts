/**
 * Predicts why clients will reject the certificate of a client port. These *objections* are only warnings, because some
 * clients may accept the certificate anyway.
 */
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { canonicalHost, certifiedHosts, issuerAmong, validityFault } from "../../../io/crypto/certificates.ts";
import { DAY_MS } from "./expiry.ts";

/** The longest validity period that iOS and macOS accept from any CA: https://support.apple.com/103769 */
export const APPLE_MAX_DAYS = 825;
const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
const MIN_RSA_BITS = 2048;

function covers(certificate: X509Certificate, given: string): boolean {
  const host = canonicalHost(given);
  if (certifiedHosts(certificate).includes(host)) return true;
  return isIP(host) === 0 && certificate.checkHost(host, { subject: "never" }) !== undefined;
}

/**
 * The host to advertise. An existing certificate may cover only a Kubernetes pod's short name, which lacks the
 * namespace.
 */
export function coveredHost(certificate: X509Certificate, host: string): string {
  const short = host.replace(/(?<=-nodes)\.[^.]+\.svc$/, "");
  return !covers(certificate, host) && covers(certificate, short) ? short : host;
}

/** @returns why clients will reject the certificate, with remedies. Each text continues "The certificate in FILE" */
export function certificateObjections(certificate: X509Certificate, advertisedHost: string): string[] {
  const { publicKey, validFromDate, validToDate } = certificate;
  // The runtime puts the extended key usage here, and omits it if the extension is absent.
  const usages = certificate.keyUsage as string[] | undefined;
  const host = canonicalHost(advertisedHost);
  const told = coveredHost(certificate, host);
  const bits = publicKey.asymmetricKeyDetails?.modulusLength ?? MIN_RSA_BITS;
  return [
    told !== host &&
      `lacks ${host}, so this node advertises ${told}, which works only within its namespace: add the name`,
    !covers(certificate, told) &&
      `lacks the advertised host ${host} among its alternative names, so clients that discover this node reject it: add the name, or change --advertise`,
    usages === undefined && "has no extended key usage, so Apple's systems reject it: get one with serverAuth",
    usages?.includes(SERVER_AUTH) === false &&
      "is not for servers, so clients reject it: get one with the extended key usage serverAuth",
    validToDate.getTime() - validFromDate.getTime() > APPLE_MAX_DAYS * DAY_MS &&
      `is valid for more than ${APPLE_MAX_DAYS} days, so Apple's systems reject it: get one with a shorter life`,
    bits < MIN_RSA_BITS && `has a key of ${bits} bits, so most clients reject it: use ${MIN_RSA_BITS} bits or more`,
    /sha1/i.test(certificate.signatureAlgorithm ?? "") &&
      "is signed with SHA-1, so most clients reject it: get one that is signed with SHA-256",
  ].filter((objection) => objection !== false);
}

/**
 * Follows the chain from a certificate to a trusted root or intermediate.
 *
 * @param presented the certificate, followed by the intermediates that the port sends with it
 * @param trusted the CAs that this node accepts from other nodes, and that they presumably accept from this node
 * @returns a cause with its remedy, to follow "The certificate in FILE"
 */
export function chainObjection(
  [certificate, ...others]: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): string | undefined {
  if (certificate === undefined) return undefined;
  const roots = trusted.filter(({ subject, issuer }) => subject === issuer);
  if (issuerAmong(roots, certificate) ?? roots.some(({ raw }) => raw.equals(certificate.raw))) return undefined;
  const name = (certificate.issuer as string | undefined)?.replaceAll("\n", ", ");
  if (certificate.subject === certificate.issuer) {
    return `depends on the root ${name}, which this node does not trust, so other nodes will reject it too: give every node that root with --ca`;
  }
  const issuer = issuerAmong(others, certificate);
  if (issuer === undefined) {
    return `lacks its issuer ${name}, so clients and other nodes may reject it: append the intermediates to the file, and give every node the root with --ca`;
  }
  const fault = validityFault(issuer, Date.now(), "append a current one");
  if (fault !== undefined) return `has an intermediate ${name} that ${fault.text}`;
  if (trusted.some(({ raw }) => raw.equals(issuer.raw))) return undefined;
  return chainObjection([issuer, ...others.filter((other) => other !== issuer)], trusted);
}
