import type { ClusterView } from "./transport.ts";

/**
 * Turns a member's advertised address into a URL. While a cluster moves to TLS, its nodes serve TLS on a second port.
 */
export function memberUrl(address: string, isSecure: boolean, view: Pick<ClusterView, "tls_port_offset">): string {
  const shifted = (port: string): string => `${Number(port) + (view.tls_port_offset ?? 0)}`;
  return isSecure ? `https://${address.replace(/\d+$/, shifted)}` : `http://${address}`;
}
