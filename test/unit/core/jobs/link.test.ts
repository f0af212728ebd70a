/** Tests `JobLink` and the node's handlers for it, on the in-memory cluster. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { JobLink } from "../../../../src/library/bullmq/link.ts";
import type { Cluster } from "../../../../src/library/client/cluster.ts";
import { MufakatError } from "../../../../src/library/client/errors.ts";
import { jobCommands } from "../../../../src/core/jobs/batch.ts";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { Attachment } from "../../../../src/api/binary-frame.ts";
import { decode } from "../../../../src/core/machine/variants.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { add, claim, commands, finish, queryInput } from "../../../support/jobs/sample-jobs.ts";

let cluster: MemoryCluster;
beforeEach(() => void (cluster = memoryCluster()));
afterEach(() => cluster.close());

/** Creates a link that records its `jobs.execute` requests, and lets `refuse` fail them. */
function watchedLink(refuse: (sent: readonly JobCommand[]) => string | undefined = () => undefined) {
  const requests: string[] = [];
  const call = async (name: "jobs.execute", input: ReturnType<typeof commands>) => {
    if ((name as string) !== "jobs.execute") return await cluster.call(name, input);
    const sent = decode(jobCommands, (input.commands as unknown as Attachment).bytes);
    requests.push(sent.map(({ type }) => type).join());
    const code = refuse(sent);
    if (code !== undefined) {
      const outcome = code === "no_connection" ? "unknown" : "definite";
      throw new MufakatError(code as "forbidden", code, {
        outcome,
        retryable: /no_connection|limit|disk_full/.test(code),
      });
    }
    return await cluster.call(name, input);
  };
  return { link: new JobLink({ call } as Pick<Cluster, "call">, "bull"), requests };
}

const countsOf = async (link: JobLink) =>
  (await link.query({ type: "counts", queue: "q", dueBeforeMs: undefined, priorities: [] })).counts;

test("commands of one kind share a request, keep their order, and precede a later query", async () => {
  const { link, requests } = watchedLink();
  const pause = { type: "pause", queue: "q", paused: true } as const;
  for (const command of [add("q"), add("q"), claim("q"), finish("q", "1", "completed"), pause])
    void link.execute(command);
  expect(await countsOf(link)).toMatchObject({ waiting: 1, completed: 1 });
  expect(requests).toEqual(["add,add", "claim,finish", "pause"]);
});

test("sendNow overtakes a request for another job, but not one for the same job", async () => {
  const { link, requests } = watchedLink();
  await Promise.all([add("q"), add("q"), claim("q"), claim("q")].map((command) => link.execute(command)));
  const sent = ["1", "2", "1"].map((id) => {
    void link.execute(finish("q", id, "completed"));
    link.sendNow();
    return requests.length;
  });
  expect([sent, (await countsOf(link)).completed, requests.length]).toEqual([[3, 4, 4], 2, 5]);
});

test("a shard stops at large results, and the link sends the other commands again", async () => {
  const { link, requests } = watchedLink();
  const data = Buffer.alloc(limits.maxAnswerBytes / 2, "1");
  await Promise.all([1, 2, 3].map(() => link.execute(add("q", { data }))));
  const results = await Promise.all([1, 2, 3].map(() => link.execute(claim("q"))));
  expect(results).toMatchObject(["1", "2", "3"].map((id) => ({ jobs: [{ id }] })));
  expect(requests).toEqual(["add", "add", "add", "claim,claim,claim", "claim"]);
});

test("whenAnswered waits for the commands that are sent again after sendNow has overtaken them", async () => {
  const { link } = watchedLink();
  const data = Buffer.alloc(limits.maxAnswerBytes / 2, "1");
  await Promise.all(Array.from({ length: 6 }, () => link.execute(add("q", { data }))));
  let claimed = 0;
  for (let count = 0; count < 6; count++) void link.execute(claim("q")).then(() => claimed++);
  link.sendNow();
  void link.execute(add("other"));
  link.sendNow();
  await link.whenAnswered();
  expect(claimed).toBe(6);
});

