import { expect, test } from "bun:test";
import type { Caller } from "../../../src/library/client/caller.ts";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { BulkRun } from "../../../src/ui/data/items/bulk-run.ts";
import { type Planner, planRedrive, planSelected } from "../../../src/ui/data/items/bulk.ts";
import { jobVerbs } from "../../../src/ui/data/items/jobs.ts";

/** @param answer stands in for the node */
async function counted(planner: Planner, answer: (input: { max: number; id: string }, run: BulkRun) => unknown) {
  const outcomes: string[] = [];
  const run = new BulkRun(
    { noun: "item", pastTense: "Moved" },
    () => {},
    (outcome) => outcomes.push(outcome),
  );
  const caller = {
    call: async (name: string, input: never) => (name === "jobs.get" ? { state: "failed" } : answer(input, run)),
  } as unknown as Caller;
  await run.count(planner, caller);
  return { run, outcomes, start: () => run.start(() => caller) };
}

const redrive = () => planRedrive("q", 2_500);
const retry = () =>
  planSelected(
    jobVerbs("q")[0]!,
    ["1", "2", "3"].map((id) => ({ id, state: "failed" })),
  );

test("a redrive moves as many as were counted, although more keep dying", async () => {
  const { outcomes, start } = await counted(redrive, ({ max }) => ({ redriven: max }));
  await start();
  expect(outcomes).toEqual(["Moved 2,500 items."]);
});

test("a second click does not start a second run", async () => {
  const ids: string[] = [];
  const { start } = await counted(retry, ({ id }) => ids.push(id));
  await Promise.all([start(), start()]);
  expect(ids).toEqual(["1", "2", "3"]);
});

test("a stop ends the run after the step under way, and says how far it got", async () => {
  const { outcomes, start } = await counted(redrive, ({ max }, run) => (run.stop(), { redriven: max }));
  await start();
  expect(outcomes).toEqual(["Stopped. Moved 1,000 of 2,500 items."]);
});

test("a run continues after an outage, and admits an unconfirmed step", async () => {
  let calls = 0;
  const { outcomes, start } = await counted(redrive, ({ max }) => {
    if (++calls === 2) throw new MufakatError("no_connection", "No reply.", { outcome: "unknown" });
    return { redriven: max };
  });
  await start();
  expect(outcomes).toEqual([]);
  await start();
  expect(outcomes).toEqual([expect.stringMatching(/^Moved 2,500 items\. .*unconfirmed/)]);
});

test("giving up after a failure reports the failure and the progress", async () => {
  const { run, outcomes, start } = await counted(retry, ({ id }) => {
    if (id === "2") throw new MufakatError("no_leader", "No leader.");
  });
  await start();
  run.stop();
  expect(outcomes).toEqual(["No leader. Moved 1 of 3 items."]);
});

test("a selected job that has gone is skipped, with the reason", async () => {
  const { outcomes, start } = await counted(retry, ({ id }) => {
    if (id === "2") throw new MufakatError("not_found", "No such job.");
  });
  await start();
  expect(outcomes).toEqual(["Moved 2 of 3 items. Skipped 1. No such job."]);
});

test("nothing can start after a failed count", async () => {
  const broken: Planner = async function* () {
    yield { total: 1_000 };
    throw new MufakatError("no_leader", "No leader.");
  };
  expect((await counted(broken, () => {})).run.canStart).toBe(false);
});

test("the refused removal of a child names the button that removes it anyway", async () => {
  const caller = { call: () => Promise.reject(new Error("Retry the job, or else confirm with let_parent_run.")) };
  const remove = jobVerbs("bull:q").find(({ label }) => label === "Remove")!;
  await expect(remove.one.run(caller as never, { id: "1" } as never)).rejects.toThrow(
    `confirm with "Remove, and let its parent run" on the job's page.`,
  );
});
