import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { connect } from "../../../src/library/client/index.ts";
import { cleanEnvironment } from "../../../test/support/cluster/process-cluster.ts";
import { PYTHON_VARIABLES, pythonTools } from "../../../test/support/python/environments.ts";
import { summarizeLatencies } from "../clients/closed-loop.ts";
import { libraryPairs } from "../clients/library.ts";
import { startRedis } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import { HOST, loopbackUrl } from "../servers/cluster.ts";
import { threeNodes } from "../servers/mufakat.ts";
import { startClient } from "./on-node.ts";

type Run = (load: string, address: string, seconds: number) => Promise<number[]>;

/** Starts Python with the client of the stage's checkout. It lives as long as the stage. */
async function startPython(stage: Stage): Promise<Run> {
  const child = Bun.spawn([pythonTools.program("python"), join(import.meta.dir, "../clients/pairs.py")], {
    env: { ...cleanEnvironment(), ...PYTHON_VARIABLES, PYTHONPATH: join(stage.checkout, "src/python") },
    stdio: ["pipe", "pipe", "inherit"],
  });
  stage.clients.defer(() => child.kill());
  const replies = createInterface(Readable.from(child.stdout))[Symbol.asyncIterator]();
  return async (...request) => {
    await child.stdin.write(`${JSON.stringify(request)}\n`);
    await child.stdin.flush();
    const { value, done } = await replies.next();
    if (done === true) throw new Error("The client under Python has ended.");
    return JSON.parse(value) as number[];
  };
}

function inPython(load: string, addressOf: (stage: Stage) => Promise<string>): Load {
  return async (stage, seconds) => {
    const run = await stage.once("Python", () => startPython(stage));
    const latencies = await run(load, await addressOf(stage), seconds);
    return summarizeLatencies(latencies, latencies.reduce((sum, each) => sum + each, 0) / 1000);
  };
}

const nodeUrls = async (stage: Stage): Promise<string> => (await threeNodes(stage)).ports.map(loopbackUrl).join();
const redisUrl = async (stage: Stage): Promise<string> =>
  `redis://${HOST}:${await stage.once("Redis for Python", () => startRedis(stage, "always"))}`;

const onBun: Load = async (stage, seconds) => {
  const open = async () => stage.clients.use(connect(await nodeUrls(stage), { transport: "http" }));
  return libraryPairs(await stage.once("the client over HTTP", open), 1, seconds);
};

const onNode: Load = async (stage, seconds) =>
  (await stage.once("the client under Node, over HTTP", () => startClient(stage, "http")))("libraryPairs", 1, seconds);

const python = { since: "0.4.0", needs: ["python3"] } as const;
const blocking = ours("Python", inPython("blocking", nodeUrls), python);

export const pythonWorkload: Workload = {
  name: "python-lock",
  title: "lock + unlock in one thread",
  unit: "/s",
  contenders: [
    blocking,
    ours("Python with asyncio", inPython("asyncio", nodeUrls), python),
    ours("Bun over HTTP", onBun, { ...python, against: blocking.name }),
    ours("Node over HTTP", onNode, { ...python, against: blocking.name }),
    peer("redis-py, one Redis with appendfsync always", inPython("redis", redisUrl), {
      needs: ["python3", "redis-server"],
    }),
  ],
};
