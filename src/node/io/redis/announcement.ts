import { createHash } from "node:crypto";

/** What a node tells its peers about its Redis, in each handshake and ping (rule U7). */
export interface Announcement {
  /** The `instance` in the mark. */
  readonly instance: string;
  /** Whether the node has been allowed to use this Redis. Until then it is only a candidate. */
  readonly isAdmitted: boolean;
  /** Digests of a single server's URL and `run_id`. Absent under Sentinel, in a Cluster, and if INFO is hidden. */
  readonly server?: { readonly url: string; readonly runId: string } | undefined;
}

/** The values are shortened, because a handshake has room for 80 characters. */
export function serverDigests(url: string, runId: string): Announcement["server"] {
  const digest = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 16);
  return { url: digest(url), runId: digest(runId) };
}

/**
 * A copy of a Redis has the original's instance, but its own `run_id`. Equal URLs are trusted, because a proxy may
 * spread its connections over several servers.
 */
export function isSameRedis({ instance, server }: Announcement, other: Announcement): boolean {
  if (instance !== other.instance) return false;
  if (server === undefined || other.server === undefined) return true;
  return server.url === other.server.url || server.runId === other.server.runId;
}

export function encodeAnnouncement({ instance, isAdmitted, server }: Announcement): string {
  return [instance, Number(isAdmitted), ...(server ? [server.url, server.runId] : [])].join(" ");
}

export function decodeAnnouncement(text: string): Announcement {
  const [instance = "", admitted, url, runId] = text.split(" ");
  return { instance, isAdmitted: admitted === "1", server: url && runId ? { url, runId } : undefined };
}
