import { connect } from "../../../src/library/client/index.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { jsonBodyOfSize } from "../clients/body.ts";
import { HttpClients } from "../clients/http-clients.ts";
import { type Load, ours, type Sample, type Workload } from "../rounds/workload.ts";
import { loopbackUrl } from "../servers/cluster.ts";
import { startMufakat, threeNodes } from "../servers/mufakat.ts";
import { cpuSecondsOf } from "../servers/usage.ts";
import { SECRET } from "./serverless.ts";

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

/** Watches a cluster of its own with 1,000 empty queues. Nothing is published, so nothing is sent to the URL. */
function idleQueues(havePush: boolean): Load {
  return async (stage, seconds) => {
    const pids = await stage.once(`idle, push: ${havePush}`, async () => {
      const cluster = await startMufakat(stage, 3);
      await using client = connect(cluster.ports.map(loopbackUrl));
      const queues = Array.from({ length: stage.sized(1_000) }, (_, i) => client.queue(`idle-${i}`));
      await Promise.all(queues.map((queue) => queue.configure({ maxDeliveries: 3 })));
      if (havePush) await Promise.all(queues.map((queue) => queue.push({ url: loopbackUrl(3000), secret: SECRET })));
      return cluster.pids;
    });
    await stage.once(`the first minute, push: ${havePush}`, () => Bun.sleep(stage.sized(REST_MS)));
    return watch(pids, seconds);
  };
}

export const idlePushWorkload: Workload = {
  name: "idle-push",
  title: "an idle node with 1,000 queues",
  unit: "% of a core",
  contenders: [
    ours("with a push", idleQueues(true), { since: "0.4.0" }),
    ours("without", idleQueues(false), { since: "0.4.0" }),
  ],
};

export const idleWorkloads: readonly Workload[] = [
  { name: "idle", title: "an idle node", unit: "% of a core", contenders: [ours("", idleWith(0))] },
  {
    name: "idle-queues",
    title: "an idle node with 10,000 queues",
    unit: "% of a core",
    contenders: [ours("", idleWith(IDLE_QUEUES))],
  },
];
