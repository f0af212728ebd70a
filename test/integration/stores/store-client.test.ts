/** The JavaScript client's stores on real nodes: through a leader's crash and a restore, with grants, and beside Redis. */
import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { connect } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

const DEADLINE = { deadlineMs: 120_000, intervalMs: 20 };
const ROUNDS = 600;
const range = (length: number) => Array.from({ length }, (_, at) => at);
const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

test("when the store's leader is killed, every call and message takes effect once, and a listener keeps up", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  const urls = nodes.ids.map((id) => nodes.url(id));
  await using first = connect(urls, { timeoutMs: 60_000 });
  await using second = connect(urls, { timeoutMs: 60_000, transport: "http" });
  const store = first.store<number>("bank");
  const listener = await second.store<number>("bank").listen(() => {}, { onError() {} });
  for (const client of [first, second]) {
    const own = client.store("bank");
    const options = { concurrency: 16, visibilityMs: 5_000, onError() {} };
    client.queue("bank").work((_, job) => own.transaction().increment("handled").ack(job).commit(), options);
  }
  let next = 0;
  const counts: number[] = [];
  const caller = async (client = first): Promise<void> => {
    while (next < ROUNDS) {
      const round = next++;
      await Promise.all([
        store.increment("counted").then((count) => (counts[round] = count)),
        client.store<number>("bank").update("updated", (n = 0) => n + 1),
        client.store("bank").transaction().set(`round:${round}`, round).publish("bank", round).commit(),
      ]);
    }
  };
  const { groups } = await first.status();
  const calls = Promise.all(range(16).map((at) => caller(at % 2 === 0 ? first : second)));
  await eventually(() => next > ROUNDS / 3, { ...DEADLINE, intervalMs: 1, what: "a third of the rounds" });
  expect(next).toBeLessThan(ROUNDS);
  await nodes.kill(groups[1 + shardOf("bank", groups.length - 1)]!.leader!);
  await calls;
  await eventually(async () => (await first.queue("bank").stats()).acked === ROUNDS, { ...DEADLINE, what: "the acks" });

  expect(counts).toEqual(range(ROUNDS).map((round) => round + 1));
  expect(await store.get("updated")).toBe(ROUNDS);
  expect(await store.get("handled")).toBe(ROUNDS);
  await eventually(() => listener.values.get("handled") === ROUNDS, { ...DEADLINE, what: "the listener" });
  const listed = await Array.fromAsync(store.list(), ({ key, value }) => [key, value] as const);
  expect(listener.values).toEqual(new Map(listed));
}, 300_000);

test("after a restore, a listener gets the net changes back to the backup's state", async () => {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  await using client = connect(nodes.url("node1"), { timeoutMs: 60_000, onClusterReplaced() {} });
  const store = client.store<string>("flags");
  await Promise.all(["kept", "changed", "deleted"].map((key) => store.set(key, "old")));
  const file = join(nodes.directory, "backup");
  expect((await cli(["backup", file, "--url", nodes.url("node1")])).code).toBe(0);
  await Promise.all([store.set("changed", "new"), store.delete("deleted"), store.set("added", "new")]);
  const calls: object[] = [];
  await store.listen((changes) => calls.push(Object.fromEntries(changes.map(({ key, value }) => [key, value]))), {
    onError() {},
  });

  await nodes.kill("node1");
  rmSync(nodes.node("node1").dataDirectory, { recursive: true });
  expect((await cli(["restore", file, "--data", nodes.node("node1").dataDirectory])).code).toBe(0);
  nodes.startNode("node1");
  await eventually(() => calls.length === 2, { ...DEADLINE, what: "the net changes" });
  expect(calls[1]).toStrictEqual({ changed: "old", deleted: "old", added: undefined });
}, 300_000);

test("a missing grant fails only the transaction that needs it", async () => {
  await using nodes = await ProcessCluster.start({ size: 1, tokens: "require" });
  await nodes.ready("node1");
  const body = { role: "writer", allow: ["stores:s", "queues:mine"] };
  const { token } = success(await nodes.client("node1").call<{ token: string }>("POST", "/tokens", { body }));
  await using client = connect(nodes.url("node1"), { token });
  const calls = ["mine", "theirs", "mine"].map((queue) =>
    failure(client.store("s").transaction().increment("n").publish(queue, 1).commit()),
  );
  expect(await Promise.all(calls)).toMatchObject([{ duplicate: false }, { code: "forbidden" }, { duplicate: false }]);
}, 120_000);

test.if(has("redis-server"))(
  "with the queues in Redis, calls go to the store's leader, and only a transaction with an effect is refused",
  async () => {
    await using redis = await RedisServer.start();
    await using nodes = await ProcessCluster.start({ size: 3, flags: ["--queue-store=redis", `--redis=${redis.url}`] });
    await nodes.featureLevelRaised();
    let lastUrl = "";
    const recording = (url: string, init?: RequestInit): Promise<Response> => {
      if (url.includes("/store/")) lastUrl = url;
      return fetch(url, init);
    };
    await using client = connect(nodes.url("node1"), { transport: "http", fetch: recording as never });
    const store = client.store("s");
    const calls = [store.increment("n"), store.transaction().increment("n").publish("q", 1).commit()];
    expect(await Promise.all(calls.map(failure))).toMatchObject([1, { message: expect.stringContaining("Redis") }]);
    const reachesLeader = async (name: string): Promise<boolean> => {
      const { groups } = await client.status();
      await client.store(name).get("n");
      return lastUrl.startsWith(nodes.url(groups[1 + shardOf(name, groups.length - 1)]!.leader!));
    };
    for (const name of ["a", "b", "c", "d"]) await eventually(() => reachesLeader(name), { ...DEADLINE, what: name });
  },
  300_000,
);
