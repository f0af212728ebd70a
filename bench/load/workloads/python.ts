import { join } from "node:path";
import { PYTHON_VARIABLES, pythonTools } from "../../../test/support/python/environments.ts";
import { summarizeLatencies } from "../clients/closed-loop.ts";
import { driven } from "../clients/driven.ts";
import { type LineClient, startLineClient } from "../clients/line-client.ts";
import type { LockSetup } from "../drivers/setups.ts";
import { startRedis } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import { threeNodes } from "../servers/mufakat.ts";

/** Starts Python with the client of the stage's checkout. */
async function startPython(stage: Stage): Promise<LineClient<number[]>> {
  const command = [pythonTools.program("python"), join(import.meta.dir, "../drivers/pairs.py")];
  return startLineClient(stage, command, { ...PYTHON_VARIABLES, PYTHONPATH: join(stage.checkout, "src/python") });
}

function inPython(load: string, addressOf: (stage: Stage) => Promise<string>): Load {
  return async (stage, seconds) => {
    const client = await stage.once("Python", () => startPython(stage));
    const latencies = await client.ask([load, await addressOf(stage), seconds]);
    return summarizeLatencies(latencies, latencies.reduce((sum, each) => sum + each, 0) / 1000);
  };
}

const nodeUrls = async (stage: Stage): Promise<string> => (await threeNodes(stage)).ports.map(loopbackUrl).join();
const redisUrl = async (stage: Stage): Promise<string> =>
  `redis://${HOST}:${await stage.once("Redis for Python", () => startRedis(stage, "always"))}`;

const onNode = driven<LockSetup>({
  driver: "mufakat.locks",
  setup: async (stage) => ({ ports: (await threeNodes(stage)).ports, clients: 1, callers: 1, transport: "http" }),
});

const python = { needs: ["python3"] } as const;
const blocking = ours("Python", inPython("blocking", nodeUrls), python);

export const pythonWorkload: Workload = {
  name: "python-lock",
  title: "lock + unlock in one thread",
  unit: "/s",
  warmOperations: 1_500,
  contenders: [
    blocking,
    ours("Python with asyncio", inPython("asyncio", nodeUrls), python),
    ours("Node over HTTP", onNode, { ...python, against: blocking.name }),
    peer("redis-py, one Redis with appendfsync always", inPython("redis", redisUrl), {
      needs: ["python3", "redis-server"],
    }),
  ],
};
