import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { fileName } from "../../../src/node/server/features/audit/files.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { searchCases } from "../../support/queues/search-cases.ts";
import { startFaultyRedis } from "../../support/redis/redis-container.ts";

describe("a node without a replica", () => {
  const stack = new AsyncDisposableStack();
  let cluster: Cluster;
  let auditFile: string;
  /** By shard. */
  let isElsewhere: readonly boolean[];

  beforeAll(async () => {
    const nodes = stack.use(await ProcessCluster.start({ size: 4, tokens: "require" }));
    await nodes.featureLevelRaised();
    cluster = stack.use(connect(nodes.url("node1"), { token: nodes.adminToken, discover: false }));
    isElsewhere = await eventually(
      async () => {
        const shards = (await cluster.call("cluster.status", {})).groups.slice(1);
        const found = shards.map(
          ({ voters = [], learners = [], ring_order = [] }) =>
            voters.length === 3 && ![...voters, ...learners, ...ring_order].includes("node1"),
        );
        return found.includes(true) ? found : undefined;
      },
      { deadlineMs: 60_000, what: "a shard without a replica on node1" },
    );
    auditFile = join(nodes.node("node1").dataDirectory, "audit", fileName(1));
  }, 120_000);
  afterAll(() => stack.disposeAsync());

  function newName(): string {
    const name = crypto.randomUUID();
    return isElsewhere[shardOf(name, isElsewhere.length)] ? name : newName();
  }

  searchCases(() => cluster, newName);

  test("audits a drop without the texts of its filter", async () => {
    const filter = { text: "private", field: "name", value: "private", error: "private", error_group: "private" };
    await cluster.call("queues.dropMatches", { queue: "audited", ...filter });
    const lines = (): string[] => readFileSync(auditFile, "utf8").split("\n");
    const record = await eventually(() => lines().find((line) => line.includes('"audited"')), { what: "a record" });
    expect(record).toContain("queues.dropMatches");
    expect(record).not.toContain("private");
  });
});

describe.if(has("docker or redis-server"))("a node with its queues in Redis", () => {
  const stack = new AsyncDisposableStack();
  let cluster: Cluster;

  beforeAll(async () => {
    const redis = stack.use(await startFaultyRedis());
    const flags = ["--queue-store", "redis", "--redis", redis.url];
    const nodes = stack.use(await ProcessCluster.start({ size: 1, flags }));
    await nodes.featureLevelRaised();
    cluster = stack.use(connect(nodes.url("node1")));
  }, 120_000);
  afterAll(() => stack.disposeAsync());

  searchCases(() => cluster);
});
