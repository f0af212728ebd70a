import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { PYTHON_VARIABLES, pythonTools } from "../../../test/support/python/environments.ts";
import { summarizeLatencies } from "../clients/closed-loop.ts";
import { libraryPairs } from "../clients/library.ts";
import { startLineClient } from "../clients/line-client.ts";
import { startRedis } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import { HOST, loopbackUrl } from "../servers/cluster.ts";
import { threeNodes } from "../servers/mufakat.ts";
import { startClient } from "./on-node.ts";

/** Starts Python with the client of the stage's checkout. */
async function startPython(stage: Stage): Promise<(request: unknown) => Promise<number[]>> {
  const command = [pythonTools.program("python"), join(import.meta.dir, "../clients/pairs.py")];
  return startLineClient(stage, command, { ...PYTHON_VARIABLES, PYTHONPATH: join(stage.checkout, "src/python") });
}

function inPython(load: string, addressOf: (stage: Stage) => Promise<string>): Load {
  return async (stage, seconds) => {
    const run = await stage.once("Python", () => startPython(stage));
    const latencies = await run([load, await addressOf(stage), seconds]);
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
