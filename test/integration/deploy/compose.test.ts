/** Starts the Compose files in deploy/ with an image of the built executable, and tests them over HTTPS. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { buildImage } from "../../../deploy/build/build-image.ts";
import { ComposeProject } from "../../support/containers/compose.ts";
import { baseImage, removeImage } from "../../support/containers/docker.ts";
import { answered } from "../../support/answered.ts";
import { eventually } from "../../support/eventually.ts";
import { type NodeClient, success } from "../../support/cluster/node-client.ts";
import { has } from "../../support/needs.ts";

const available = has("docker", "compose");

const IMAGE = `mufakat-test/compose:${process.pid}`;

describe.skipIf(!available)("Compose brings up", () => {
  beforeAll(() => buildImage({ tags: [IMAGE], base: baseImage() }), 120_000);
  afterAll(() => {
    if (available) removeImage(IMAGE);
  });

  test("three nodes that restart after a crash, and two more that join the running cluster", async () => {
    await using project = new ComposeProject("compose.yaml", IMAGE);
    await project.init("node4", "node5");
    const startMs = performance.now();
    await project.run("up", "--detach");
    await firstLock(project.client(1));
    // The time is not asserted because the machine may be busy.
    console.log(`    from \`up\` to the first lock: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
    await project.healthy(3);

    const before = await project.state("node2");
    process.kill(before.processId, "SIGKILL");
    const isBack = async () => ![0, before.processId].includes((await project.state("node2")).processId);
    await eventually(isBack, { deadlineMs: 30_000, what: "another process in the container of node2" });
    await project.healthy(3);

    // Docker does not restart a container after `kill`; the next `up` does.
    await project.run("kill", "node3");
    expect((await project.state("node3")).health).toBe("exited");
    expect(success(await project.client(2).inspect("orders")).owners).toEqual(["a"]);
    expect((await project.client(2).call("GET", "/locks", { headers: { authorization: "" } })).status).toBe(401);
    const created = await project.client(1).call<{ token: string }>("POST", "/tokens", { body: { role: "admin" } });
    project.variables = { JOIN_TOKEN: success(created).token };
    await project.run("--profile", "five", "up", "--detach");
    await project.healthy(5);
    const members = async () => {
      const { members: all } = success(await project.client(5).cluster());
      return all.length === 5 && all.every(({ role }) => role === "voter");
    };
    await eventually(members, { deadlineMs: 60_000, what: "five voting nodes" });
    expect(success(await project.client(4).inspect("orders")).owners).toEqual(["a"]);
  }, 240_000);

  test.each([
    ["compose.four.yaml", 4, 4, "majority_disk"],
    ["compose.five.yaml", 5, 5, "majority_disk"],
    ["compose.redis.yaml", 3, 4, "redis_always"],
    ["compose.sentinel.yaml", 3, 9, "redis_always"],
  ])(
    "%s: %i nodes that grant a lock and deliver a message",
    async (file, nodes, services, durability) => {
      await using project = new ComposeProject(file, IMAGE);
      await project.init();
      await project.run("up", "--detach");
      await project.healthy(services);
      await firstLock(project.client(nodes));
      // A majority grants the lock, and the first node may not have found the leader yet.
      const status = async () => success(await project.client(1).cluster());
      const { members } = await eventually(status, { deadlineMs: 60_000, what: "the first node's status" });
      expect(members).toHaveLength(nodes);

      const body = { order_id: 123 };
      const [first, second, last] = [project.client(1), project.client(2), project.client(nodes)];
      const published = await served<{ durability: string }>(first, "POST", "/queue/orders", body);
      expect(published.durability).toBe(durability);
      const receive = async () => {
        const reply = await last.call<{ ack_token?: string }>("GET", "/queue/orders?wait=10");
        return success(reply).ack_token !== undefined && reply.body;
      };
      const received = await eventually(receive, { deadlineMs: 60_000, what: "the message" });
      expect(received).toMatchObject({ message: body });
      await served(second, "POST", `/queue/ack/${received.ack_token}`);

      await served(first, "POST", "/cache/item", { data: body });
      expect(await served(last, "GET", "/cache/item")).toMatchObject({ data: body });

      const entry = await project.client(2).call("POST", "/pbft/request", { body: { operation: "transfer" } });
      if (durability !== "majority_disk") expect(entry.status).toBe(503);
      else expect(success(entry)).toMatchObject({ status: "executed" });

      // The test times out if Compose stops the nodes in turn, because one then waits five minutes for the majority's sake.
      await project.run("stop");
    },
    180_000,
  );
});

/** A shard may still be electing its leader, and Redis's replicas may still be syncing. */
async function served<Body>(client: NodeClient, method: string, path: string, body?: unknown): Promise<Body> {
  const headers = method === "GET" ? {} : { "idempotency-key": crypto.randomUUID() };
  return success(await answered(() => client.call<Body>(method, path, { body, headers })));
}

/** Retries, because a container's port accepts connections before its node is ready. */
async function firstLock(client: NodeClient): Promise<void> {
  const lock = async () =>
    (await client.acquire("orders", { owner: "a", ttl: 300 }, { timeoutMs: 5_000 })).status === 200;
  await eventually(lock, { deadlineMs: 60_000, intervalMs: 50, what: "a first lock" });
}
