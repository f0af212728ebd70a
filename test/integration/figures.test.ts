/** The listings and figures of a real node say what its applications did. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type Cluster, connect, type ConnectOptions } from "../../src/client/index.ts";
import { cli } from "../support/cli/cli-context.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { eventually } from "../support/eventually.ts";

let nodes: ProcessCluster;
let client: Cluster;

function open(options: ConnectOptions = {}): Cluster {
  return connect(nodes.url("node1"), { ...nodes.credentials, ...options });
}

async function openReader(label: string, allow: string[]): Promise<Cluster> {
  return open({ token: (await client.call("tokens.create", { label, role: "reader", allow })).token });
}

async function printed(command: string): Promise<string> {
  const environment = { MUFAKAT_URL: nodes.url("node1"), MUFAKAT_TOKEN: nodes.adminToken! };
  const { stdout, stderr } = await cli(command.split(" "), { environment });
  return stdout + stderr;
}

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, tokens: "require" });
  await nodes.featureLevelRaised();
  client = open();
});

afterAll(async () => {
  await client.close();
  await nodes[Symbol.asyncDispose]();
});

describe("semaphores", () => {
  const acquire = (semaphore: string, owner = "alice", permits = 2) =>
    client.call("semaphores.acquire", { semaphore, limit: permits, permits, owner, ttl: 600, timeout: 60 });

  test("are listed with their holders and waiters while they are in use", async () => {
    await acquire("gpu");
    const waiting = acquire("gpu", "bob");
    await eventually(async () => (await client.call("semaphores.inspect", { semaphore: "gpu" })).queue.length > 0, {
      what: "a waiter",
    });
    const listed = await printed("semaphore ls");
    const shown = await printed("semaphore show gpu");
    await client.call("semaphores.release", { semaphore: "gpu", owner: "alice" });
    await waiting;
    await client.call("semaphores.release", { semaphore: "gpu", owner: "bob" });
    expect(listed).toMatch(/^gpu .* 0 of 2 .*alice .*bob /m);
    expect(shown).toMatch(/bob .* 2 /);
    expect(await printed("semaphore ls")).toBe("no permits are held\n");
  });

  test("are paged by name, within the token's grants", async () => {
    for (const name of ["c/1", "b/2", "a/1", "b/1"]) await acquire(name);
    await using reader = await openReader("b", ["locks:b/*"]);
    expect(await reader.call("semaphores.list", { limit: 1 })).toMatchObject({
      semaphores: [{ semaphore: "b/1" }],
      next: "b/1",
    });
    const last = await reader.call("semaphores.list", { limit: 1, after: "b/1" });
    expect([last.semaphores.map(({ semaphore }) => semaphore), last.next]).toEqual([["b/2"], undefined]);
    expect((await reader.call("semaphores.list", { prefix: "a" })).semaphores).toEqual([]);
  });

  test("end a page early if they have many slots", async () => {
    await Promise.all(Array.from({ length: 11 }, (_, at) => acquire(`wide/${10 + at}`, "alice", 1_024)));
    expect((await client.call("semaphores.list", { prefix: "wide/" })).next).toBe("wide/19");
  });
});
