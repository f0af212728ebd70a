import { Redis } from "ioredis";
import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import type { Stage } from "../rounds/stage.ts";
import { HOST } from "../servers/loopback.ts";

/** No persistence, or an append-only file that is synced before each reply. */
export type Persistence = "nothing" | "always";

const LOAD_MS = 300_000;
/** By default, Redis rewrites an append-only file of this size once it has grown by this factor. */
const MIN_REWRITTEN_BYTES = 64 * 2 ** 20;
const REWRITTEN_GROWTH = 2;

/** One Redis, which keeps its port and its data when it is started again. */
export class RedisServer {
  readonly port: number = freePorts(1)[0] ?? 0;
  private readonly command: readonly string[];
  private server: Bun.Subprocess | undefined;

  constructor(
    private readonly stage: Stage,
    persistence: Persistence,
  ) {
    const address = ["--bind", HOST, "--port", String(this.port)];
    const appendOnly = persistence === "nothing" ? ["no"] : ["yes", "--appendfsync", persistence];
    const storage = ["--dir", stage.newDirectory(), "--save", "", "--appendonly", ...appendOnly];
    this.command = ["redis-server", ...address, ...storage];
  }

  /** Resolves once the server has loaded its data. */
  start(): Promise<void> {
    this.server = this.stage.spawn(this.command);
    return this.until("Redis to load", (redis) => redis.dbsize().then(() => true));
  }

  /** Resolves once no rewrite of the append-only file runs or is due. */
  settle(): Promise<void> {
    return this.until("Redis to rewrite its file", async (redis) => {
      const info = await redis.info("persistence");
      const field = (name: string): number => Number(new RegExp(`^aof_${name}:(\\d+)`, "m").exec(info)?.[1]);
      const isDue = field("current_size") > Math.max(MIN_REWRITTEN_BYTES, REWRITTEN_GROWTH * field("base_size"));
      return !isDue && field("rewrite_in_progress") + field("rewrite_scheduled") === 0;
    });
  }

  private async until(what: string, holds: (redis: Redis) => Promise<boolean>): Promise<void> {
    // With its own check, ioredis would sleep for as long as Redis expects the loading to take.
    const redis = new Redis({ host: HOST, port: this.port, enableReadyCheck: false, retryStrategy: () => 10 });
    redis.on("error", () => {});
    await eventually(() => holds(redis), { deadlineMs: LOAD_MS, what });
    redis.disconnect();
  }

  /** Also kills the child that may be rewriting the append-only file, as a power cut would. */
  async kill(): Promise<void> {
    const { server } = this;
    if (server === undefined) return;
    const children = await Bun.file(`/proc/${server.pid}/task/${server.pid}/children`).text();
    for (const child of children.split(" ").filter((pid) => pid !== "")) process.kill(Number(child), "SIGKILL");
    server.kill("SIGKILL");
    await server.exited;
  }
}

/** Resolves with the port once the server answers. */
export async function startRedis(stage: Stage, persistence: Persistence): Promise<number> {
  const redis = new RedisServer(stage, persistence);
  await redis.start();
  return redis.port;
}

/** The ports of independent servers that the stage's workloads share. */
export function redisPorts(stage: Stage, persistence: Persistence, length = 1): Promise<number[]> {
  return stage.once(`${length} Redis, ${persistence}`, () =>
    Promise.all(Array.from({ length }, () => startRedis(stage, persistence))),
  );
}
