import { cleanEnvironment, ProcessCluster, type Program } from "../../../test/support/cluster/process-cluster.ts";
import { onExit } from "../clusters/on-exit.ts";
import { printedPort } from "../printed-port.ts";
import { RedisServer } from "../queue/redis-server.ts";

export type CacheRow =
  | "mufakat"
  | "Redis GET"
  | "Redis GET, auto-pipelining"
  | "Redis client-side tracking"
  | "constant replies";

/** A cache served over HTTP by several processes. A write through one should be visible through the others. */
export interface CacheContender extends AsyncDisposable {
  readonly row: CacheRow;
  readonly ports: readonly number[];
  /** All server processes, including the backing store. */
  readonly pids: readonly number[];
}

const MODES = {
  plain: "Redis GET",
  pipelined: "Redis GET, auto-pipelining",
  tracking: "Redis client-side tracking",
} as const;

export async function startOurs(
  program: Program,
  size: number,
  flags: readonly string[] = [],
): Promise<CacheContender> {
  const cluster = await ProcessCluster.start({ size, program, flags });
  await cluster.leader();
  const ports = cluster.nodes.map((node) => node.clientPort);
  for (const port of ports) await untilServed(port);
  const pids = cluster.nodes.map((node) => node.process?.pid ?? 0);
  return { row: "mufakat", ports, pids, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

/**
 * Starts `size` HTTP processes that share one in-memory Redis. @returns undefined if `redis-server` is not installed
 */
export async function startRedisRoutes(mode: keyof typeof MODES, size: number): Promise<CacheContender | undefined> {
  const redis = await RedisServer.start("nothing");
  if (redis === undefined) return undefined;
  const routes = await Promise.all(
    Array.from({ length: size }, () => startScript("redis-routes.ts", [String(redis.port), mode])),
  );
  return {
    row: MODES[mode],
    ports: routes.map(({ port }) => port),
    pids: [redis.pid, ...routes.map(({ pid }) => pid)],
    async [Symbol.asyncDispose]() {
      for (const route of routes) await route[Symbol.asyncDispose]();
      await redis[Symbol.asyncDispose]();
    },
  };
}

/** Starts `size` HTTP processes that store nothing. Their rate bounds that of any cache behind HTTP. */
export async function startConstantRoutes(size: number, valueBytes: number): Promise<CacheContender> {
  const reply = JSON.stringify({ data: { n: Number.MAX_SAFE_INTEGER, note: "x".repeat(valueBytes) } });
  const routes = await Promise.all(Array.from({ length: size }, () => startScript("constant-route.ts", [reply])));
  return {
    row: "constant replies",
    ports: routes.map(({ port }) => port),
    pids: routes.map(({ pid }) => pid),
    async [Symbol.asyncDispose]() {
      for (const route of routes) await route[Symbol.asyncDispose]();
    },
  };
}

/** Starts a script and waits for it to print its port. */
export async function startScript(name: string, inputs: readonly string[]) {
  const script = Bun.spawn([process.execPath, `${import.meta.dir}/${name}`, ...inputs], {
    stdin: "ignore",
    stdout: "pipe",
    env: { ...cleanEnvironment(), NODE_ENV: "production" },
  });
  const end = onExit(() => script.kill("SIGKILL"));
  return {
    port: await printedPort(script.stdout),
    pid: script.pid,
    async [Symbol.asyncDispose]() {
      script.kill("SIGKILL");
      await script.exited;
      end();
    },
  };
}

/** Waits until the node has joined the cache. */
export async function untilServed(port: number): Promise<void> {
  for (let tries = 0; tries < 600; tries++) {
    const response = await fetch(`http://127.0.0.1:${port}/cache/warm-up-${port}`, {
      method: "POST",
      body: '{"data":0}',
    });
    if (response.ok) return;
    await Bun.sleep(50);
  }
  throw new Error("a node did not join the cache in time");
}
