import { encodeCommand } from "../../src/queue/codec.ts";
import type { QueueCommand } from "../../src/queue/commands.ts";
import { QueueMachine } from "../../src/queue/queue-machine.ts";
import { shardOf } from "../../src/ring/shard-of.ts";
import { Metrics } from "../../src/server/telemetry/metrics.ts";
import { embeddedSource } from "../../src/server/queues/metrics/queue-sources.ts";
import { QueueSurvey } from "../../src/server/queues/metrics/queue-survey.ts";
import { appOver } from "../../test/support/http/app.ts";
import {
  emptyStatistics,
  groupStatus,
  ScriptedControlGroup,
} from "../../test/support/engine/scripted-control-group.ts";
import { queueMetrics } from "../../src/server/queues/metrics/queue-metrics.ts";

/**
 * Measures a scrape, and the survey that it may start, on a node that leads 10,000 queues with backlogs and has served
 * every route on both transports. It reports CPU time, which other processes disturb less than elapsed time.
 */

const QUEUES = 10_000;
const SHARDS = 8;
const ROUNDS = 300;
const message = {
  body: new Uint8Array(100),
  delayMs: 0,
  priority: 0,
  dedupeId: undefined,
  groupKey: undefined,
  expiresMs: 0,
};

function filledShard(shard: number): QueueMachine {
  const machine = new QueueMachine();
  let index = 0;
  const apply = (command: QueueCommand): void => {
    const payload = encodeCommand({ ingress: 7, sequence: ++index, floor: index, idempotencyKey: undefined, command });
    machine.apply({ index, kind: "command", leaseTimeMs: index, payload }, () => {});
  };
  apply({ type: "registerIngress", node: "node1" });
  for (let i = 0; i < QUEUES; i++) {
    const queue = `orders-${i}`;
    const messages = Array.from({ length: 1 + (i % 7) }, () => message);
    if (shardOf(queue, SHARDS) === shard) apply({ type: "publish", queue, wallMs: i, messages });
  }
  return machine;
}

async function measure(name: string, work: () => Promise<unknown>): Promise<void> {
  const before = process.cpuUsage();
  for (let round = 0; round < ROUNDS; round++) await work();
  const { user, system } = process.cpuUsage(before);
  console.log(`${name}: ${((user + system) / 1000 / ROUNDS).toFixed(2)} ms of CPU`);
}

const shards = Array.from({ length: SHARDS }, (_, shard) => ({ machine: filledShard(shard), leads: () => true }));
const queueSurvey = new QueueSurvey(embeddedSource(shards, Date.now), 100);
const group = new ScriptedControlGroup();
group.shards = shards.map((_, shard) => groupStatus(shard + 1));
const { http } = appOver(group);
for (const { operation } of http.routes) http.route("WS", operation);
for (const route of http.routes) route.observe(200, 1);
const metrics = new Metrics({ status: () => group.status(), statistics: () => emptyStatistics, http }, [
  queueMetrics(() => ({ queues: 0, messages: 0, bytes: 0, inFlight: 0, receivers: 0 }), queueSurvey),
]);

await measure(`a survey of ${QUEUES} queues`, () => queueSurvey.refresh());
await measure(`a scrape of ${(await metrics.text()).split("\n").length} lines`, async () =>
  Buffer.from(await metrics.text()),
);