test("a command without a grant does not fail those that shared its request", async () => {
  const { link } = watchedLink((sent) => (JSON.stringify(sent).includes("foreign") ? "forbidden" : undefined));
  const ends = await Promise.allSettled([add("q"), add("foreign"), add("q")].map((command) => link.execute(command)));
  expect(ends.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
});

test("a job ends on a full disk, without the claim of the next (rule R9)", async () => {
  const { link } = watchedLink((sent) => (sent.some((each) => "next" in each && each.next) ? "disk_full" : undefined));
  await Promise.all([add("q"), add("q"), claim("q")].map((command) => link.execute(command)));
  const next = { tokens: ["u"], lockMs: 1_000 };
  await link.execute(Object.assign(finish("q", "1", "completed"), { next }));
  expect(await countsOf(link)).toMatchObject({ waiting: 1, active: 0, completed: 1 });
});

test("the commands that have waited through a request's whole timeout fail with it, and had no effect", async () => {
  const { link, requests } = watchedLink(() => "no_connection");
  const ends = await Promise.allSettled([add("q"), claim("q"), add("q")].map((command) => link.execute(command)));
  expect(ends).toMatchObject(["unknown", "definite", "definite"].map((outcome) => ({ reason: { outcome } })));
  expect(requests).toEqual(["add"]);
});

test.each(["limit", "disk_full"] as const)(
  "after %s, the waiting jobs are refused together, and a removal passes",
  async (code) => {
    const { link, requests } = watchedLink(([first]) => (first?.type === "add" ? code : undefined));
    const remove = { type: "remove", queue: "q", id: "1", what: "job" } as const;
    const ends = await Promise.allSettled([add("q"), remove, add("q")].map((command) => link.execute(command)));
    expect(ends.map(({ status }) => status)).toEqual(["rejected", "fulfilled", "rejected"]);
    expect(requests).toEqual(["add", "remove"]);
  },
);

test("a writer's command for metadata cannot pause a queue, which only an operator may", async () => {
  const setMeta = { type: "setMeta", queue: "q", fields: [{ name: "pauses", value: "1" }] } as const;
  const bytes = Buffer.from(commands(setMeta).commands, "base64");
  bytes.write("paused", bytes.indexOf("pauses"));
  const input = { key_prefix: "bull", commands: bytes.toString("base64") };
  await expect(cluster.call("jobs.execute", input)).rejects.toThrow("only the command `pause`");
});

test("a request that is repeated under its id gets its first results (rule Q1)", async () => {
  const input = { ...commands(add("q"), claim("q")), request_id: "7:1:1" };
  expect(await cluster.call("jobs.execute", input)).toEqual(await cluster.call("jobs.execute", input));
  expect(await countsOf(new JobLink(cluster, "bull"))).toMatchObject({ waiting: 0, active: 1 });
});

test("a wait ends with the entry that brings work to its own queue and prefix", async () => {
  const link = new JobLink(cluster, "bull");
  let hasEnded = false;
  const waiting = link.wait({ type: "work", queue: "q", wallMs: Date.now(), knownDueMs: 0 }, 60_000);
  void waiting.then(() => (hasEnded = true));
  await new JobLink(cluster, "other").execute(add("q"));
  await link.execute(add("other"));
  await link.execute({ type: "throttle", queue: "q", forMs: 0 });
  await cluster.idle();
  expect(hasEnded).toBeFalse();
  await link.execute(add("q"));
  expect(await waiting).toMatchObject({ isReady: true });
});

test("a node refuses bytes that are no commands, and a query about all queues", async () => {
  const all = queryInput({ type: "queues", startsWith: "", after: "", limit: 1, wallMs: 0 });
  await expect(cluster.call("jobs.ask", all)).rejects.toThrow("use jobs.list");
  const cut = { key_prefix: "bull", commands: commands(add("q")).commands.slice(0, 8) };
  await expect(cluster.call("jobs.execute", cut)).rejects.toThrow("is not from mufakat/bullmq");
  const large = add("q", { data: Buffer.alloc(limits.maxJobRequestBytes) });
  await expect(new JobLink(cluster, "bull").execute(large)).rejects.toMatchObject({ code: "too_large" });
});

test("the list pages through the job queues of all shards", async () => {
  const prefixes = ["a", "b", "c", "d", "e"];
  for (const prefix of prefixes) await new JobLink(cluster, prefix).execute(add("q"));
  const first = await cluster.call("jobs.list", { limit: 3 });
  const second = await cluster.call("jobs.list", { limit: 3, after: first.next });
  expect([...first.queues, ...second.queues].map(({ queue }) => queue)).toEqual(prefixes.map((each) => `${each}:q`));
  expect(second.next).toBeUndefined();
});
