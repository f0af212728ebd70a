import type { X509Certificate } from "node:crypto";
import type { Socket, SocketHandler, TLSOptions } from "bun";
import { certifiedNode, issuerAmong, remoteRenewal, validityFault } from "../crypto/certificates.ts";
import type { PeerCredentials } from "./options.ts";
import type { PeerFault } from "./refusals.ts";

/**
 * Bun checks a host name whenever it dials. Peers are identified by node id instead, so that their addresses can
 * change, and a dial asks for the one name that every node certificate has.
 */
export const PEER_SERVER_NAME = "localhost";

/**
 * `ca` replaces the system's trust store. `rejectUnauthorized` is off because {@link verifyPeer} rejects bad
 * certificates itself, so that it can name the cause.
 */
function tlsOptions({ pem }: PeerCredentials): TLSOptions {
  return { ...pem, minVersion: "TLSv1.3", requestCert: true, rejectUnauthorized: false };
}

export function dialOptions(credentials: PeerCredentials): TLSOptions {
  return { ...tlsOptions(credentials), serverName: PEER_SERVER_NAME };
}

/**
 * Starts TLS on an accepted socket that has received `initialData`. The handlers may run before this returns, and the
 * socket's former `data` handler keeps receiving the ciphertext.
 *
 * Bun's types omit `isServer` and `initialData`, on which its `node:tls` relies. Tests cover both.
 */
export function acceptTls(
  socket: Socket<unknown>,
  credentials: PeerCredentials,
  initialData: Uint8Array,
  handlers: SocketHandler<undefined>,
): Socket<undefined> {
  const options = { tls: tlsOptions(credentials), isServer: true, initialData, socket: handlers };
  return socket.upgradeTLS<undefined>(options)[1];
}

/**
 * Whether a connection's first bytes open a TLS handshake; undefined if there are too few. A plain hello starts with
 * its length, whose first two bytes can look like TLS but whose third byte is zero.
 */
export function startsTls([type, major = 3, minor]: Uint8Array): boolean | undefined {
  if (type !== 22 || major !== 3) return false;
  return minor === undefined ? undefined : minor > 0;
}

/** A peer that has proved its node id. */
export class CertifiedPeer {
  constructor(
    readonly nodeId: string,
    private readonly certificate: X509Certificate,
    private checkedWith: PeerCredentials,
  ) {}

  /** False once this node has loaded credentials without the peer's CA. */
  isTrustedBy(credentials: PeerCredentials | undefined): boolean {
    if (credentials === this.checkedWith) return true;
    if (credentials === undefined || issuerAmong(credentials.authorities, this.certificate) === undefined) return false;
    this.checkedWith = credentials;
    return true;
  }

  /** Returns a fault if the certificate is not for `nodeId`, the id that was dialed or that the peer's hello claims. */
  faultAs(nodeId: string): PeerFault | undefined {
    if (nodeId === this.nodeId) return undefined;
    const text = `its certificate belongs to another node, ${this.nodeId}: check --peers here, and --id and --tls there`;
    return { reason: "wrong_certificate", text };
  }
}

/** Judges a TLS handshake that has ended. Bun reports success even for a foreign or missing certificate. */
export function verifyPeer(
  socket: Socket<undefined>,
  error: Error | null,
  credentials: PeerCredentials,
): CertifiedPeer | PeerFault {
  const remedy =
    'give it a file from "mufakat certs issue" with --tls, or a directory from the issuer of the other nodes';
  const cause = error?.message.split(":").at(-1)?.slice(0, 80) ?? "no reason given";
  const isBroken = error !== null && "code" in error && /^E[A-Z]+$/.test(String(error.code));
  if (isBroken || socket.getTLSVersion() !== "TLSv1.3") {
    return { reason: "tls_failed", text: `the TLS 1.3 handshake failed (${cause}): check its log and its --peer-tls` };
  }
  try {
    const certificate: X509Certificate | undefined = socket.getPeerX509Certificate();
    if (certificate === undefined) return { reason: "no_certificate", text: `it has no certificate: ${remedy}` };
    const fault = trustFault(certificate, credentials, remedy);
    if (fault !== undefined) return fault;
    if (!socket.authorized)
      return { reason: "bad_certificate", text: `its certificate is invalid (${cause}): ${remedy}` };
    const nodeId = certifiedNode(certificate);
    if (nodeId === undefined) return { reason: "bad_certificate", text: `its certificate names no node: ${remedy}` };
    return new CertifiedPeer(nodeId, certificate, credentials);
  } catch {
    // The fields of a certificate are parsed on access. A stranger's malformed field must not stop this node.
    return { reason: "bad_certificate", text: `its certificate is malformed: ${remedy}` };
  }
}

function trustFault(
  certificate: X509Certificate,
  { authorities }: PeerCredentials,
  remedy: string,
): PeerFault | undefined {
  if (certificate.subject === certificate.issuer)
    return { reason: "self_signed", text: `its certificate is self-signed: ${remedy}` };
  const issuer = issuerAmong(authorities, certificate);
  if (issuer === undefined)
    return { reason: "foreign_ca", text: `this cluster's CA did not sign its certificate: ${remedy}` };
  for (const each of [issuer, certificate]) {
    const fault = validityFault(each, Date.now(), remoteRenewal(each.ca));
    if (fault !== undefined)
      return { ...fault, text: `${each.ca ? "this node's CA" : "its"} certificate ${fault.text}` };
  }
  return undefined;
}
