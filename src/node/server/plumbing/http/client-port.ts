import { errorCode, messageOf } from "../../../../core/kernel/thrown.ts";
import { memberUrl } from "../../../../library/client/member-url.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import { NO_SECURITY, type BaseConfiguration, type SecurityConfiguration } from "../base/configuration.ts";
import { trustedByNode } from "../outgoing/credentials.ts";
import type { DialMember } from "../outgoing/http-request.ts";
import type { ClientTls, HttpServer } from "./http-server.ts";
import { certificateObjections, chainObjection, coveredHost } from "../tls/client-objections.ts";
import { type Expiry, expiryOf, expiryWarning } from "../tls/expiry.ts";
import { FollowedFiles, type RefreshOptions } from "../tls/followed-files.ts";
import type { NodeTls } from "../tls/node-tls.ts";
import { OUTSIDE_RENEWAL, type OutsideCertificate, readOutsideCertificate } from "../tls/outside-certificate.ts";
import { parsePem } from "../tls/pem-file.ts";
import { tlsPaths } from "../tls/tls-paths.ts";

export interface ClientPortStatus {
  /** `--tls-port` minus the client port. It must be the same on all nodes. */
  readonly tlsPortOffset: number | undefined;
  readonly outside: OutsideStatus | undefined;
}

/** The certificate of `--client-cert` that the port presents. */
export interface OutsideStatus extends Expiry {
  /** The port could not change to the certificate that the file has now. */
  readonly needsRestart: boolean;
  /** Set if the certificate files are unusable at present, so that a restart would fail: the reason. */
  readonly problem: string | undefined;
}

type Presented = Pick<OutsideCertificate, "pem" | "certificate" | "hosts">;

/** TLS on the client port: which certificate this node presents, and how it reaches the client ports of the others. */
export class ClientPort {
  /** The names in the certificate, which the node accepts as `Host`. */
  hosts: readonly string[] = [];
  /** The host that the node advertises. It may be shortened to a name that the certificate at startup covers. */
  readonly host: string;
  private readonly security: SecurityConfiguration;
  private readonly advertisedHost: string;
  private readonly outside: FollowedFiles<OutsideCertificate> | undefined;
  /** What the port presents to new connections. Undefined while it has no TLS. */
  private served: Presented | undefined;
  /** The certificate that the port could not change to, and why. */
  private refused: { readonly cert: string; readonly why: string } | undefined;
  private server: Pick<HttpServer, "present"> | undefined;
  private readonly offset: number | undefined;
  private readonly trusted: FollowedFiles<string | undefined> | undefined;

  /** @throws {StartError} */
  constructor(
    { security = NO_SECURITY, listen, advertise }: BaseConfiguration,
    private readonly own: NodeTls | undefined,
  ) {
    this.security = security;
    this.host = this.advertisedHost = advertise.host;
    const { clientTls, outsideFiles: files, tlsPort, tlsFile, caFile } = security;
    if (clientTls === "off") return;
    this.outside =
      files && new FollowedFiles("--client-cert", [files.cert, files.key], () => readOutsideCertificate(files));
    assert(this.newest !== undefined, "the settings name a certificate for the client port");
    this.setServed(this.newest);
    this.host = coveredHost(this.newest.certificate, advertise.host);
    this.offset = tlsPort === undefined ? undefined : tlsPort - listen.port;
    const caFiles = [tlsFile && tlsPaths(tlsFile).ca, caFile ?? files?.cert].filter((path) => path !== undefined);
    this.trusted = new FollowedFiles("CA", caFiles, () => trustedByNode(security));
  }

  /** Opens the server, which from then on presents each renewed certificate. */
  listen<Server extends Pick<HttpServer, "present">>(open: (tls: ClientTls | undefined) => Server): Server {
    const { clientTls, tlsPort } = this.security;
    const { served } = this;
    const server = open(served && { pem: pemOf(served), isRequired: clientTls === "require", secondPort: tlsPort });
    this.server = server;
    return server;
  }

  /** Why the present files of the trusted CAs were not loaded. */
  get caProblem(): string | undefined {
    return this.trusted?.problem;
  }

  private get ca(): string | undefined {
    return this.trusted?.latest;
  }

  /**
   * Sends a request to another member's client port. During a rollout of TLS, that member may not have the second port,
   * so a refused connection falls back to the main port. A failed TLS handshake never does.
   */
  readonly dial: DialMember = async (plainUrl, attempt) => {
    const address = plainUrl.slice("http://".length);
    const main = memberUrl(address, this.security.clientTls === "require", {});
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
      outside: outside &&
        served && {
          ...expiryOf(served.certificate),
          needsRestart: this.refused !== undefined,
          problem: outside.problem,
        },
    };
  }

  warnings(nowMs: number): string[] {
    const { outside } = this.status();
    if (this.refused !== undefined) {
      return [`The client port still has the former certificate (${this.refused.why}): restart this node.`];
    }
    if (outside === undefined) return [];
    const warning = expiryWarning(this.subject, false, outside, nowMs, OUTSIDE_RENEWAL);
    return warning === undefined ? [] : [warning];
  }

  /** Says why clients will reject the newest certificate. */
  objections(): string[] {
    const outside = this.outside?.latest;
    const { newest } = this;
    if (this.served === undefined || newest === undefined) return [];
    const chain = outside && chainObjection(outside.chain, parsePem(this.ca ?? "").certificates);
    return [...certificateObjections(newest.certificate, this.advertisedHost), chain]
      .filter((objection) => objection !== undefined)
      .map((objection) => `${this.subject} ${objection}.`);
  }

  /**
   * @returns whether it reloaded `--client-cert` (`outside`), and whether it reloaded the CAs that it trusts
   *   (`trusted`)
   */
  refresh(options: RefreshOptions): { readonly outside: boolean; readonly trusted: boolean } {
    // The cluster's CA comes from the node's `--tls` file. While that file is unusable, do not reload the trusted CAs,
    // so that the cluster's CA stays trusted.
    const isOwnUsable = this.own?.status().problem === undefined;
    const outside = this.outside?.refresh(options) === true;
    const trusted = isOwnUsable && this.trusted?.refresh(options) === true;
    this.presentNewest(options);
    return { outside, trusted };
  }

  /** Switches the port to the newest certificate. If that has failed before, it is tried again only with `isForced`. */
  private presentNewest({ log, isForced = false }: RefreshOptions): void {
    const { newest, served } = this;
    if (newest === undefined || served === undefined) return;
    const { cert } = newest.pem;
    if (this.refused === undefined ? cert === served.pem.cert : cert === this.refused.cert && !isForced) return;
    try {
      if (this.server?.present(pemOf(newest)) === false) return;
      this.refused = undefined;
      this.setServed(newest);
      log.info({ expires: newest.certificate.validTo }, "the client port presents the new certificate");
    } catch (error) {
      this.refused = { cert, why: messageOf(error) };
      this.setServed(served);
    }
  }

  private setServed(served: Presented): void {
    this.served = served;
    this.hosts = served.hosts;
    if (this.own !== undefined && this.outside === undefined) {
      this.own.onClientPort = { served, needsRestart: this.refused !== undefined };
    }
  }

  private get newest(): Presented | undefined {
    return this.outside?.latest ?? this.own?.credentials;
  }

  private get subject(): string {
    return `The certificate in ${this.security.outsideFiles?.cert ?? this.security.tlsFile}`;
  }
}

/** Keeps only the key and the certificate. If the port got the CA too, it would ask clients for certificates. */
function pemOf({ pem: { key, cert } }: Presented): ClientTls["pem"] {
  return { key, cert };
}
