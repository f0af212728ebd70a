import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { type EndRecord, History, type HistoryRecord, readHistory, type RunRecord } from "../../torture/history.ts";
import { Supervisor } from "../../torture/supervisor.ts";
import { conflictIn } from "../../torture/torture.ts";
import { verdictOn } from "../../torture/verdict.ts";
import { operation } from "./records.ts";

const run: RunRecord = {
  type: "run",
  n: 1,
  format: 1,
  seed: 1,
  nodes: [],
  clients: 1,
  faults: [],
  network: "proxy",
  program: "mufakat",
  version: "",
  started_at: "",
};
const end: EndRecord = { type: "end", n: 2, healed_us: 0, at_us: 0 };

const rulesOf = (records: readonly HistoryRecord[]) => verdictOn(records).map(({ rule }) => rule);

/** The saved history of a run that consists of this work. */
async function supervised(work: (supervisor: Supervisor) => Promise<void>): Promise<HistoryRecord[]> {
  const folder = mkdtempSync(join(tmpdir(), "mufakat-verdict-"));
  const history = new History(join(folder, "history.jsonl"));
  history.add<RunRecord>(run);
  using supervisor = new Supervisor(history);
  await supervisor.watch(work(supervisor).then(() => void history.add<EndRecord>(end)));
  await history.close();
  history.add({ type: "recovery", what: "a client that still runs", done: false, from_us: 0, to_us: 0 });
  const saved = readHistory(history.path);
  rmSync(folder, { recursive: true });
  expect(history.records).toEqual(saved);
  return saved;
}

describe("a run has a verdict", () => {
  const failed = ["the run itself does not fail", "a run reaches its end"];

  test("if it ends", async () => {
    expect(rulesOf(await supervised(() => Promise.resolve()))).toEqual([]);
  });

  test("if a step throws", async () => {
    const records = await supervised(() => Promise.reject(new Error("no such file")));
    expect(rulesOf(records)).toEqual(failed);
    expect(verdictOn(records)[0]?.what).toContain("no such file");
  });

  test("if a phase never ends", async () => {
    const records = await supervised((supervisor) => {
      supervisor.begin("the set-up", 1);
      supervisor.begin("the recovery", 5);
      return new Promise(() => {});
    });
    expect(rulesOf(records)).toEqual(failed);
    expect(verdictOn(records)[0]?.what).toBe("the recovery did not end within 0.005 s");
  });

  // The test runner would catch these errors itself, so they need a process of their own.
  test.each(["throw new Error('stray')", "void Promise.reject(new Error('stray'))"])("after %s", async (statement) => {
    const script = `
      import { Supervisor } from ${JSON.stringify(join(import.meta.dir, "../../torture/supervisor.ts"))};
      const { promise, resolve } = Promise.withResolvers();
      using supervisor = new Supervisor({ nowUs: () => 0, add: resolve });
      setTimeout(() => { ${statement} });
      console.log((await promise).what);`;
    const { code, stdout } = await runCommand([process.execPath, "--eval", script]);
    expect([code, stdout]).toEqual([0, expect.stringMatching(/^nothing caught an error.*stray/s)]);
  });

  test("if a check cannot read a record", () => {
    const odd = operation("queues.publishBatch", 0, { queue: "q" }, {});
    expect(rulesOf([run, odd, end])).toEqual(["the checks can read the history"]);
  });
});

test("a history with records after its end does not pass, because the checks for loss skip it", () => {
  const added: HistoryRecord = { type: "job", n: 3, event: "added", queue: "bull:mails", id: "a", to_us: 0 };
  expect(rulesOf([run, end, added])).toEqual(["a run reaches its end"]);
});

test("a restore is refused beside a load whose checks do not expect it", () => {
  expect(conflictIn({ load: ["pipelines", "locks"], faults: ["restore"] })).toContain("--load pipelines");
  expect(conflictIn({ load: ["pipelines"], faults: ["restore", "kill"] })).toBeUndefined();
});
