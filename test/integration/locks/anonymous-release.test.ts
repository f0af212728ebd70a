import { expect } from "bun:test";
import { success } from "../../support/cluster/node-client.ts";
import { startCluster, test } from "../../support/simulated/either.ts";

test("a client that was refused cannot free the holder's lock or permits by a release without a name", async () => {
  await using cluster = await startCluster({ size: 1 });
  const client = cluster.client("node1");
  for (const path of ["/lock/payroll?timeout=0", "/semaphore/payroll?limit=1&timeout=0"]) {
    const [target] = path.split("?");
    const { fencing_token: token } = success(await client.call<{ fencing_token: number }>("POST", path));
    expect((await client.call("POST", path)).status).toBe(423);

    const refused = await client.call("DELETE", target!);
    expect(refused).toMatchObject({ status: 400, body: { detail: expect.stringContaining("fencing_token") } });
    expect((await client.call("POST", path)).status).toBe(423);

    success(await client.call("DELETE", `${target}?fencing_token=${token}`));
    success(await client.call("POST", path));
  }
}, 60_000);

test("with --allow-anonymous-release, clients that name no holder take and release locks without a failure", async () => {
  await using cluster = await startCluster({ size: 3, flags: ["--allow-anonymous-release"] });
  const users = Array.from({ length: 12 }, async (_, user) => {
    const client = cluster.client(cluster.ids[user % 3]!);
    for (let round = 0; round < 10; round++) {
      const path = `/lock/resource-${(user + round) % 4}`;
      success(await client.call("POST", `${path}?lock_type=${round % 3 === 0 ? "shared" : "exclusive"}&timeout=60`));
      success(await client.call("DELETE", path));
    }
  });
  await Promise.all(users);
  expect(success(await cluster.client("node1").call<{ locks: object }>("GET", "/locks")).locks).toEqual({});
}, 120_000);
