import type { X509Certificate } from "node:crypto";

export { remoteRenewal } from "../../../io/crypto/certificates.ts";

export const DAY_MS = 86_400_000;
const WARNING_MS = 30 * DAY_MS;

/** When a certificate expires, and when the warnings about that begin. Both are Unix times. */
export interface Expiry {
  readonly expiresAtMs: number;
  readonly renewAtMs: number;
}

/** Warnings begin 30 days or a quarter of the lifetime before the certificate expires, whichever is less. */
export function expiryOfPeriod(expiresAtMs: number, validFromMs: number): Expiry {
  return { expiresAtMs, renewAtMs: expiresAtMs - Math.min(WARNING_MS, Math.round((expiresAtMs - validFromMs) / 4)) };
}

export function expiryOf({ validFromDate, validToDate }: X509Certificate): Expiry {
  return expiryOfPeriod(validToDate.getTime(), validFromDate.getTime());
}

/**
 * Returns a warning if a certificate is due for renewal.
 *
 * @param subject the start of the sentence, such as "The certificate of node1"
 */
export function expiryWarning(
  subject: string,
  isCa: boolean,
  { expiresAtMs, renewAtMs }: Expiry,
  nowMs: number,
  renewal?: string,
): string | undefined {
  if (nowMs < renewAtMs) return undefined;
  const when = `${expiresAtMs < nowMs ? "expired" : "expires"} at ${new Date(expiresAtMs).toISOString()}`;
  const own = `run "mufakat certs renew${isCa ? " --ca" : ""}" and install the new files`;
  return `${subject} ${when}: ${renewal ?? own}.`;
}
