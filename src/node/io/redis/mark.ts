/**
 * The mark is the key by which nodes recognize their Redis deployment. It is a hash with these fields:
 *
 * - `id` is random. Nodes remember it, and write it again if Redis loses its data.
 * - The id of each earlier deployment that this one replaces is a field, so that nodes which remember that id accept it.
 * - `owner` lists the nodes of the cluster that the data belongs to (ownership.ts), or is `none`.
 * - `instance` is random too, but no node carries it to another server. Nodes compare it to see that they share a Redis.
 */
import type { Redis } from "ioredis";
import { nodeLimits } from "../../limits.ts";
import { factsOfInfo, ifAllowed } from "./server-checks.ts";

/** The result of reading the mark from a server. */
export interface FoundMark {
  /** The deployment's id. Undefined if no node has written one to this Redis. */
  readonly id: string | undefined;
  /** The mark has the id that this node remembers, either as its `id` or as that of a replaced deployment. */
  readonly isListed: boolean;
  /** The server has no mark, and no data from before its start. A deployment that has lost its data looks like this. */
  readonly isBlank: boolean;
  /** Empty if any cluster may take the data. Undefined if the field is missing. */
  readonly owners: readonly string[] | undefined;
  readonly instance: string | undefined;
}

const NO_OWNER = "none";

const WRITE = `
local id, owner = unpack(redis.call('HMGET', KEYS[1], 'id', 'owner'))
if not id then redis.call('HSET', KEYS[1], 'id', ARGV[1], 'owner', owner or '${NO_OWNER}') end
if ARGV[2] == '1' then redis.call('HSET', KEYS[1], ARGV[1], '1') end
return redis.call('HMGET', KEYS[1], 'id')[1]`;

const COMPARE_AND_SET = `
if (redis.call('HMGET', KEYS[1], ARGV[1])[1] or '') == ARGV[2] then redis.call('HSET', KEYS[1], ARGV[1], ARGV[3]) end`;

/**
 * The mark is stored where the empty cache key would be, which no client can use. An ACL that allows only the cache's
 * keys therefore covers the mark too.
 */
export function markKey(clusterName: string): string {
  return `${clusterName}:cache:`;
}

/**
 * @returns undefined if the user may not read the key
 * @throws if Redis is temporarily unable to answer
 */
export async function readMark(redis: Redis, key: string, own: string | undefined): Promise<FoundMark | undefined> {
  const read = async (isBlank: boolean): Promise<FoundMark> => {
    const [id, listed, owner, instance] = await redis.hmget(key, "id", own ?? "id", "owner", "instance");
    const isListed = own !== undefined && (id === own || listed !== null);
    const owners = owner === NO_OWNER ? [] : owner?.split(" ");
    return { id: id ?? undefined, isListed, isBlank: isBlank && id === null, owners, instance: instance ?? undefined };
  };
  try {
    const found = await read(false);
    if (own === undefined || found.isListed || found.id !== undefined) return found;
    // Read the mark again after the check for data. Another node may have written the mark and its first keys in
    // between, which would look like foreign data.
    return await read(await hasStartedEmpty(redis));
  } catch (error) {
    if (error instanceof Error && error.message.startsWith("NOPERM")) return undefined;
    throw error;
  }
}

/**
 * Writes the key that identifies the deployment. Without an `own` id, the node adopts the stored id, or stores a new
 * one.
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

/** Sets the instance if the mark has none. Does nothing if Redis refuses the write. */
export async function writeInstance(redis: Redis, key: string, instance: string): Promise<void> {
  await redis.eval(COMPARE_AND_SET, 1, key, "instance", "", instance).catch(() => {});
}

/** Sets the owners if they are still those of `found`. Does nothing if Redis refuses the write. */
export async function writeOwners(redis: Redis, key: string, found: FoundMark, owners: string[]): Promise<void> {
  const expected = found.owners === undefined ? "" : found.owners.join(" ") || NO_OWNER;
  await redis.eval(COMPARE_AND_SET, 1, key, "owner", expected, owners.join(" ")).catch(() => {});
}

/** The command with which an operator lets the next cluster take over the data. */
export function releaseCommand(key: string): string {
  return `HSET ${key} owner ${NO_OWNER}`;
}

/**
 * Whether the server is empty, or has started recently without loading any data. Counting keys is not enough, because
 * other programs that share the server write to it right after its restart.
 */
async function hasStartedEmpty(redis: Redis): Promise<boolean> {
  const [keys = 0, info = ""] = await Promise.all([ifAllowed(redis.dbsize()), ifAllowed(redis.info())]);
  if (keys === 0) return true;
  const facts = factsOfInfo(info);
  // `rdb_last_load_keys_loaded` omits the keys that an append-only file holds as commands. So check `aof_base_size`
  // too, which is 0 if the server started without that file.
  const hasLoadedNothing = ["rdb_last_load_keys_loaded", "aof_base_size"].every((name) => (facts[name] ?? "0") === "0");
  return hasLoadedNothing && 1_000 * Number(facts["uptime_in_seconds"]) <= nodeLimits.redisRestartMs;
}
