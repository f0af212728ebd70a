import type { AccessToken } from "../../../../core/control/access/table.ts";
import { type Exposition, seriesBy, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import type { AccessGate } from "../../plumbing/access/gate.ts";

const NOTICE_MS = 14 * 86_400_000;

/** The metrics of access control. They name no token, because every token may read them. */
export function accessMetrics(gate: AccessGate): SubsystemMetrics {
  return { text: (page) => addAccess(page, gate) };
}

function addAccess(page: Exposition, { denials, store }: AccessGate): void {
  const denied = "Requests and connections refused because of their token, by reason.";
  page.add("mufakat_access_denials_total", "counter", denied, seriesBy("reason", denials));
  const ending = store.valid.filter(({ expiresAtMs }) => expiresAtMs !== 0);
  page.add(
    "mufakat_tokens_expiring",
    "gauge",
    "Valid tokens with less than 14 days and less than a quarter of their lifetime left.",
    ending.filter((token) => store.wallMs() >= noticeAtMs(token)).length,
  );
  if (ending.length === 0) return;
  page.add(
    "mufakat_token_expiry_timestamp_seconds",
    "gauge",
    "When the next token expires, in seconds since the Unix epoch.",
    Math.min(...ending.map(({ expiresAtMs }) => expiresAtMs)) / 1000,
  );
}

function noticeAtMs({ createdAtMs, expiresAtMs }: AccessToken): number {
  return expiresAtMs - Math.min(NOTICE_MS, (expiresAtMs - createdAtMs) / 4);
}
