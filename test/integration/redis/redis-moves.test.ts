import { expect, test } from "bun:test";
import { runCommand } from "../../support/cli/run-command.ts";
import { codeBlocks, readPage } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";
import { openRedisQueues } from "../../support/redis/redis-queues.ts";
import { RedisCluster, replicated, SentinelSet } from "../../support/redis/redis-topologies.ts";
import { bodyOf, message } from "../../unit/core/queue/harness.ts";

const NOW = { max: 10, waitMs: 0, visibilityMs: 600_000 };
const ALL = { prefix: "", after: "", limit: 100 };
const QUEUES = ["a {b} ü", "mail", "orders"];
const YEARLY = { id: "s", cron: "0 0 1 1 *", zone: "UTC", missed: "once", message: message("tick") } as const;

test.if(has("redis-server"))(
  "the data of a single Redis goes on under Sentinel, and in a Cluster after the steps of the manual",
  async () => {
    await using set = await SentinelSet.start({ replicas: 1, sentinels: 1, downAfterMs: 60_000 });
    await using cluster = await RedisCluster.start({ downAfterMs: 60_000 });
    const { queues: single } = await openRedisQueues(set.servers[0]!.url);
    for (const queue of QUEUES) {
      await single.configure(queue, { maxDeliveries: 9 });
      await single.setSchedule(queue, YEARLY);
      const messages = ["held", "first", "second"].map((body) => message(body, { dedupeId: body }));
      await single.publish(queue, [...messages, message("later", { delayMs: 600_000 })]);
    }
    const [held] = await single.receive("orders", { ...NOW, max: 1 });
    await single.close();

    await replicated(set.servers[0]!, 1);
    const primary = await set.failOver();
    await using watched = await openRedisQueues(set.url);
    expect((await watched.queues.receive("orders", { ...NOW, max: 1 })).map(bodyOf)).toEqual(["first"]);
    const figures = (await watched.queues.list(ALL)).map(({ oldestReadyMs: _age, ...rest }) => rest);
    expect(figures.map(({ queue }) => queue)).toEqual(QUEUES);
    await watched.queues.close();

    const steps = codeBlocks(readPage("docs/operating/redis.md"), "sh")
      .at(-1)!
      .code.replaceAll("old.example:6379", `127.0.0.1:${primary.port}`)
      .replaceAll("new.example:6379", `127.0.0.1:${cluster.servers[0]!.port}`);
    const { code, stdout, stderr } = await runCommand(["sh", "-ec", steps]);
    expect(code, stdout + stderr).toBe(0);
    const counts = [...stdout.matchAll(/^(?:127\.0\.0\.1:\d+: )?(\d+)$/gm)].map(([, count]) => Number(count));
    expect(counts).toHaveLength(4);
    expect(counts[0]! + counts[1]! + counts[2]!).toBe(counts[3]!);

    await using moved = await openRedisQueues(cluster.url);
    const { queues } = moved;
    expect(await queues.list(ALL)).toMatchObject(figures);
    expect(await queues.settle("orders", [held!.receipt], { type: "ack" })).toEqual(["done"]);
    expect(await queues.publish("orders", [message("x", { dedupeId: "first" })])).toMatchObject([{ duplicate: true }]);
    expect((await queues.receive("orders", NOW)).map(bodyOf)).toEqual(["second"]);
    expect(await queues.settings("mail")).toMatchObject({ maxDeliveries: 9 });
    await moved.parts.schedules.load();
    expect([...moved.parts.schedules.machine.queues.allSchedules()]).toHaveLength(3);
    const dedupe = "test:{orders}:dedupe:first";
    expect(await (await cluster.placeOf(dedupe)).primary.ask("PTTL", dedupe)).toBePositive();
  },
  180_000,
);
