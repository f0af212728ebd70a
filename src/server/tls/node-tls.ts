import { statSync } from "node:fs";
import { expiryMs } from "../../io/certificates.ts";
import type { PeerTls } from "../../io/peer-options.ts";
import { PEER_SERVER_NAME } from "../../io/peer-tls.ts";
import { StartError } from "../../kernel/start-error.ts";
import type { NodeConfiguration, SecurityConfiguration } from "../configuration.ts";
import type { Logger } from "../running-node.ts";
import { DAY_MS, expiryWarning } from "./expiry.ts";
import { type NodeCertificate, readNodeCertificate } from "./node-certificate.ts";

export interface TlsStatus {
  readonly peerTls: SecurityConfiguration["peerTls"];
  /** The earliest expiry among the certificates that the ports present. */
  readonly expiresAtMs: number;
  readonly caExpiresAtMs: number;
  /** The client port still presents a certificate that the file no longer has. */
  readonly needsRestart: boolean;
  /** Why the file's present content was not loaded. */
  readonly problem: string | undefined;
}

const REFRESH_MS = 1_000;

/**
 * The certificate of a running node. It follows the file, and keeps the last good content if the file becomes unusable.
 * New peer connections use the newest content. The client port cannot, because `Bun.serve` ignores TLS options on reload.
 */
export class NodeTls {
  private credentials: NodeCertificate;
  private onClientPort: NodeCertificate | undefined;
  private stamp: string | undefined;
  private problem: string | undefined;
  private warnedAtMs = -Infinity;

  private constructor(
    private readonly step: SecurityConfiguration["peerTls"],
    private readonly path: string,
    private readonly nodeId: string,
  ) {
    this.stamp = stampOf(path);
    this.credentials = this.read();
  }

  /** @returns undefined if no port uses the node's certificate @throws {StartError} */
  static open({ nodeId, security }: Pick<NodeConfiguration, "nodeId" | "security">): NodeTls | undefined {
    if (security?.tlsFile === undefined) return undefined;
    const servesClients = security.clientTls !== "off" && security.outsideFiles === undefined;
    if (security.peerTls === "off" && !servesClients) return undefined;
    return new NodeTls(security.peerTls, security.tlsFile, nodeId);
  }

  /** Undefined while TLS between nodes is off. */
  forPeers(): PeerTls | undefined {
    return this.step === "off" ? undefined : { step: this.step, credentials: () => this.credentials };
  }

  /** Returns the certificate that the client port presents until the node stops. */
  forClientPort(): NodeCertificate {
    return (this.onClientPort ??= this.credentials);
  }

  status(): TlsStatus {
    const { credentials, onClientPort = credentials } = this;
    return {
      peerTls: this.step,
      expiresAtMs: Math.min(expiryMs(credentials.certificate), expiryMs(onClientPort.certificate)),
      caExpiresAtMs: expiryMs(credentials.issuer),
      needsRestart: onClientPort.pem.cert !== credentials.pem.cert,
      problem: this.problem,
    };
  }

  warnings(nowMs: number = Date.now()): string[] {
    const { certificate, issuer } = this.credentials;
    return [
      expiryWarning(`The certificate in ${this.path}`, false, expiryMs(certificate), nowMs),
      expiryWarning(`The CA certificate in ${this.path}`, true, expiryMs(issuer), nowMs),
      this.status().needsRestart ? "The client port still has the former certificate: restart this node." : undefined,
    ].filter((warning) => warning !== undefined);
  }

  /** Polls, because a file watcher misses the symbolic link that Kubernetes swaps. @returns a function that stops it */
  follow(log: Pick<Logger, "info" | "warn">): () => void {
    this.refresh(log);
    const timer = setInterval(() => this.refresh(log), REFRESH_MS);
    return () => clearInterval(timer);
  }

  /** Loads a changed file, and repeats the warnings once a day. */
  refresh(log: Pick<Logger, "info" | "warn">, nowMs: number = Date.now()): void {
    const stamp = stampOf(this.path);
    // A file that is not valid yet becomes usable without changing.
    if (stamp !== undefined && (stamp !== this.stamp || this.problem !== undefined)) this.reload(log, stamp);
    if (Math.abs(nowMs - this.warnedAtMs) < DAY_MS) return;
    this.warnedAtMs = nowMs;
    for (const warning of this.warnings(nowMs)) log.warn({}, warning);
  }

  private reload(log: Pick<Logger, "info" | "warn">, stamp: string): void {
    try {
      this.credentials = this.read();
      this.problem = undefined;
      this.warnedAtMs = -Infinity;
      log.info(
        { expires: this.credentials.certificate.validToDate.toISOString() },
        "loaded the changed certificate file",
      );
    } catch (error) {
      this.problem = error instanceof Error ? error.message : String(error);
      if (stamp !== this.stamp) log.warn({}, `keeping the former certificate: ${this.problem}`);
    }
    this.stamp = stamp;
  }

  private read(): NodeCertificate {
    const read = readNodeCertificate(this.path, this.nodeId);
    if (this.step === "off" || read.hosts.includes(PEER_SERVER_NAME)) return read;
    throw new StartError(
      `The certificate in ${this.path} lacks the name ${PEER_SERVER_NAME}, which peers ask for: add it, or use "mufakat certs issue".`,
    );
  }
}

/** Changes with the file's content or mode. Undefined for a pipe, which cannot be read again. */
export function stampOf(path: string): string | undefined {
  try {
    const file = statSync(path);
    return file.isFile() ? [file.ino, file.size, file.mode, file.ctimeMs].join() : undefined;
  } catch {
    return "missing";
  }
}
