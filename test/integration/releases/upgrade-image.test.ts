/**
 * The new image runs on the volumes and key files of the last release's containers, as the same user.
 * `upgrade.test.ts` covers the upgrade itself.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { buildImage } from "../../../deploy/build/build-image.ts";
import { ComposeProject } from "../../support/containers/compose.ts";
import { baseImage, removeImage } from "../../support/containers/docker.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { has } from "../../support/needs.ts";

const available = has("docker", "compose", "history");

const EARLIER = `mufakat-test/earlier:${process.pid}`;
const NEW = `mufakat-test/new:${process.pid}`;
const NODES = [1, 2, 3];

beforeAll(() => {
  if (!available) return;
  buildImage({ tags: [EARLIER], base: baseImage(), executable: executableOf(lastRelease) });
  buildImage({ tags: [NEW], base: baseImage() });
}, 180_000);

afterAll(() => {
  if (available) for (const image of [EARLIER, NEW]) removeImage(image);
});

test.skipIf(!available)(
  "containers of the last release keep their data when Compose replaces their image",
  async () => {
    await using project = new ComposeProject("compose.yaml", EARLIER);
    await project.init();
    await project.run("up", "--detach");
    await Promise.all(NODES.map((node) => takesRequests(project, node)));
    const kept = success(await project.client(1).acquire("kept", { owner: "a", ttl: 3_600 }));
    success(await project.client(2).call("POST", "/queue/orders", { body: { order_id: 1 } }));

    project.image = NEW;
    for (const node of NODES) {
      await project.run("up", "--detach", "--no-deps", `node${node}`);
      await takesRequests(project, node);
    }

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
