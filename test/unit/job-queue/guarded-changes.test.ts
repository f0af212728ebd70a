// A removal spares the children that a parent waits for, and a change can check the job's version (rule J14).
import { describe, expect, test } from "bun:test";
import type { FlowJob } from "bullmq";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

const node = (id: string, queueName: string, children?: FlowJob[], opts = {}): FlowJob => ({
  name: id.replace(/\d+$/, ""),
  queueName,
  opts: { jobId: id, ...opts },
  ...(children && { children }),
});

/** Adds orders to the queue `ship`, each of which waits for a payment in `mail`, and declines the payments. */
async function declinedOrders(jobs: JsonJobs, count: number, opts = {}): Promise<void> {
  const flows = jobs.bullmq.flows();
  for (let at = 0; at < count; at++) {
    await flows.add(node(`order${at}`, "ship", [node(`pay${at}`, "mail", undefined, opts)]));
    await jobs.call("fail", { ...(await jobs.take()), reason: "declined" });
  }
}

async function removeAll(jobs: JsonJobs, input: object) {
  const total = { count: 0, skipped: 0, awaited: 0 };
  for (let after: string | undefined; ;) {
    const reply = await jobs.call("removeMatches", { ...input, after });
    for (const key of ["count", "skipped", "awaited"] as const) total[key] += reply[key] ?? 0;
    if ((after = reply.next) === undefined) return total;
  }
}

const orders = (jobs: JsonJobs) => jobs.call("stats", { queue: "ship" });

describe("a child for which its parent waits", () => {
  test("is not removed, and the refusal names the field that would remove it", async () => {
    await using jobs = new JsonJobs();
    await declinedOrders(jobs, 1);
    const refusal = await jobs.call("remove", { id: "pay0" }).catch((error) => error);
    expect(refusal).toMatchObject({ code: "wrong_job_state", details: { needs: "let_parent_run" } });
    expect(await orders(jobs)).toMatchObject({ waiting: 0, waiting_children: 1 });
  });

  test.each([true, false])("is left and counted by a removal of all matches (dry run: %p)", async (dry_run) => {
    await using jobs = new JsonJobs();
    await declinedOrders(jobs, 3);
    await jobs.call("add");
    await jobs.call("fail", { ...(await jobs.take()), reason: "declined" });
    expect(await removeAll(jobs, { error: "declined", dry_run })).toEqual({ count: 1, skipped: 3, awaited: 3 });
    expect(await orders(jobs)).toMatchObject({ waiting: 0, waiting_children: 3 });
  });

  test.each([
    ["remove", { id: "pay0" }],
    ["removeMatches", { error: "declined" }],
  ])("goes with %s and let_parent_run, and the parent's log says so", async (verb, input) => {
    await using jobs = new JsonJobs();
    await declinedOrders(jobs, 1);
    await jobs.call(verb, { ...input, let_parent_run: true });
    expect(await orders(jobs)).toMatchObject({ waiting: 1 });
    const { rows } = await jobs.call("logs", { queue: "ship", id: "order0" });
    expect(rows).toEqual([expect.stringContaining("bull:mail:pay0")]);
  });

  test("is removed by BullMQ's own call, as on Redis", async () => {
    await using jobs = new JsonJobs();
    await declinedOrders(jobs, 1);
    await jobs.bullmq.queue().remove("pay0");
    expect(await orders(jobs)).toMatchObject({ waiting: 1 });
  });
});

test.each(["ignoreDependencyOnFailure", "failParentOnFailure", "removeDependencyOnFailure"])(
  "a failed child with %s no longer holds up its parent, and is removed",
  async (option) => {
    await using jobs = new JsonJobs();
    await declinedOrders(jobs, 2, { [option]: true });
    expect(await removeAll(jobs, { error: "declined" })).toEqual({ count: 2, skipped: 0, awaited: 0 });
  },
);

