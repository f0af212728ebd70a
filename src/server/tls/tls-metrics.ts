import type { Figure, MetricsSources } from "../metric-figures.ts";

const tlsFigures: readonly Figure[] = [
  [
    "mufakat_certificate_expiry_timestamp_seconds",
    "gauge",
    "When this node's certificate expires, in seconds since the Unix epoch.",
    (s) => (s.group.status().tls?.expiresAtMs ?? 0) / 1000,
  ],
  [
    "mufakat_ca_expiry_timestamp_seconds",
    "gauge",
    "When this node's copy of the CA certificate expires, in seconds since the Unix epoch.",
    (s) => (s.group.status().tls?.caExpiresAtMs ?? 0) / 1000,
  ],
  [
    "mufakat_certificate_restart_needed",
    "gauge",
    "1 if the client port presents a replaced certificate until the node restarts, else 0.",
    (s) => Number(s.group.status().tls?.needsRestart === true),
  ],
  [
    "mufakat_certificate_file_unusable",
    "gauge",
    "1 if the node could not load its changed certificate file, else 0.",
    (s) => Number(s.group.status().tls?.problem !== undefined),
  ],
];

const outsideFigures: readonly Figure[] = [
  [
    "mufakat_client_certificate_expiry_timestamp_seconds",
    "gauge",
    "When the certificate of --client-cert expires, in seconds since the Unix epoch.",
    (s) => (s.group.status().clientPort?.outside?.expiresAtMs ?? 0) / 1000,
  ],
];

/** A node without a certificate omits these metrics, because an expiry of 0 would raise alerts. */
export function certificateFigures({ group }: MetricsSources): readonly Figure[] {
  const { tls, clientPort } = group.status();
  return [...(tls === undefined ? [] : tlsFigures), ...(clientPort?.outside === undefined ? [] : outsideFigures)];
}
