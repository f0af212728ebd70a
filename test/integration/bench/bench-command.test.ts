import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { Figures } from "../../../src/cli/commands/bench/report.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { cleanEnvironment, defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";

let nodes: ProcessCluster;
let cluster: Cluster;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, ledger: true });
  await nodes.featureLevelRaised();
  cluster = connect(nodes.url("node1"));
});
afterAll(async () => {
  await cluster.close();
  await nodes[Symbol.asyncDispose]();
});

describe.each(["http", "connection"])("bench over %s", (transport) => {
  const command = (line: string) =>
    `bench ${line} --transport ${transport} --duration 0.1 --outstanding 8 --url ${nodes.url("node1")}`.split(" ");

  async function completed(line: string): Promise<number> {
    const { code, stdout, stderr } = await cli(command(`${line} --json`));
    expect([code, stderr]).toEqual([0, ""]);
    const figures = JSON.parse(stdout) as Figures;
    expect(figures.completed).toBeGreaterThan(0);
    expect(figures.histogram.reduce((sum, { count }) => sum + count, 0)).toBe(figures.completed);
    return figures.completed;
  }

  test("leaves no lock, message or cached value", async () => {
    for (const line of ["locks --size 10", "queue", "queue --batch 4", "cache"]) await completed(line);
    expect((await cluster.call("locks.list", {})).locks).toEqual({});
    const { queues } = await cluster.call("queues.list", {});
    expect(queues.filter((queue) => queue.ready + queue.in_flight + queue.dead > 0)).toEqual([]);
    expect((await cluster.call("cache.statistics", {})).entries).toBe(0);
  });

  test("appends ledger entries of the given size, and counts all but the first", async () => {
    const before = (await cluster.ledger.status()).sequence;
    const count = await completed("ledger --size 77");
    const { sequence } = await cluster.ledger.status();
    expect(sequence - before).toBe(count + 1);
    expect((await cluster.call("ledger.entry", { sequence })).operation.text).toHaveLength(77);
  });

  test("prints text, warns that entries are permanent, and ignores HTTP_PROXY", async () => {
    await using proxy = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("", { status: 502 }) });
    const { origin } = proxy.url;
    const env = { ...cleanEnvironment(), HTTP_PROXY: origin, http_proxy: origin, NO_PROXY: "", no_proxy: "" };
    const child = Bun.spawn([...defaultProgram(), ...command("ledger")], { env, stderr: "pipe" });
    expect(await new Response(child.stderr).text()).toStartWith("Ledger entries are permanent");
    expect(await new Response(child.stdout).text()).toMatch(/entries\/s.*\nfailed +0\nlatency .*p99 .*\n\n +≤ .*█/);
    expect(await child.exited).toBe(0);
  });
});
