const HOUR_MS = 3_600_000;

/** The line of `mufakat status` about backups. @param atMs undefined if the cluster's level records none */
export function backupText(atMs: number | null | undefined, nowMs: number): string {
  if (atMs === undefined) return "";
  if (atMs === null) return "last backup: none recorded\n";
  const hours = Math.max(0, Math.floor((nowMs - atMs) / HOUR_MS));
  const age = hours < 48 ? `${hours} h` : `${Math.floor(hours / 24)} days`;
  return `last backup: ${new Date(atMs).toISOString()}, ${age} ago\n`;
}
