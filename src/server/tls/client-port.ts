import { memberUrl } from "../../client/member-url.ts";
import { errorCode } from "../../io/disk/durable-file.ts";
import { assert } from "../../kernel/assert.ts";
import { NO_SECURITY, type NodeConfiguration, type SecurityConfiguration } from "../configuration.ts";
import { trustedByNode } from "../outgoing/credentials.ts";
import type { DialMember } from "../outgoing/http-request.ts";
import type { ClientTls } from "../http-server.ts";
import { certificateObjections, chainObjection } from "./client-objections.ts";
import { type Expiry, expiryOf, expiryWarning } from "./expiry.ts";
import { FollowedFiles, type RefreshOptions } from "./followed-files.ts";
import { type NodeTls, RESTART_WARNING } from "./node-tls.ts";
import { OUTSIDE_RENEWAL, type OutsideCertificate, readOutsideCertificate } from "./outside-certificate.ts";
import { parsePem } from "./pem-file.ts";

export interface ClientPortStatus {
  /** The distance from the client port to `--tls-port`. All nodes must have the same. */
  readonly tlsPortOffset: number | undefined;
  readonly outside: OutsideStatus | undefined;
}

/** The certificate of `--client-cert` that the port presents. */
export interface OutsideStatus extends Expiry {
  /** The file has another certificate by now. */
  readonly needsRestart: boolean;
  /** Why the node could not start with the present content of the files. */
  readonly problem: string | undefined;
}

/** TLS on the client port: which certificate this node presents, and how it reaches the client ports of the others. */
export class ClientPort {
  /** Undefined while the client port has no TLS. */
  readonly tls: ClientTls | undefined;
  /** The names in the certificate, which the node accepts as `Host`. */
  readonly hosts: readonly string[] = [];
  private readonly security: SecurityConfiguration;
  private readonly advertisedHost: string;
  private readonly outside: FollowedFiles<OutsideCertificate> | undefined;
  /** The content of `outside` that the port presents until the node stops. */
  private readonly served: OutsideCertificate | undefined;
  private readonly offset: number | undefined;
  private readonly trusted: FollowedFiles<string | undefined> | undefined;

  /** @throws {StartError} */
  constructor(
    { security = NO_SECURITY, listen, advertise }: NodeConfiguration,
    private readonly own: NodeTls | undefined,
  ) {
    this.security = security;
    this.advertisedHost = advertise.host;
    const { clientTls, outsideFiles: files, tlsPort, tlsFile, caFile } = security;
    if (clientTls === "off") return;
    this.outside =
      files && new FollowedFiles("--client-cert", [files.cert, files.key], () => readOutsideCertificate(files));
    this.served = this.outside?.latest;
    const presented = this.served ?? own?.forClientPort();
    assert(presented !== undefined, "the settings name a certificate for the client port");
    const { key, cert } = presented.pem;
    this.tls = { pem: { key, cert }, isRequired: clientTls === "require", secondPort: tlsPort };
    this.hosts = presented.hosts;
    this.offset = tlsPort === undefined ? undefined : tlsPort - listen.port;
    const caFiles = [tlsFile, caFile ?? files?.cert].filter((path) => path !== undefined);
    this.trusted = new FollowedFiles("CA", caFiles, () => trustedByNode(security));
  }

  /** Why the present files of the trusted CAs were not loaded. */
  get caProblem(): string | undefined {
    return this.trusted?.problem;
  }

  private get ca(): string | undefined {
    return this.trusted?.latest;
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
    const { outside, served } = this;
    return {
      tlsPortOffset: this.offset,
      outside: served && {
        ...expiryOf(served.certificate),
        needsRestart: outside?.latest.pem.cert !== served.pem.cert,
        problem: outside?.problem,
      },
    };
  }

  warnings(nowMs: number): string[] {
    const { outside } = this.status();
    if (outside === undefined) return [];
    if (outside.needsRestart) return [RESTART_WARNING];
    const warning = expiryWarning(this.subject, false, outside, nowMs, OUTSIDE_RENEWAL);
    return warning === undefined ? [] : [warning];
  }

  /** Says why clients will reject the newest certificate, which the port presents now or after a restart. */
  objections(): string[] {
    const outside = this.outside?.latest;
    const newest = outside ?? this.own?.credentials;
    if (this.tls === undefined || newest === undefined) return [];
    const chain = outside && chainObjection(outside.chain, parsePem(this.ca ?? "").certificates);
    return [...certificateObjections(newest.certificate, this.advertisedHost), chain]
      .filter((objection) => objection !== undefined)
      .map((objection) => `${this.subject} ${objection}.`);
  }

  /** @returns whether it loaded `--client-cert`, and the CAs that it trusts on other nodes */
  refresh(options: RefreshOptions): { readonly outside: boolean; readonly trusted: boolean } {
    // The node's own file holds the cluster's CA, which must stay trusted while that file is missing.
    const isOwnUsable = this.own?.status().problem === undefined;
    return {
      outside: this.outside?.refresh(options) === true,
      trusted: isOwnUsable && this.trusted?.refresh(options) === true,
    };
  }

  private get subject(): string {
    return `The certificate in ${this.security.outsideFiles?.cert ?? this.security.tlsFile}`;
  }
}
