/** Runs a ledger of four real processes while one crashes or lies, and verifies its proofs as a third party. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ledgerStatus, listEvidence, submitEntry } from "../../../src/api/ledger/operations.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";

type Submitted = OperationOutput<typeof submitEntry>;

const transfer = { operation: "transfer", amount: 100 };
/** Replicas detect a dead primary after a second; the rest is slack for a busy machine. */
const NEXT_COMMIT_MS = 20_000;

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ size: 4, ledger: true, flags: ["--chaos"] });
});

afterAll(() => cluster[Symbol.asyncDispose]());

function submit(id: string, body: object = transfer, query = "") {
  return cluster.client(id).call<Submitted>("POST", `/pbft/request${query}`, { body, timeoutMs: NEXT_COMMIT_MS });
}

async function statusOf(id: string): Promise<OperationOutput<typeof ledgerStatus>> {
  return success(await cluster.client(id).call<OperationOutput<typeof ledgerStatus>>("GET", "/pbft/status"));
}

/** Runs `ledger verify` offline, with only the proof and the public keys. */
async function verify(text: string): Promise<{ readonly code: number; readonly output: string }> {
  const file = join(cluster.directory, "proof.json");
  writeFileSync(file, text);
  const command = [...cluster.program, "ledger", "verify", file, "--genesis", cluster.genesis];
  const child = Bun.spawn(command, { stdio: ["ignore", "pipe", "pipe"] });
  const output = (await new Response(child.stdout).text()) + (await new Response(child.stderr).text());
  return { code: await child.exited, output };
}

describe("a ledger of four nodes", () => {
  test("certifies a JSON object with a receipt that verifies offline and fails if altered", async () => {
    const response = await fetch(`${cluster.url("node1")}/pbft/request`, {
      method: "POST",
      body: JSON.stringify(transfer),
    });
    const text = await response.text();
    const entry = JSON.parse(text) as Submitted;
    expect(entry).toMatchObject({ status: "executed", sequence: 1, view: 0, result: { appended: 1 } });
    expect(await verify(text)).toMatchObject({ code: 0 });
    expect(await verify(text.replace('amount\\":100', 'amount\\":900'))).toMatchObject({ code: 65 });
    const digit = text.lastIndexOf('"signature":"') + 30;
    const changed = text.slice(0, digit) + (text[digit] === "0" ? "1" : "0") + text.slice(digit + 1);
    expect(await verify(changed)).toMatchObject({ code: 65 });
  }, 120_000);

  test("appends one entry per client and timestamp, across all nodes", async () => {
    const query = "?client=till-7&timestamp=1";
    const first = success(await submit("node2", transfer, query));
    expect(success(await submit("node4", transfer, query)).sequence).toBe(first.sequence);
    expect(success(await submit("node2", transfer, query)).sequence).toBe(first.sequence);
    const other = await submit("node2", { ...transfer, amount: 1 }, query);
    expect(other).toMatchObject({ status: 409, body: { error: { code: "timestamp_reused" } } });
  });

  test("keeps committing without any one node, and that node catches up after a restart", async () => {
    for (const id of cluster.ids) {
      await cluster.kill(id);
      const [through = ""] = cluster.others(id);
      const { sequence } = success(await submit(through));
      cluster.startNode(id);
      await cluster.ready(id);
      await eventually(async () => (await statusOf(id)).sequence >= sequence, {
        deadlineMs: NEXT_COMMIT_MS,
        what: () => `${id} has entry ${sequence}\n${cluster.outputs()}`,
      });
    }
  }, 180_000);

  test("refuses with no_quorum and the quorum size when too many nodes are down", async () => {
    await Promise.all([cluster.kill("node3"), cluster.kill("node4")]);
    await eventually(async () => (await statusOf("node1")).reachable === 2, { what: "node1 reaches only two nodes" });
    expect(await submit("node1")).toMatchObject({
      status: 503,
      body: { error: { code: "no_quorum", details: { needed: 3, reachable: 2 } } },
    });
    cluster.startNode("node3");
    cluster.startNode("node4");
    await eventually(async () => (await statusOf("node1")).reachable > 2, {
      deadlineMs: NEXT_COMMIT_MS,
      what: () => `node1 reaches a quorum\n${cluster.outputs()}`,
    });
    success(await submit("node1"));
  }, 120_000);

  test("reports an equivocating primary with verifiable evidence, and keeps committing", async () => {
    // The primary may lie to a single validator. Nothing is proven if that one is still starting.
    const primary = await eventually(
      async () => {
        const statuses = await Promise.all(cluster.ids.map(statusOf));
        const isSettled = statuses.every(({ reachable, view }) => reachable === 4 && view === statuses[0]?.view);
        return isSettled && statuses[0]?.primary;
      },
      { what: "all validators are connected and in one view" },
    );
    const [one = "", two = "", three = ""] = cluster.others(primary);
    const path = "/pbft/simulate-byzantine?behavior_type=equivocator";
    expect(await cluster.client(primary).call("POST", path)).toMatchObject({ status: 200 });
    for (const id of [one, two, three, one]) success(await submit(id));
    for (const id of [one, two, three]) {
      await eventually(async () => (await statusOf(id)).byzantine_nodes.includes(primary), {
        what: `${id} reports the primary`,
      });
    }
    const evidence = await cluster.client(two).call<OperationOutput<typeof listEvidence>>("GET", "/pbft/evidence");
    expect(success(evidence).evidence).toMatchObject([{ node: primary }]);
    expect(await verify(JSON.stringify(evidence.body))).toEqual({
      code: 0,
      output: `valid: ${primary} signed conflicting messages\n`,
    });
    const framed = JSON.stringify(evidence.body).replace(`"node":"${primary}"`, `"node":"${one}"`);
    expect(await verify(framed)).toMatchObject({ code: 65 });
  }, 120_000);
});
