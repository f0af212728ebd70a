/** Upgrades one node at a time, as an operator does: `MUFAKAT_IMAGE=new docker-compose up -d --no-deps NODE`. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { buildImage } from "../../deploy/build-image.ts";
import { ComposeProject, hasCompose } from "../support/compose.ts";
import { baseImage, hasDocker, removeImage } from "../support/docker.ts";
import { executableOf, hasHistory, releases } from "../support/releases.ts";
import { eventually } from "../support/eventually.ts";
import { faultsOf } from "../support/lock-history.ts";
import { LockLoad } from "../support/lock-load.ts";
import { success } from "../support/node-client.ts";

const available = hasDocker() && hasCompose() && hasHistory();
if (!available) {
  console.warn(
    "SKIPPED test/integration/upgrade.test.ts: it needs root, Docker, docker-compose and the history of this checkout.",
  );
}

const EARLIER = `mufakat-test/earlier:${process.pid}`;
const NEW = `mufakat-test/new:${process.pid}`;
const NODES = [1, 2, 3];

beforeAll(() => {
  if (!available) return;
  buildImage({ tags: [EARLIER], base: baseImage(), executable: executableOf(releases[0]!) });
  buildImage({ tags: [NEW], base: baseImage() });
}, 180_000);

afterAll(() => {
  if (available) for (const image of [EARLIER, NEW]) removeImage(image);
});

test.skipIf(!available)(
  "three nodes upgrade from the earlier image under load, and no operation fails",
  async () => {
    await using project = new ComposeProject("compose.yaml", EARLIER);
    project.variables = { MUFAKAT_INSECURE: "1" };
    await project.init();
    await project.run("up", "--detach");
    await Promise.all(NODES.map((node) => takesRequests(project, node)));
    const kept = success(await project.client(1).acquire("kept", { owner: "a", ttl: 3_600 }));
    success(await project.client(2).call("POST", "/queue/orders", { body: { order_id: 1 } }));

    const urls = NODES.map((node) => project.client(node).url);
    // A request to a container that is being replaced may get no reply, so the clients use short timeouts.
    const patience = { waitSeconds: 0.25, patienceMs: 750 };
    const load = new LockLoad({ urls, clients: 8, locks: ["x", "y", "z", "u", "v", "w"], seed: 1, ...patience });
    const progress = async (what: string) => {
      const before = load.holds.length;
      const more = () => load.holds.length > before + 20;
      await eventually(more, { deadlineMs: 120_000, what: () => `progress ${what}; ${load.surprises.join("\n")}` });
    };
    project.image = NEW;
    for (const node of NODES) {
      await progress(`before the upgrade of node${node}`);
      await project.run("up", "--detach", "--no-deps", `node${node}`);
      await takesRequests(project, node);
    }
    await progress("at the end");
    await load.stop();
    const grants = load.holds.map(({ grantedMs }) => grantedMs).toSorted((a, b) => a - b);
    const pauseMs = Math.max(...grants.slice(1).map((grantedMs, index) => grantedMs - (grants[index] ?? 0)));
    console.log(
      `    ${load.holds.length} holds, ${load.unknown.length} requests retried with their idempotency key, ` +
        `longest gap between grants ${pauseMs.toFixed(0)} ms`,
    );

    expect(load.surprises).toEqual([]);
    expect(faultsOf(load.holds)).toEqual([]);
    const { locks } = success(await project.client(3).locks());
    expect(locks).toEqual({ kept: expect.objectContaining({ fencing_token: kept.fencing_token }) });
    const received = await project.client(3).call("GET", "/queue/orders?wait=10");
    expect(success(received)).toMatchObject({ message: { order_id: 1 } });
  },
  600_000,
);

async function takesRequests(project: ComposeProject, node: number): Promise<void> {
  const ready = async () => (await project.client(node).call("GET", "/readyz", { timeoutMs: 2_000 })).status === 200;
  await eventually(ready, { deadlineMs: 60_000, intervalMs: 50, what: `node${node} is ready` });
}
