import type { z } from "zod";
import type { clusterStatus } from "../api/cluster.ts";
import { expiryWarning } from "../server/tls/expiry.ts";
import { printable } from "./output.ts";

export type TlsReport = z.output<typeof clusterStatus.output>["tls"];

interface NodeWithTls {
  readonly node_id: string;
  readonly reachable: boolean;
  readonly tls?: TlsReport;
}

/** The lines of `mufakat status` about certificates. It has none if no node has a certificate. */
export function tlsText(nodes: readonly NodeWithTls[], nowMs: number): string {
  if (nodes.every(({ tls }) => tls === undefined)) return "";
  const lines = nodes.filter(({ reachable }) => reachable).flatMap((node) => linesOf(node, nowMs));
  return lines.map((line) => `${printable(line)}\n`).join("");
}

function linesOf({ node_id: id, tls }: NodeWithTls, nowMs: number): string[] {
  if (tls === undefined) return [`${id}: peer TLS off`];
  const { peer_tls: step, expires_at_ms: ownMs, ca_expires_at_ms: caMs } = tls;
  const day = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
  return [
    `${id}: peer TLS ${step}, certificate until ${day(ownMs)}, CA until ${day(caMs)}`,
    tls.needs_restart
      ? `${id} needs a restart: its client port still has the former certificate`
      : expiryWarning(`The certificate of ${id}`, false, ownMs, nowMs),
    expiryWarning(`The CA certificate of ${id}`, true, caMs, nowMs),
    tls.problem && `${id} keeps its former certificate and would not restart: ${tls.problem}`,
  ].filter((line) => line !== undefined);
}
