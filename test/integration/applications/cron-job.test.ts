/** Three machines start the same cron job under `lock run`. One run hangs, and an operator releases its lock. */
import { expect, test } from "bun:test";
import { cleanEnvironment } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { expectWithin, startNode } from "./subject.ts";

test.if(has("posix"))("a cron job runs once at a time, also after an operator's release", async () => {
  await using nodes = await startNode();
  await using stack = new AsyncDisposableStack();
  const env = { ...cleanEnvironment(), MUFAKAT_URL: nodes.url("node1") };
  const lock = (line: string) =>
    stack.use(Bun.spawn([...nodes.program, "lock", ...line.split(" ")], { env, stdin: "pipe", stderr: "ignore" }));
  const counts = { repeatedRuns: 0, failedRuns: 0, runsWithoutLock: 0 };
  for (const hangs of [false, true, false]) {
    // The job runs until its input ends.
    const runs = [1, 2, 3].map(() => lock("run report --wait 0 -- cat"));
    const running = () => runs.filter(({ exitCode }) => exitCode === null);
    await eventually(() => running().length === 1, { what: "the refusal of the other machines" });
    const holder = running()[0]!;
    if (hangs) {
      const { fencing_token } = (await nodes.client("node1").inspect("report")).body;
      expect(await lock(`release report --token ${fencing_token}`).exited).toBe(0);
      await eventually(() => holder.exitCode === 75, { what: "the next renewal" }).catch(
        () => counts.runsWithoutLock++,
      );
    }
    await holder.stdin.end();
    if ((await holder.exited) !== 0 && !hangs) counts.failedRuns++;
    counts.repeatedRuns += runs.filter(({ exitCode }) => exitCode !== 74).length - 1;
  }
  expectWithin("a cron job", counts, { repeatedRuns: 0, failedRuns: 0, runsWithoutLock: 0 });
});
