import { expect, test } from "bun:test";
import { shardOf } from "../../../../src/core/ring/shard-of.ts";
import { RawJson } from "../../../../src/library/client/index.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";
import { completeNextJob } from "../../../support/jobs/settle-jobs.ts";

const HEALTHY = { a: "ok", b: "ok", c: "ok" } as const;
const shown = (id: string) => ({ id, state: "waiting", data: RawJson.from("{}"), options: RawJson.from("{}") });

test("an add keeps its request id when it moves to another node", async () => {
  const { cluster, end, sent, outputs } = scripted({ ...HEALTHY, a: "outcome_unknown" });
  outputs["jobs.add"] = { id: "1", after: "0" };
  expect(await end(cluster.jobQueue("q").add("n", {}))).toEqual({ id: "1", after: "0" });
  const [first, last] = [sent[0]!, sent.at(-1)!];
  expect(last.node).not.toBe(first.node);
  expect(first.input["request_id"]).toBeString();
  expect(last.input["request_id"]).toBe(first.input["request_id"]);
});

test.each([
  ["mail", "bull"],
  ["shop:eu:mail", "shop:eu"],
])("a request for %s goes to the leader of the prefix %s", async (queue, prefix) => {
  const { cluster, end, sent, announce, outputs } = scripted({ ...HEALTHY }, { followLeaders: true });
  outputs["jobs.get"] = shown("1");
  await end(cluster.status());
  const shards = Array.from({ length: 64 }, (_, at) => ({ leader: at === shardOf(prefix, 64) ? "b" : "a", term: 9 }));
  for (let round = 0; round < 3; round++) {
    for (const send of announce.values()) send({ groups: [{ leader: "a", term: 9 }, ...shards] });
    await end(cluster.jobQueue(queue).get("1"));
  }
  expect(sent.at(-1)!.node).toBe("b");
});

test("search drops a job that a later reply repeats, and goes on after an empty reply", async () => {
  const { cluster, end, outputs } = scripted({ ...HEALTHY });
  const replies = [
    { jobs: ["1", "2"].map(shown), next: "x" },
    { jobs: [], next: "y" },
    { jobs: ["2", "3"].map(shown) },
  ];
  outputs["jobs.search"] = () => replies.shift();
  expect(await end(Array.fromAsync(cluster.jobQueue("q").search(), ({ id }) => id))).toEqual(["1", "2", "3"]);
});

test("result passes each reply's cursor to the next step", async () => {
  const { cluster, end, outputs, sent } = scripted({ ...HEALTHY });
  const replies = [
    { ...shown("1"), after: "5" },
    { id: "1", state: "completed", result: RawJson.from("7"), removed: true },
  ];
  outputs["jobs.get"] = () => replies.shift();
  expect(await end(cluster.jobQueue("q").result({ id: "1", after: "2" }))).toBe(7);
  expect(sent.map(({ input }) => input["after"])).toEqual(["2", "5"]);
});

test("result waits longer than one request can", async () => {
  await using cluster = memoryCluster();
  const jobs = cluster.jobQueue("q");
  const delayMs = 5 * libraryLimits.maxJobWaitStepMs;
  const result = jobs.result(await jobs.add("n", {}, { delayMs, removeOnComplete: true }), { waitMs: 2 * delayMs });
  await cluster.advance(delayMs);
  await completeNextJob(cluster, "q", "late");
  expect(await result).toBe("late");
});

test("the client's parse and stringify apply to data and results", async () => {
  await using cluster = memoryCluster({ stringify: String, parse: BigInt });
  const jobs = cluster.jobQueue<bigint, bigint>("q");
  const job = await jobs.add("n", 9007199254740993n);
  await completeNextJob(cluster, "q", RawJson.from("9007199254740995"));
  expect((await jobs.get(job.id))?.data).toBe(9007199254740993n);
  expect(await jobs.result(job)).toBe(9007199254740995n);
});

test.each([
  ["The job's name", [{ to: "ani" }]],
  ["needs data", ["n"]],
  ["delayMs", ["n", {}, { delayMs: -1 }]],
  ["backoff.delayMs", ["n", {}, { backoff: { type: "fixed" } }]],
  ["group", ["n", {}, { group: "g" }]],
])("a refused add says %p", async (words, args) => {
  await using cluster = memoryCluster();
  await expect(cluster.jobQueue("q").add(...(args as [string, unknown]))).rejects.toThrow(words);
});

test("add leaves `duplicate` undefined if the node does not report it", async () => {
  const { cluster, end, outputs } = scripted({ ...HEALTHY });
  outputs["jobs.add"] = { id: "1", after: "0" };
  expect(await end(cluster.jobQueue("q").add("n", {}))).toHaveProperty("duplicate", undefined);
});
