import { eventually } from "../../../test/support/eventually.ts";
import { jsonBodyOfSize } from "../clients/body.ts";
import { HttpClients } from "../clients/http-clients.ts";
import { type Load, ours, type Sample, type Workload } from "../rounds/workload.ts";
import { threeNodes } from "../servers/mufakat.ts";
import { cpuSecondsOf } from "../servers/usage.ts";

export const IDLE_QUEUES = 10_000;
/** A new process spends its first minute compiling the code that an idle node runs. */
const REST_MS = 60_000;

/** Watches three nodes whose queues have one message each. The value is the mean node's share of a core. */
export function idleWith(queues: number): Load {
  return async (stage, seconds) => {
    const { ports, pids } = await threeNodes(stage);
    await stage.once(`${queues} queues`, async () => {
      using clients = await HttpClients.open(ports, 64);
      // A new cluster on a busy machine may time out. A second message in a queue does not change the result.
      await clients.share(stage.sized(queues), (connection, i) =>
        eventually(() => connection.call("POST", `/queue/idle-${i}`, jsonBodyOfSize(100)), { what: "a publish" }),
      );
    });
    await stage.once("the first minute", () => Bun.sleep(stage.sized(REST_MS)));
    return watch(pids, seconds);
  };
}

async function watch(pids: readonly number[], seconds: number): Promise<Sample> {
  const before = cpuSecondsOf(pids);
  await Bun.sleep(seconds * 1000);
  return { value: (100 * (cpuSecondsOf(pids) - before)) / seconds / pids.length };
}

export const idleWorkloads: readonly Workload[] = [
  { name: "idle", title: "an idle node", unit: "% of a core", contenders: [ours("", idleWith(0))] },
  {
    name: "idle-queues",
    title: "an idle node with 10,000 queues",
    unit: "% of a core",
    contenders: [ours("", idleWith(IDLE_QUEUES))],
  },
];
