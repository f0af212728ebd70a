// Flows that are added as JSON (rule J9), and the report of duplicates.
import { describe, expect, test } from "bun:test";
import { limits } from "../../../src/core/kernel/limits.ts";
import { RawJson } from "../../../src/library/client/index.ts";
import { failure } from "../../support/jobs/bullmq-app.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

const chain = (levels: number, leaf: object = {}): object =>
  levels === 1 ? leaf : { children: [chain(levels - 1, leaf)] };
const many = (length: number): object[] => Array.from({ length }, () => ({}));

describe("a flow", () => {
  test("runs each parent after its children, with their results", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addFlow", { id: "book", children: [{ queue: "parts", id: "part", children: [{ id: "page" }] }] });
    for (const [id, result] of [
      ["page", 1],
      ["part", 2],
    ] as const) {
      expect(await jobs.stateOf("book")).toBe("waiting_children");
      const held = await jobs.take({ queue: "parts" });
      expect(held.id).toBe(id);
      await jobs.call("complete", { queue: "parts", ...held, result });
    }
    expect(await jobs.stateOf("book")).toBe("waiting");
    expect((await jobs.call("children", { id: "book" })).children).toEqual([
      { queue: "bull:parts", id: "part", result: 2 },
    ]);
  });

  test.each([
    ["wait", "waiting_children", undefined],
    ["fail", "waiting", "failParentOnFailure"],
    ["ignore", "waiting_children", "ignoreDependencyOnFailure"],
    ["remove", "waiting_children", "removeDependencyOnFailure"],
    ["continue", "waiting", "continueParentOnFailure"],
  ] as const)("with on_failure %s leaves the parent %s, as BullMQ's option does", async (effect, state, option) => {
    await using jobs = new JsonJobs();
    const children = [{ queue: "parts", id: "a", on_failure: effect }, { queue: "parts" }];
    await jobs.call("addFlow", { id: "book", children });
    await jobs.call("fail", { queue: "parts", ...(await jobs.take({ queue: "parts" })) });
    expect(await jobs.stateOf("book")).toBe(state);
    const { options } = await jobs.call("get", { queue: "parts", id: "a" });
    expect(Object.keys(options).find((name) => name.endsWith("OnFailure"))).toBe(option);
  });

  test("gives its children the root's prefix", async () => {
    await using jobs = new JsonJobs();
    const { id, ids } = await jobs.call("addFlow", { queue: "shop:ship", children: [{ queue: "charge" }] });
    expect((await jobs.call("get", { queue: "shop:charge", id: ids[1] })).parent).toEqual({ queue: "shop:ship", id });
  });

  test("keeps the data of its deepest job byte for byte", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("addFlow", {
      ...chain(limits.maxFlowDepth, { id: "leaf", data: RawJson.from("12345678901234567890") }),
    });
    expect(await jobs.cluster.call("jobs.get", { queue: "mail", id: "leaf" })).toMatchObject({
      data: { text: "12345678901234567890" },
    });
  });

  test("takes null for an absent field at any level", async () => {
    await using jobs = new JsonJobs();
    const unset = { id: null, backoff: { delay: 1, jitter: null }, children: null };
    expect((await jobs.call("addFlow", { ...chain(3, { children: [{ ...unset }, { ...unset }] }) })).ids).toHaveLength(
      5,
    );
  });

  test("whose root exists adds nothing", async () => {
    await using jobs = new JsonJobs();
    expect((await jobs.call("addFlow", { id: "book", children: [{}] })).duplicate).toBe(false);
    expect(await jobs.call("addFlow", { id: "book", children: [{}] })).toMatchObject({
      id: "book",
      duplicate: true,
      ids: [],
    });
    expect((await jobs.call("stats")).waiting).toBe(1);
  });

  test("whose child exists is refused whole", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { id: "page" });
    const error = await failure(jobs.call("addFlow", { children: [{}, { id: "page" }] }));
    expect(error).toMatchObject({ code: "wrong_job_state", details: { queue: "bull:mail", id: "page" } });
    expect((await jobs.call("browse")).jobs).toHaveLength(1);
  });

  test("is added once for one request id, and reports the same ids", async () => {
    await using jobs = new JsonJobs();
    const flow = { children: many(limits.maxFlowJobs - 1), request_id: "7:1:1" };
    const first = await jobs.call("addFlow", flow);
    expect(await jobs.call("addFlow", flow)).toEqual(first);
    expect((await jobs.call("stats")).waiting).toBe(limits.maxFlowJobs - 1);
  });

  test.each([
    ["20 levels", chain(limits.maxFlowDepth + 1)],
    ["1000 jobs", { children: [{ children: many(500) }, { children: many(500) }] }],
    ["children.0.queue: must have the prefix", { children: [{ queue: "shop:parts" }] }],
    ["children.1.id: occurs twice", { children: [{ id: "a" }, { id: "a" }] }],
    ["children.0.children.0.delay: must be", chain(3, { delay: -1 })],
    ["children.0.children.0.opts: unknown field", chain(3, { opts: {} })],
    ["deduplication: unknown field", { deduplication: { id: "a" } }],
    ["children.0.data: is too large", chain(2, { data: "x".repeat(limits.maxJobBytes) })],
  ])("is refused with %p", async (words, flow) => {
    await using jobs = new JsonJobs();
    expect((await failure(jobs.call("addFlow", { ...flow }))).message).toContain(words);
    expect((await jobs.call("stats")).exists).toBe(false);
  });
});

describe("an add", () => {
  test.each([
    [{ id: "a" }, true],
    [{ deduplication: { id: "a" } }, true],
    [{ delay: 60, deduplication: { id: "a", replace: true } }, false],
    [{}, false],
  ])("that repeats %j reports duplicate: %p", async (job, duplicate) => {
    await using jobs = new JsonJobs();
    expect((await jobs.call("add", job)).duplicate).toBe(false);
    expect((await jobs.call("add", job)).duplicate).toBe(duplicate);
  });

  test("is no duplicate of its own first attempt, and a large batch remembers its duplicates", async () => {
    await using jobs = new JsonJobs();
    await jobs.call("add", { id: "old" });
    const batch = { jobs: [...many(200), { id: "old" }, { id: "new" }, { id: "new" }], request_id: "7:1:1" };
    const first = await jobs.call("addBatch", batch);
    expect(first.duplicates).toEqual([200, 202]);
    expect(await jobs.call("addBatch", batch)).toEqual(first);
  });
});
