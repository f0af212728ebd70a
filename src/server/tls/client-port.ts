import { memberUrl } from "../../client/member-url.ts";
import { expiryMs } from "../../io/certificates.ts";
import { errorCode } from "../../io/durable-file.ts";
import { assert } from "../../kernel/assert.ts";
import { NO_SECURITY, type NodeConfiguration, type SecurityConfiguration } from "../configuration.ts";
import { trustedByNode } from "../credentials.ts";
import type { DialMember } from "../http-request.ts";
import type { ClientTls } from "../http-server.ts";
import type { Logger } from "../running-node.ts";
import { DAY_MS, expiryWarning } from "./expiry.ts";
import { type NodeTls, stampOf } from "./node-tls.ts";
import { OUTSIDE_RENEWAL, type OutsideCertificate, readOutsideCertificate } from "./outside-certificate.ts";

export interface ClientPortStatus {
  /** The distance from the client port to `--tls-port`. All nodes must have the same. */
  readonly tlsPortOffset: number | undefined;
  /** The certificate of `--client-cert`. */
  readonly outside: { readonly expiresAtMs: number; readonly needsRestart: boolean } | undefined;
}

const REFRESH_MS = 1_000;

/** TLS on the client port: which certificate this node presents, and how it reaches the client ports of the others. */
export class ClientPort {
  /** Undefined while the client port has no TLS. */
  readonly tls: ClientTls | undefined;
  /** The names in the certificate, which the node accepts as `Host`. */
  readonly hosts: readonly string[] = [];
  private readonly security: SecurityConfiguration;
  private readonly outside: OutsideCertificate | undefined;
  private readonly offset: number | undefined;
  private readonly ca: string | undefined;
  private readonly stamp: string | undefined;
  private needsRestart = false;

  /** @throws {StartError} */
  constructor({ security = NO_SECURITY, listen }: NodeConfiguration, own: NodeTls | undefined) {
    this.security = security;
    const { clientTls, outsideFiles, tlsPort } = security;
    if (clientTls === "off") return;
    this.stamp = outsideFiles && stampOf(outsideFiles.cert);
    this.outside = outsideFiles && readOutsideCertificate(outsideFiles);
    const presented = this.outside ?? own?.forClientPort();
    assert(presented !== undefined, "the settings name a certificate for the client port");
    const { key, cert } = presented.pem;
    this.tls = { pem: { key, cert }, isRequired: clientTls === "require", secondPort: tlsPort };
    this.hosts = presented.hosts;
    this.offset = tlsPort === undefined ? undefined : tlsPort - listen.port;
    this.ca = trustedByNode(security);
  }

  /** A member that is one step ahead or behind may lack the second port. A failed handshake never falls back. */
  readonly dial: DialMember = async (plainUrl, attempt) => {
    const address = plainUrl.slice("http://".length);
    const main = memberUrl(address, this.tls?.isRequired === true, {});
    if (this.offset === undefined) return attempt(main, this.ca);
    return attempt(memberUrl(address, true, { tls_port_offset: this.offset }), this.ca).catch((error: unknown) => {
      if (errorCode(error) !== "ECONNREFUSED") throw error;
      return attempt(main, this.ca);
    });
  };

  status(): ClientPortStatus {
    const { outside, needsRestart } = this;
    return {
      tlsPortOffset: this.offset,
      outside: outside && { expiresAtMs: expiryMs(outside.certificate), needsRestart },
    };
  }

  warnings(): string[] {
    if (this.outside === undefined) return [];
    const subject = `The certificate in ${this.security.outsideFiles?.cert}`;
    const warning = expiryWarning(subject, false, expiryMs(this.outside.certificate), Date.now(), OUTSIDE_RENEWAL);
    return warning === undefined ? [] : [warning];
  }

  /** Notices a replaced `--client-cert`, and warns of its expiry once a day. @returns a function that stops it */
  follow(log: Pick<Logger, "warn">): () => void {
    const path = this.outside && this.security.outsideFiles?.cert;
    if (path === undefined) return () => {};
    const warn = (): void => this.warnings().forEach((warning) => log.warn({}, warning));
    warn();
    const timers = [
      setInterval(warn, DAY_MS),
      setInterval(() => (this.needsRestart = stampOf(path) !== this.stamp), REFRESH_MS),
    ];
    return () => timers.forEach((timer) => clearInterval(timer));
  }
}
