import { describe, expect, test } from "bun:test";
import type { EndRecord, JobRecord } from "../../torture/history.ts";
import { broken } from "./records.ts";

const end: EndRecord = { type: "end", n: 0, healed_us: 0, at_us: 1_000 };

function job(event: JobRecord["event"], id: string, run?: string): JobRecord {
  return { type: "job", n: 0, event, queue: "bull:mails", id, to_us: 0, ...(run !== undefined && { run }) };
}

/** A run of 5 µs that completes its job. */
function completes(id: string, from_us: number, children: readonly string[] = []): JobRecord[] {
  const run = `${id} at ${from_us}`;
  const ran = { ...job("ran", id, run), from_us, to_us: from_us + 5, children };
  return [ran, job("completed", id, run), job("announced", id, run), job("kept", id, run)];
}

describe("the job checks", () => {
  test("accept a flow whose child also has a stalled run that ends late", () => {
    const stalled = { ...job("ran", "child", "stalled"), from_us: 0, to_us: 90 };
    const flow = [job("added", "child"), stalled, ...completes("child", 10), ...completes("parent", 20, ["child"])];
    expect(broken(...flow, end)).toEqual([]);
  });

  test("find a lost job, unless the history is truncated", () => {
    expect(broken(job("added", "a"), end)).toEqual(["confirmed jobs are never lost"]);
    expect(broken(job("added", "a"))).toEqual([]);
  });

  test.each([job("completed", "a", "another run"), job("announced", "a", "a at 0")])("find a second %j", (second) => {
    expect(broken(...completes("a", 0), second, end)).toEqual(["a job completes once"]);
  });

  test("find a parent that starts while its child runs", () => {
    const flow = [...completes("child", 10), ...completes("parent", 12, ["child"])];
    expect(broken(...flow, end)).toEqual(["a parent starts after its children"]);
  });
});
