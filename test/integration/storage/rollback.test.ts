/** What `--hold-level` does to the feature level. `upgrade.test.ts` rolls whole clusters back. */
import { expect, test } from "bun:test";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { retryingCaller } from "../../support/releases/upgrade/handles.ts";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";

const HOLD = { "--hold-level": String(BASE_LEVEL) };

/** @returns the levels of all groups */
async function restart(cluster: ProcessCluster, flags: Record<string, string> = {}): Promise<Set<number>> {
  await cluster.stop("node1");
  cluster.startNode("node1", flags);
  await cluster.ready("node1");
  await cluster.featureLevelRaised();
  const page = await (await fetch(`${cluster.url("node1")}/metrics`)).text();
  return new Set(page.match(/(?<=^mufakat_feature_level\{.*\} )\d+$/gm)?.map(Number));
}

// Rule R7.
test("a held level stays until the hold is lifted, and a late hold is logged", async () => {
  await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
  const call = retryingCaller(cluster.client("node1"));
  expect(await restart(cluster, HOLD)).toEqual(new Set([BASE_LEVEL]));
  await call("POST", "/queue/q?request_id=1:1:1", "accepted");
  expect(await restart(cluster)).toEqual(new Set([FEATURE_LEVEL]));

  await restart(cluster, HOLD);
  await eventually(() => cluster.node("node1").output.includes("comes too late"), { what: "the late hold is logged" });
  await call("POST", "/queue/q?request_id=1:2:1", "still accepted");
});
