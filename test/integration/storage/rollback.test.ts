/** What `--hold-level` does to newer features. `upgrade.test.ts` rolls whole clusters back. */
import { expect, test } from "bun:test";
import { WORKER_LEVEL } from "../../support/levels.ts";
import { eventually } from "../../support/eventually.ts";
import { defaultProgram, ProcessCluster, type Program } from "../../support/cluster/process-cluster.ts";
import { releases } from "../../support/releases/releases.ts";
import { retryingCaller } from "../../support/releases/upgrade/handles.ts";

const first = releases[0]!;
const HOLD = { "--hold-level": String(first.level) };

async function restart(cluster: ProcessCluster, program: Program, flags: Record<string, string> = {}): Promise<void> {
  await cluster.stop("node1");
  cluster.program = program;
  cluster.startNode("node1", flags);
  await cluster.ready("node1");
}

// Rule R7.
test("a held level refuses newer features until the hold is lifted, and a late hold is logged", async () => {
  await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
  const call = retryingCaller(cluster.client("node1"));
  await restart(cluster, defaultProgram(), HOLD);
  const refused = await cluster.client("node1").call("POST", "/queue/q?request_id=1:1:1", { body: "refused" });
  expect(JSON.stringify(refused.body)).toMatch(/feature_level.*--hold-level/);

  await restart(cluster, defaultProgram());
  await call("POST", "/queue/q?request_id=1:1:1", "accepted");
  await restart(cluster, defaultProgram(), HOLD);
  await eventually(() => cluster.node("node1").output.includes("comes too late"), { what: "the late hold is logged" });
  await call("POST", "/queue/q?request_id=1:2:1", "still accepted");
});

test("below its feature level a worker is served without its name and its failures, and gains both later", async () => {
  await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
  const client = cluster.client("node1");
  const call = retryingCaller(client);
  const worker = { name: "web-1", capacity: 2 };
  const subscribe = async () => {
    await call("POST", "/queue/q", "x");
    const wanted = { subscription: 1, epoch: 1, credit: 1, visibility: 600, with_failures: true, worker };
    return (await call<{ messages: { ack_token: string }[] }>("POST", "/queue/q/subscribe", wanted)).messages[0]!;
  };
  await restart(cluster, defaultProgram(), { "--hold-level": String(WORKER_LEVEL - 1) });
  const early = await subscribe();
  expect(early).not.toHaveProperty("failures");
  const nack = { ack_token: early.ack_token, dead_letter: true };
  const refusal = { status: 503, body: { error: { code: "feature_level" } } };
  expect(await client.call("POST", "/queue/nack", { body: nack })).toMatchObject(refusal);
  expect(await client.call("GET", "/queue/q/workers")).toMatchObject(refusal);

  await restart(cluster, defaultProgram());
  expect(await call("POST", "/queue/nack", nack)).toMatchObject({ status: "dead_lettered" });
  expect(await subscribe()).toMatchObject({ failures: 0, last_attempt: false });
  expect(await call("GET", "/queue/q/workers")).toMatchObject({ workers: [{ ...worker, in_flight: 1 }] });
});
