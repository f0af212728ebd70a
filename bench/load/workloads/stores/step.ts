/** The CPU time of a transactional step, beside that of a plain message. */
import { driven } from "../../clients/driven.ts";
import type { MessageSetup } from "../../drivers/setups.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, type Load, ours, type Workload } from "../../rounds/workload.ts";
import { nameInOtherShard, threeNodes } from "../../servers/mufakat.ts";
import { cpuSecondsOf, untilQuiet } from "../../servers/usage.ts";
import { filled, SINCE, STORE } from "./systems.ts";

const BYTES = 100;

/** The value is the CPU time of the three nodes and the client for one operation. */
function inCpuTime<Setup>(
  driver: "mufakat.messages" | "stores.steps",
  setupOf: (stage: Stage) => Promise<Setup>,
): Load {
  return async (stage, seconds) => {
    const setup = await setupOf(stage);
    const cpuBefore = cpuSecondsOf(stage.nodePids);
    const sample = await driven({ driver, variant: "mufakat", setup: async () => setup })(stage, seconds);
    await untilQuiet(stage.nodePids, seconds);
    const cpuSeconds = cpuSecondsOf(stage.nodePids) - cpuBefore;
    const value = (1e6 * (cpuSeconds + (sample.clientCpuSeconds ?? 0))) / (sample.operations ?? 0);
    return { ...sample, value, cpuSeconds };
  };
}

const plain = ours(
  "a plain message",
  inCpuTime("mufakat.messages", async (stage): Promise<MessageSetup> => {
    const { ports, data, clients, callers } = await filled(stage, "mufakat", BYTES);
    return { ports, data, clients, callers, queue: "plain", batch: 1 };
  }),
  SINCE,
);

function step(variant: string, routeOf: (stage: Stage) => Promise<string[]>): Contender {
  const load = inCpuTime("stores.steps", async (stage) => {
    const route = await routeOf(stage);
    for (const store of route.slice(1)) await filled(stage, "mufakat", BYTES, store);
    return { ...(await filled(stage, "mufakat", BYTES)), route };
  });
  return ours(variant, load, { ...SINCE, against: plain.name });
}

const steps = [
  step("a step that publishes to its own queue", async () => [STORE]),
  step("a step that publishes to another shard", async (stage) => [
    STORE,
    await nameInOtherShard(await threeNodes(stage), STORE),
  ]),
];

export const stepWorkload: Workload = {
  name: "store-step",
  title: "a step (receive, write, publish and ack), 64 outstanding",
  unit: "CPU µs",
  warmOperations: 30_000,
  details: ["clientMicros", "nodesMicros"],
  contenders: [plain, ...steps],
  targets: steps.map(({ name }) => ({ contender: name, against: [plain.name], ratio: 2.5 })),
};
