/** Helpers that read X.509 certificates, for both the peer transport and the CLI. */
import type { X509Certificate } from "node:crypto";

/** The organizational unit that marks a node's certificate. Its common name is then the node id. */
export const NODE_UNIT = "mufakat node";

/** Returns the node id in the subject. Alternative names never count, so `--names` cannot forge an id. */
export function certifiedNode(certificate: X509Certificate): string | undefined {
  // The runtime omits an empty subject, and escapes line breaks inside a value.
  const fields = (certificate.subject as string | undefined)?.split("\n") ?? [];
  const [name, ...others] = fields.filter((field) => field.startsWith("CN="));
  if (others.length > 0 || !fields.includes(`OU=${NODE_UNIT}`)) return undefined;
  return /^CN=([\w.-]{1,64})$/.exec(name ?? "")?.[1];
}

/** The host names and IP addresses for which clients accept the certificate. */
export function certifiedHosts({ subjectAltName }: X509Certificate): string[] {
  return (subjectAltName ?? "").split(", ").flatMap((entry) => {
    const host = /^(?:DNS|IP Address):(\S+)$/.exec(entry.trim())?.[1];
    return host === undefined ? [] : [canonicalHost(host)];
  });
}

/** Lowercases a name and removes its final dot, or shortens an IPv6 address. */
export function canonicalHost(host: string): string {
  return URL.parse(`http://[${host}]`)?.hostname.slice(1, -1) ?? host.toLowerCase().replace(/\.$/, "");
}

/** Returns the authority that signed the certificate. If it was renewed, this is the version that expires last. */
export function issuerAmong(
  authorities: readonly X509Certificate[],
  certificate: X509Certificate,
): X509Certificate | undefined {
  return authorities
    .toSorted((one, other) => expiryMs(other) - expiryMs(one))
    .find(({ ca, subject, publicKey }) => ca && subject === certificate.issuer && certificate.verify(publicKey));
}

export function expiryMs(certificate: X509Certificate): number {
  return certificate.validToDate.getTime();
}

export interface ValidityFault {
  readonly reason: "expired" | "not_yet_valid";
  /** The cause and the remedy, worded to follow the words "the certificate" in a message. */
  readonly text: string;
}

/** The remedy for another node's certificate, which may come from an outside issuer such as cert-manager. */
export function remoteRenewal(isCa: boolean): string {
  return `run "mufakat certs renew${isCa ? " --ca" : ""}" and install the new files, or ask its issuer if --tls is a directory`;
}

/** Checks the validity period. The text quotes the clock, because a wrong clock looks like a bad certificate. */
export function validityFault(
  certificate: X509Certificate,
  nowMs: number,
  renewal?: string,
): ValidityFault | undefined {
  const { validFromDate: from, validToDate: to, ca } = certificate;
  const clock = `this machine's clock reads ${new Date(nowMs).toISOString()}`;
  const own = `run "mufakat certs renew${ca ? " --ca" : ""}" and install the new file`;
  const remedy = `correct the clock, or ${renewal ?? own}`;
  if (nowMs < from.getTime()) {
    return { reason: "not_yet_valid", text: `is not valid before ${from.toISOString()}, and ${clock}: ${remedy}` };
  }
  if (nowMs <= to.getTime()) return undefined;
  return { reason: "expired", text: `expired at ${to.toISOString()}, and ${clock}: ${remedy}` };
}
