import type { Redis } from "ioredis";
import type { RedisAddress } from "./address.ts";
import permissions from "./permissions.lua" with { type: "text" };
import type { ServerHealth } from "./server-checks.ts";

/** What a connection is for. */
export type RedisUse = "queues" | "cached values";

/** For each command, the arguments after the key for a harmless trial run. */
const TRIALS = {
  exists: [],
  get: [],
  mget: [],
  set: [""],
  unlink: [],
  persist: [],
  pexpire: ["1"],
  pttl: [],
  rename: ["-"],
  hdel: [""],
  hexists: [""],
  hget: [""],
  hgetall: [],
  hincrby: ["a", "1"],
  hlen: [],
  hmget: [""],
  hset: ["a", ""],
  sadd: ["a"],
  smembers: [],
  srem: ["a"],
  zadd: ["0", "a"],
  zcard: [],
  zcount: ["0", "0"],
  zpopmin: [],
  zrange: ["0", "0"],
  zrangebylex: ["-", "+"],
  zrank: ["a"],
  zrem: ["a"],
  zscan: ["0"],
  zscore: ["a"],
} as const satisfies Readonly<Record<string, readonly string[]>>;

type KeyCommand = keyof typeof TRIALS;

const CACHE_COMMANDS: readonly KeyCommand[] = ["hdel", "hmget", "hset", "persist", "pexpire", "pttl"];
const QUEUE_COMMANDS = (Object.keys(TRIALS) as KeyCommand[]).filter((name) => name !== "persist" && name !== "pttl");

/** Every command that queues use, in scripts or directly. */
export const queueCommands: readonly string[] = [...QUEUE_COMMANDS, "time", "publish", "subscribe"];

/** The pub/sub channel that announces available messages and schedule changes. */
export function newsChannel(clusterName: string): string {
  return `${clusterName}:news`;
}

/** Missing ACL rules, in `ACL SETUSER` syntax. */
interface MissingRules {
  /** Redis is unusable without these. */
  readonly needed: readonly string[];
  /** The rules for pub/sub. Without them, nodes poll instead of being notified. */
  readonly news: readonly string[];
}

interface RedisUser {
  readonly address: RedisAddress;
  readonly keeps: RedisUse;
  readonly clusterName: string;
}

/**
 * Adds the user's missing permissions to `health`, or returns the same object.
 *
 * @throws if Redis is temporarily unable to answer
 */
export async function permitted(
  redis: Redis,
  health: ServerHealth,
  shown: string,
  user: RedisUser,
): Promise<ServerHealth> {
  if (health.refusal !== undefined) return health;
  const { needed, news } = await missingRules(redis, user);
  const name = user.address.options.username ?? "default";
  const remedy = `To allow it: ACL SETUSER ${name} ${[...needed, ...news].join(" ")}`;
  if (needed.length > 0)
    return { ...health, refusal: `${shown} denies permissions that ${user.keeps} need. ${remedy}` };
  if (news.length === 0) return health;
  const notice = `${shown} denies pub/sub, so nodes poll for messages once a second. ${remedy}`;
  return { ...health, notices: [...health.notices, notice] };
}

async function missingRules(redis: Redis, { address, keeps, clusterName }: RedisUser): Promise<MissingRules> {
  const isQueues = keeps === "queues";
  const prefix = isQueues ? `${clusterName}:` : `${clusterName}:cache:`;
  const channel = isQueues ? newsChannel(clusterName) : "";
  const trial = `${prefix}{}:trial`;
  const trials = [
    ...(isQueues ? QUEUE_COMMANDS : CACHE_COMMANDS).map((name) => [name, trial, ...TRIALS[name]]),
    ...(isQueues ? [["time"], ["publish", trial, ""], ["subscribe"]] : [["time"]]),
    ...(address.wait ? [["wait"]] : []),
    ...(address.topology?.type === "cluster" ? [["asking"]] : []),
  ].map((each) => JSON.stringify(each));
  const missing = await Promise.all([
    unlessForbidden(redis.eval(permissions, 0, trial, channel, ...trials) as Promise<string[]>),
    // Tests EVALSHA with a hash that matches no script.
    unlessForbidden(redis.evalsha("0".repeat(40), 0).then(() => [])),
    unlessForbidden(redis.eval("return {}", 1, trial) as Promise<string[]>),
  ]);
  // Quoted so that the rules can be pasted into a shell.
  const rules = { channel: `'&${channel}'`, key: `'~${prefix}*'` };
  const ruleFor = (name: string): string => (name === "channel" || name === "key" ? rules[name] : `+${name}`);
  const isNews = (name: string): boolean => ["channel", "publish", "subscribe"].includes(name);
  const all = [...new Set(missing.flat())];
  return {
    needed: all.filter((name) => !isNews(name)).map(ruleFor),
    news: all.filter(isNews).map(ruleFor),
  };
}

/** @returns the permissions that the check found missing, or the one that prevented the check */
async function unlessForbidden(query: Promise<readonly string[]>): Promise<readonly string[]> {
  try {
    return await query;
  } catch (error) {
    const message = error instanceof Error ? error.message : "";
    // Redis checks the ACL before it looks up the script or the slot, so these errors prove that the command is
    // allowed.
    if (/^(NOSCRIPT|MOVED|ASK|CLUSTERDOWN) /.test(message)) return [];
    if (!message.startsWith("NOPERM")) throw error;
    return [/'([a-z|]+)' command/i.exec(message)?.[1] ?? "key"];
  }
}
