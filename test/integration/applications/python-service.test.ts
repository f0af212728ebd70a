/** A Python service takes a lock briefly for each order, while an export keeps taking it for half a second. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanEnvironment } from "../../support/cluster/process-cluster.ts";
import { has } from "../../support/needs.ts";
import { PYTHON_VARIABLES, pythonTools } from "../../support/python/environments.ts";
import { projectRoot } from "../../support/source-files.ts";
import { expectWithin, source, startNode } from "./subject.ts";

describe.if(has("posix", "python tools"))("a Python service", () => {
  test.concurrent.each([0, 150])("gets its lock beside a slow holder and %d standing waits", async (standing) => {
    await using nodes = await startNode();
    const own = { PYTHONPATH: join(source, "src/python"), MUFAKAT_URL: nodes.url("node1") };
    const command = [pythonTools.program("python"), join(projectRoot, "test/python/service.py"), String(standing)];
    await using service = Bun.spawn(command, { env: { ...cleanEnvironment(), ...PYTHON_VARIABLES, ...own } });
    expect(await service.exited).toBe(0);
    const counts = (await new Response(service.stdout).json()) as Record<string, number>;
    // The order of arrival allows one slow hold. A call that must connect first can miss one more.
    expectWithin(`Python's locks (${standing} waits)`, counts, { failedCalls: 0, mostSlowHoldsWaited: 2 });
  });
});
