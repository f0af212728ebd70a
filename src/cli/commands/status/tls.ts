import type { z } from "zod";
import type { clusterStatus } from "../../../api/cluster.ts";
import { type Expiry, expiryWarning, remoteRenewal } from "../../../node/server/plumbing/tls/expiry.ts";
import { OUTSIDE_RENEWAL } from "../../../node/server/plumbing/tls/outside-certificate.ts";
import { printable } from "../../support/streams/output.ts";

export type TlsReport = z.output<typeof clusterStatus.output>["tls"];

export type OutsideReport = z.output<typeof clusterStatus.output>["client_certificate"];

interface NodeWithTls {
  readonly node_id: string;
  readonly tls?: TlsReport;
  readonly client_certificate?: OutsideReport;
}

/** The lines of `mufakat status` about certificates. Empty if no node has a certificate. */
export function tlsText(nodes: readonly NodeWithTls[], nowMs: number): string {
  if (nodes.every((node) => (node.tls ?? node.client_certificate) === undefined)) return "";
  const lines = nodes.flatMap((node) => [...linesOf(node, nowMs), ...outsideLines(node, nowMs)]);
  return lines.map((line) => `${printable(line)}\n`).join("");
}

function day(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}

function expiry(expiresAtMs: number, renewAtMs: number = expiresAtMs): Expiry {
  return { expiresAtMs, renewAtMs };
}

function outsideLines({ node_id: id, client_certificate: outside }: NodeWithTls, nowMs: number): string[] {
  if (outside === undefined) return [];
  return [
    `${id}: --client-cert until ${day(outside.expires_at_ms)}`,
    outside.needs_restart
      ? `${id} needs a restart: its --client-cert file has changed`
      : expiryWarning(
          `The --client-cert of ${id}`,
          false,
          expiry(outside.expires_at_ms, outside.renew_at_ms),
          nowMs,
          OUTSIDE_RENEWAL,
        ),
    outside.problem && `${id} keeps its former --client-cert and would not restart: ${outside.problem}`,
  ].filter((line) => line !== undefined);
}

function linesOf({ node_id: id, tls }: NodeWithTls, nowMs: number): string[] {
  if (tls === undefined) return [`${id}: peer TLS off`];
  const { peer_tls: step, expires_at_ms: ownMs, ca_expires_at_ms: caMs } = tls;
  return [
    `${id}: peer TLS ${step}, certificate until ${day(ownMs)}, CA until ${day(caMs)}`,
    tls.needs_restart
      ? `${id} needs a restart: its client port still has the former certificate`
      : expiryWarning(`The certificate of ${id}`, false, expiry(ownMs, tls.renew_at_ms), nowMs, remoteRenewal(false)),
    expiryWarning(`The CA certificate of ${id}`, true, expiry(caMs, tls.ca_renew_at_ms), nowMs, remoteRenewal(true)),
    tls.problem && `${id} keeps its former certificate and would not restart: ${tls.problem}`,
  ].filter((line) => line !== undefined);
}
