import { structuredBody } from "../clients/body.ts";
import { driven, type DriverName } from "../clients/driven.ts";
import type { CallSetup, InterfaceName, LockSetup } from "../drivers/setups.ts";
import { redisPorts } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import { threeNodes } from "../servers/mufakat.ts";

const nodePorts = async (stage: Stage): Promise<number[]> => (await threeNodes(stage)).ports;

function inPython(driver: DriverName, via: InterfaceName, portsOf = nodePorts): Load {
  const call = { operation: "lock", via, name: "bench", callers: 1, data: structuredBody(100) } as const;
  return driven<CallSetup>({ driver, setup: async (stage) => ({ ...call, ports: await portsOf(stage) }) });
}

const onNode = driven<LockSetup>({
  driver: "mufakat.locks",
  setup: async (stage) => ({ ports: await nodePorts(stage), clients: 1, callers: 1, transport: "http" }),
});

const onRedis = inPython("python.redis", "python", (stage) => redisPorts(stage, "always"));

const python = { needs: ["python3"] } as const;
const blocking = ours("Python", inPython("python.mufakat", "python"), python);

export const pythonWorkload: Workload = {
  name: "python-lock",
  title: "lock + unlock in one thread",
  unit: "/s",
  warmOperations: 1_500,
  contenders: [
    blocking,
    ours("Python with asyncio", inPython("python.mufakat", "asyncio"), python),
    ours("Node over HTTP", onNode, { ...python, against: blocking.name }),
    peer("redis-py, one Redis with appendfsync always", onRedis, {
      needs: ["python3", "redis-server"],
    }),
  ],
};
