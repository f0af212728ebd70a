import type { Expiry } from "../../plumbing/tls/expiry.ts";
import type { NodeStatus } from "../../plumbing/groups/control-group.ts";
import type { Figure } from "../../plumbing/telemetry/exposition.ts";

/** A node omits the metrics of a certificate that it does not have, because an expiry of 0 would raise alerts. */
export function certificateFigures({ tls, clientPort }: NodeStatus): readonly Figure[] {
  const outside = clientPort?.outside;
  const files = [tls, outside].filter((file) => file !== undefined);
  if (files.length === 0) return [];
  return [
    ...expiryFigures("certificate", "this node's certificate", tls?.own),
    ...expiryFigures("ca", "this node's copy of the CA certificate", tls?.ca),
    ...expiryFigures("client_certificate", "the certificate of --client-cert", outside),
    [
      "mufakat_certificate_restart_needed",
      "gauge",
      "1 if the client port could not change to a renewed certificate, so that the node needs a restart, else 0.",
      Number(files.some(({ needsRestart }) => needsRestart)),
    ],
    [
      "mufakat_certificate_file_unusable",
      "gauge",
      "1 if the node could not load its changed certificate file or --client-cert, else 0.",
      Number(files.some(({ problem }) => problem !== undefined)),
    ],
  ];
}

function expiryFigures(name: string, what: string, expiry: Expiry | undefined): Figure[] {
  if (expiry === undefined) return [];
  return [
    [
      `mufakat_${name}_expiry_timestamp_seconds`,
      "gauge",
      `When ${what} expires, in seconds since the Unix epoch.`,
      expiry.expiresAtMs / 1000,
    ],
    [
      `mufakat_${name}_renewal_timestamp_seconds`,
      "gauge",
      `When ${what} becomes due for renewal, in seconds since the Unix epoch.`,
      expiry.renewAtMs / 1000,
    ],
  ];
}
