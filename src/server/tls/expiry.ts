export const DAY_MS = 86_400_000;
const WARNING_DAYS = 30;

/**
 * Returns a warning from 30 days before a certificate expires.
 *
 * @param subject the start of the sentence, such as "The certificate of node1"
 */
export function expiryWarning(
  subject: string,
  isCa: boolean,
  expiryMs: number,
  nowMs: number,
  renewal?: string,
): string | undefined {
  if (expiryMs - nowMs > WARNING_DAYS * DAY_MS) return undefined;
  const when = `${expiryMs < nowMs ? "expired" : "expires"} at ${new Date(expiryMs).toISOString()}`;
  const own = `run "mufakat certs renew${isCa ? " --ca" : ""}" and install the new files`;
  return `${subject} ${when}: ${renewal ?? own}.`;
}
