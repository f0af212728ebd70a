import type { PeerTls } from "../../../io/peer/options.ts";
import { PEER_SERVER_NAME } from "../../../io/peer/tls.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { BaseConfiguration, SecurityConfiguration } from "../base/configuration.ts";
import { type Expiry, expiryOf, expiryWarning } from "./expiry.ts";
import { FollowedFiles, type RefreshOptions } from "./followed-files.ts";
import { type NodeCertificate, readNodeCertificate, renewalAdvice } from "./node-certificate.ts";
import { tlsPaths } from "./tls-paths.ts";

export interface TlsStatus {
  readonly peerTls: SecurityConfiguration["peerTls"];
  /** The earliest expiry among the certificates that the ports present. */
  readonly own: Expiry;
  readonly ca: Expiry;
  /** The client port could not change to the certificate that the file has now. */
  readonly needsRestart: boolean;
  /** Why the file's present content was not loaded. */
  readonly problem: string | undefined;
}

/**
 * The certificate of a running node. It is reloaded when the file changes, and keeps the last good content if the file
 * becomes unusable. New peer connections use the newest content.
 */
export class NodeTls {
  /** Set by the client port, if it presents this certificate. */
  onClientPort: { readonly served: Pick<NodeCertificate, "certificate">; readonly needsRestart: boolean } | undefined;
  private readonly file: FollowedFiles<NodeCertificate>;

  private constructor(
    private readonly step: SecurityConfiguration["peerTls"],
    private readonly path: string,
    private readonly nodeId: string,
  ) {
    this.file = new FollowedFiles("certificate", tlsPaths(path).files, () => this.read());
  }

  /** The last good content of the file. */
  get credentials(): NodeCertificate {
    return this.file.latest;
  }

  /** @returns undefined if no port uses the node's certificate @throws {StartError} */
  static open({ nodeId, security }: Pick<BaseConfiguration, "nodeId" | "security">): NodeTls | undefined {
    if (security?.tlsFile === undefined) return undefined;
    const servesClients = security.clientTls !== "off" && security.outsideFiles === undefined;
    if (security.peerTls === "off" && !servesClients) return undefined;
    return new NodeTls(security.peerTls, security.tlsFile, nodeId);
  }

  /** Undefined while TLS between nodes is off. */
  forPeers(): PeerTls | undefined {
    return this.step === "off" ? undefined : { step: this.step, credentials: () => this.credentials };
  }

  status(): TlsStatus {
    const { credentials, onClientPort } = this;
    const [newest, served] = [
      expiryOf(credentials.certificate),
      expiryOf((onClientPort?.served ?? credentials).certificate),
    ];
    return {
      peerTls: this.step,
      own: served.expiresAtMs < newest.expiresAtMs ? served : newest,
      ca: expiryOf(credentials.issuer),
      needsRestart: onClientPort?.needsRestart === true,
      problem: this.file.problem,
    };
  }

  warnings(nowMs: number): string[] {
    const { certificate, issuer } = this.credentials;
    const renewal = renewalAdvice(this.path);
    return [
      expiryWarning(`The certificate in ${this.path}`, false, expiryOf(certificate), nowMs, renewal),
      expiryWarning(`The CA certificate in ${this.path}`, true, expiryOf(issuer), nowMs, renewal),
    ].filter((warning) => warning !== undefined);
  }

  /** @returns whether it loaded the file */
  refresh(options: RefreshOptions): boolean {
    return this.file.refresh(options);
  }

  private read(): NodeCertificate {
    const read = readNodeCertificate(this.path, this.nodeId);
    if (this.step === "off" || read.hosts.includes(PEER_SERVER_NAME)) return read;
    throw new StartError(
      `The certificate in ${this.path} lacks the name ${PEER_SERVER_NAME}, which peers ask for: add it, or use "mufakat certs issue".`,
    );
  }
}
