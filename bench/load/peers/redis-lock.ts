import { Redis } from "ioredis";

/** Releases the lock only if the caller holds it (redis.io, "Distributed Locks with Redis"). */
const RELEASE = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`;

/**
 * The common `SET NX PX` lock on one Redis without persistence. It is only a speed baseline: with no quorum, disk or
 * fencing token, two processes can hold it at once.
 */
export class RedisLock {
  private readonly redis: Redis;

  constructor(host: string, port: number) {
    this.redis = new Redis({ host, port, enableAutoPipelining: true, maxRetriesPerRequest: null });
    // ioredis reconnects and queues commands in the meantime.
    this.redis.on("error", () => {});
  }

  /** Resolves once the server answers. */
  async ready(): Promise<void> {
    await this.redis.ping();
  }

  async acquire(lock: string, owner: string, ttlMs: number): Promise<boolean> {
    return (await this.redis.set(lock, owner, "PX", ttlMs, "NX")) === "OK";
  }

  async release(lock: string, owner: string): Promise<boolean> {
    return (await this.redis.eval(RELEASE, 1, lock, owner)) === 1;
  }

  close(): void {
    this.redis.disconnect();
  }
}

/** No persistence, or an append-only file that is synced before each reply or once per second. */
export type Persistence = "nothing" | "always" | "everysec";

/** Starts `redis-server` on the port. @returns undefined if it is not on the PATH */
export function startRedis(
  port: number,
  directory: string,
  persistence: Persistence = "nothing",
  prefix: readonly string[] = [],
): Bun.Subprocess | undefined {
  const program = Bun.which("redis-server");
  if (program === null) return undefined;
  const appendOnly = persistence === "nothing" ? ["no"] : ["yes", "--appendfsync", persistence];
  const settings = [
    ...["--port", String(port), "--bind", "127.0.0.1", "--dir", directory],
    ...["--save", "", "--appendonly", ...appendOnly],
  ];
  return Bun.spawn([...prefix, program, ...settings], { stdin: "ignore", stdout: "ignore", stderr: "ignore" });
}
