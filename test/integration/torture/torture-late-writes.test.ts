import { expect, test } from "bun:test";
import { join } from "node:path";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { NodeChoice } from "../../support/cluster/node-choice.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { checkCachedValues } from "../../torture/checks/cached-values.ts";
import { TortureClient } from "../../torture/client.ts";
import { History } from "../../torture/history.ts";
import { evidenceOf } from "../../torture/judge.ts";
import { giveUpAndRecover } from "../../torture/workload/cached-values.ts";

const PLANT = join(import.meta.dir, "../../torture/plants/late-writes.ts");
const CLIENTS = 6;
const PATIENCE = { deadlineMs: 90_000, intervalMs: 250 };

/** How many keys have a write that was given up on this node, and a confirmed change after it. */
function recoveredKeys({ records }: History, node: string): number {
  const changes = records
    .filter((record) => record.type === "operation")
    .filter(({ operation }) => operation !== "cache.read");
  return [...Map.groupBy(changes, ({ input }) => input["key"]).values()].filter((ofKey) => {
    const given = ofKey.find(({ outcome }) => outcome === "unknown");
    return given?.node === node && ofKey.at(-1)?.outcome === "ok";
  }).length;
}

// Rule Q5. The test places the pause itself, because a random one may end before any client has recovered.
test("torture's cache clients and judge find a node that applies the writes which waited through its pause", async () => {
  const program = sourceProgram.toSpliced(1, 0, "--preload", PLANT);
  await using cluster = await ProcessCluster.start({ size: 3, program });
  const history = new History(join(cluster.directory, "history.jsonl"));
  const nodes = new NodeChoice(cluster.ids.map((id) => ({ id, url: cluster.url(id) })));
  const context = { history, nodes, stopping: false };
  const [paused = ""] = cluster.ids;
  const broken = () => new Set(checkCachedValues(evidenceOf(history.records)).map(({ rule }) => rule));

  cluster.signal(paused, "SIGSTOP");
  const clients = Array.from({ length: CLIENTS }, async (_, n) => {
    const client = new TortureClient(`c${n}`, new Prng(n + 1), context);
    while (!client.stopping) await giveUpAndRecover(client);
  });
  try {
    await eventually(() => recoveredKeys(history, paused) >= CLIENTS, { ...PATIENCE, what: "clients to recover" });
    cluster.signal(paused, "SIGCONT");
    await eventually(() => broken().size > 0, { ...PATIENCE, what: "the judge to find a late write" });
  } finally {
    context.stopping = true;
    await Promise.all(clients);
    await history.close();
  }
  expect([...broken()]).toEqual(["Q5 a late write undoes nothing"]);
}, 300_000);
