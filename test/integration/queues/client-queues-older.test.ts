import { expect, spyOn, test } from "bun:test";
import { connect, DeadLetterError, type MufakatError, RetryLaterError } from "../../../src/library/client/index.ts";
import { type ClusterOptions, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { executableOf, releases } from "../../support/releases/releases.ts";

const failure = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: MufakatError) => error,
  );

/** A process prints each warning once, so the tests of this file share them. */
const warnings: string[] = [];

async function degrades(options: Omit<ClusterOptions, "size">): Promise<void> {
  await using nodes = await ProcessCluster.start({ size: 1, ...options });
  await nodes.featureLevelRaised();
  using _ = spyOn(console, "warn").mockImplementation((text: string) => void warnings.push(text));
  for (const transport of ["connection", "http"] as const) {
    await using cluster = connect(nodes.url("node1"), { transport });
    const queue = cluster.queue<string>(transport);
    await queue.configure({ maxDeliveries: 2, backoffMs: 0 });
    await queue.publishBatch(["invalid", "later", "hangs", "fine"].map((data) => ({ data })));
    const dead: unknown[] = [];
    const errors = new Set<string>();
    const handler = (data: string): unknown => {
      if (data === "invalid") throw new DeadLetterError("invalid");
      if (data === "later") throw new RetryLaterError("later", { delayMs: 600_000 });
      return data === "hangs" && new Promise(() => {});
    };
    const worker = queue.work(handler, {
      handlerTimeoutMs: 10,
      onDeadLetter: (data, job) => dead.push([data, job.attempt, job.failures, job.isLastAttempt]),
      onError: (error) => errors.add((error as MufakatError).code ?? (error as Error).name),
    });
    await eventually(async () => dead.length === 2 && (await queue.stats()).acked === 1, { what: "all messages" });
    await worker.stop();
    expect(new Set(dead)).toEqual(new Set(["hangs", "invalid"].map((data) => [data, 2, 0, false])));
    expect(errors).toEqual(new Set(["DeadLetterError", "RetryLaterError", "job_timeout"]));
    expect(await queue.stats()).toMatchObject({ delayed: 1, receivers: 0 });
    await queue.schedule("old", { cron: "0 3 * * *", overlap: "allow", data: "" });
    const options = { data: "", timeoutMs: 500 };
    const refusals = [
      queue.workers({ timeoutMs: 500 }),
      queue.schedule("new", { ...options, everyMs: 1_000 }),
      queue.schedule("new", { ...options, cron: "0 3 * * *", overlap: "skip" }),
    ];
    for (const error of await Promise.all(refusals.map(failure))) expect(error?.message).toMatch(/upgrade/i);
  }
  expect(warnings).toEqual([expect.stringContaining("feature level 9")]);
}

test("a worker degrades safely at a held level, and says so once", () => degrades({ flags: ["--hold-level", "8"] }));

test.if(has("history"))("a worker degrades safely on a node of 0.2.0", () =>
  degrades({ program: [executableOf(releases[1]!)] }),
);