describe("removing all matching parents", () => {
  test("removes their children too", async () => {
    await using jobs = new JsonJobs();
    await declinedOrders(jobs, 3);
    expect(await removeAll(jobs, { queue: "ship", name: "order" })).toMatchObject({ count: 3 });
    expect(await jobs.call("stats")).toMatchObject({ failed: 0 });
  });

  test("leaves a parent whose child is running", async () => {
    await using jobs = new JsonJobs();
    await jobs.bullmq.flows().add(node("order0", "ship", [node("pay0", "mail")]));
    await jobs.take();
    expect(await removeAll(jobs, { queue: "ship", name: "order" })).toEqual({ count: 0, skipped: 1, awaited: 0 });
  });

  test("works through flows that are larger than one step", async () => {
    await using jobs = new JsonJobs();
    const flows = jobs.bullmq.flows();
    for (const flow of [1, 2, 3]) {
      const children = Array.from({ length: 900 }, (_, at) => node(`pay${flow * 1_000 + at}`, "mail"));
      await flows.add(node(`order${flow}`, "ship", children));
    }
    expect(await removeAll(jobs, { queue: "ship", name: "order" })).toEqual({ count: 3, skipped: 0, awaited: 0 });
    expect(await jobs.call("stats")).toMatchObject({ waiting: 0 });
  });

  test("fails a parent that has lost some children before a running one stopped its removal", async () => {
    await using jobs = new JsonJobs();
    const children = Array.from({ length: 1_500 }, (_, at) => node(`pay${at}`, at < 1_499 ? "idle" : "mail"));
    await jobs.bullmq.flows().add(node("order0", "ship", children));
    const running = await jobs.take();
    expect(await removeAll(jobs, { queue: "ship", name: "order" })).toMatchObject({ count: 0, skipped: 1 });
    await jobs.call("complete", running);
    await removeAll(jobs, { queue: "idle", name: "pay", let_parent_run: true });
    expect((await jobs.call("claim", { queue: "ship" })).jobs).toEqual([]);
    expect(await orders(jobs)).toMatchObject({ failed: 1 });
  });

  test("does not count a matching child as left if its parent matches in another step", async () => {
    await using jobs = new JsonJobs();
    const flow = (at: number) => node(`order${at}`, "mail", [node(`order${10_000 + at}`, "mail")]);
    await jobs.bullmq.flows().addBulk(Array.from({ length: 1_200 }, (_, at) => flow(at)));
    for (const dry_run of [true, false]) {
      expect(await removeAll(jobs, { name: "order", dry_run })).toEqual({ count: 1_200, skipped: 0, awaited: 0 });
    }
    expect(await jobs.call("stats")).toMatchObject({ waiting: 0, waiting_children: 0 });
  });
});

describe("if_version", () => {
  const versionOf = async (jobs: JsonJobs): Promise<string> => (await jobs.call("get", { id: "a" })).version;
  const codeOf = (call: Promise<unknown>) =>
    call.then(
      () => "done",
      (error) => error.code,
    );

  test("lets only one of two concurrent corrections through", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { id: "a", data: 0 });
    const if_version = await versionOf(jobs);
    const codes = await Promise.all([1, 2].map((data) => codeOf(jobs.call("setData", { id: "a", data, if_version }))));
    expect(codes).toEqual(["done", "version_mismatch"]);
    expect((await jobs.call("get", { id: "a" })).data).toBe(1);
  });

  test.each([
    ["setData", { data: 1 }],
    ["retry", {}],
    ["remove", {}],
    ["promote", {}],
    ["cancel", {}],
  ])("refuses %s of a job that has failed once more", async (verb, input) => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { id: "a" });
    await jobs.call("fail", { ...(await jobs.take()), reason: "no" });
    const if_version = await versionOf(jobs);
    await jobs.call("retry", { id: "a", if_version });
    await jobs.call("fail", { ...(await jobs.take()), reason: "no" });
    expect(await codeOf(jobs.call(verb, { id: "a", if_version, ...input }))).toBe("version_mismatch");
  });

  test("outlasts progress, and an edit returns the version for the next change", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { id: "a" });
    const held = await jobs.take();
    const if_version = await versionOf(jobs);
    await jobs.call("extend", { ...held, progress: 50 });
    const { version } = await jobs.call("setData", { id: "a", data: 1, if_version });
    expect(version).toBe(await versionOf(jobs));
  });

  test("does not refuse the retry of the request that has changed the job", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { id: "a" });
    const input = { id: "a", data: 1, if_version: await versionOf(jobs), request_id: "1:1:1" };
    const first = await jobs.call("setData", input);
    expect(await jobs.call("setData", input)).toEqual(first);
  });
});

test("a message is dropped only in the state that the request names", async () => {
  await using jobs = new JsonJobs();
  const { id } = await jobs.cluster.queue("q").publish(1);
  const drop = (state: "dead" | "ready") => jobs.cluster.call("queues.drop", { queue: "q", id, state });
  expect(await drop("dead").catch((error) => error.code)).toBe("not_found");
  expect(await drop("ready")).toMatchObject({ status: "dropped" });
});
