/**
 * The mark is the key by which nodes recognize their Redis deployment. It is a hash with a random `id`, and one more
 * field for each id that the deployment has adopted.
 */
import type { Redis } from "ioredis";
import { nodeLimits } from "../../limits.ts";
import { factsOfInfo, ifAllowed } from "./server-checks.ts";

/** What a server says about the mark. */
export interface FoundMark {
  /** Undefined if no node has marked this deployment. */
  readonly id: string | undefined;
  /** The deployment lists the id that was asked about. */
  readonly isListed: boolean;
  /** It has no mark, and no data from before its start. A deployment that has lost its data looks like this. */
  readonly isBlank: boolean;
}

const WRITE = `
if not redis.call('HMGET', KEYS[1], 'id')[1] then redis.call('HSET', KEYS[1], 'id', ARGV[1]) end
if ARGV[2] == '1' then redis.call('HSET', KEYS[1], ARGV[1], '1') end
return redis.call('HMGET', KEYS[1], 'id')[1]`;

/** This is the place of the empty cache key, which no client can use. An ACL for only the cache's keys covers it too. */
export function markKey(clusterName: string): string {
  return `${clusterName}:cache:`;
}

/**
 * @returns undefined if the user may not read the key
 * @throws if Redis is temporarily unable to answer
 */
export async function readMark(redis: Redis, key: string, own: string | undefined): Promise<FoundMark | undefined> {
  const read = async (isBlank: boolean): Promise<FoundMark> => {
    const [id, listed] = await redis.hmget(key, "id", own ?? "id");
    const isListed = own !== undefined && (id === own || listed !== null);
    return { id: id ?? undefined, isListed, isBlank: isBlank && id === null };
  };
  try {
    const found = await read(false);
    if (own === undefined || found.isListed || found.id !== undefined) return found;
    // The mark is read again, because the keys may be those of a node that has written the mark meanwhile.
    return await read(await hasStartedEmpty(redis));
  } catch (error) {
    if (error instanceof Error && error.message.startsWith("NOPERM")) return undefined;
    throw error;
  }
}

/**
 * Marks the deployment. Without an `own` id, the node takes over the stored one, or stores a new one.
 *
 * @returns the node's id, or undefined if Redis refuses the write, for example because it is full
 */
export async function writeMark(redis: Redis, key: string, own: string | undefined): Promise<string | undefined> {
  const written = redis.eval(WRITE, 1, key, own ?? crypto.randomUUID(), own === undefined ? "" : "1");
  return written.then(
    (id) => own ?? String(id),
    () => undefined,
  );
}

/** A shared server gets other programs' keys at once, so its age counts instead of its keys. */
async function hasStartedEmpty(redis: Redis): Promise<boolean> {
  const [keys = 0, info = ""] = await Promise.all([ifAllowed(redis.dbsize()), ifAllowed(redis.info())]);
  if (keys === 0) return true;
  const facts = factsOfInfo(info);
  // The count of keys leaves out those that an append-only file holds as commands. Its base size is 0 after a start without it.
  const hasLoadedNothing = ["rdb_last_load_keys_loaded", "aof_base_size"].every((name) => (facts[name] ?? "0") === "0");
  return hasLoadedNothing && 1_000 * Number(facts["uptime_in_seconds"]) <= nodeLimits.redisRestartMs;
}
