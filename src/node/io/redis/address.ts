import { isIP } from "node:net";
import type { HostPort } from "../../../api/text/addresses.ts";

export interface RedisCredentials {
  readonly username?: string;
  readonly password?: string;
}

/** A certificate chain and its private key, as PEM. It must never be logged. */
export interface ClientCertificate {
  readonly cert: string;
  readonly key: string;
}

/** Connection options for ioredis. */
export interface ServerOptions extends HostPort, RedisCredentials {
  readonly db: number;
  readonly tls?: { readonly servername?: string } & Partial<ClientCertificate>;
}

/** How the primaries are found. The seeds are the servers in the URL. */
export type RedisTopology =
  | { readonly type: "cluster"; readonly seeds: readonly HostPort[] }
  | {
      readonly type: "sentinel";
      readonly seeds: readonly HostPort[];
      readonly masterName: string;
      /** The credentials for the sentinels, which may differ from the data servers'. */
      readonly credentials?: RedisCredentials;
    };

export interface RedisAddress {
  /** The connection options for the first server in the URL. */
  readonly options: ServerOptions;
  /** The URL without credentials, for messages and logs. */
  readonly shown: string;
  /** Absent if the URL names a single server, without Sentinel or Cluster. */
  readonly topology?: RedisTopology;
  /**
   * The name that every server's TLS certificate must have (`--redis-tls-name`). By default it is the server's host.
   */
  readonly tlsName?: string;
  /** The paths of `--redis-cert` and `--redis-key`. They may name the same file. */
  readonly certificateFiles?: { readonly cert: string; readonly key: string };
  /** Returns the current contents of `certificateFiles`, which change when the certificate is renewed. */
  readonly certificate?: () => ClientCertificate;
  /**
   * `--redis-wait`: how many replicas must confirm a write before it succeeds, so that a failover does not lose it.
   * Undefined if the operator has not chosen a number.
   */
  readonly wait?: number;
  /** `--redis-allow-loss`: the operator accepts that a crash or a failover loses confirmed writes. */
  readonly allowsLoss?: boolean;
}

/** The options for one of the address's servers. */
export function optionsFor({ options, tlsName, certificate }: RedisAddress, { host, port }: HostPort): ServerOptions {
  if (options.tls === undefined) return { ...options, host, port };
  const { servername: _first, ...tls } = options.tls;
  const named = { ...tls, ...serverName(tlsName ?? host) };
  if (certificate === undefined) return { ...options, host, port, tls: named };
  // ioredis copies these fields each time it connects, so the getters hand it a renewed certificate.
  const renewable = {
    ...named,
    get cert(): string {
      return certificate().cert;
    },
    get key(): string {
      return certificate().key;
    },
  };
  return { ...options, host, port, tls: renewable };
}

/** SNI does not allow IP addresses. They are only checked against the certificate. */
export function serverName(host: string): { readonly servername?: string } {
  return isIP(host) === 0 ? { servername: host } : {};
}
