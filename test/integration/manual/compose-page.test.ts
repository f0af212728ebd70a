/** Runs the Compose commands of docs/operating/containers.md in order, on one cluster. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { buildImage } from "../../../deploy/build/build-image.ts";
import { answered } from "../../support/answered.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ComposeProject } from "../../support/containers/compose.ts";
import { baseImage, removeImage } from "../../support/containers/docker.ts";
import { codeBlocks, readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";

const available = has("docker", "compose");

const FIRST = `mufakat-test/first:${process.pid}`;
const UPGRADED = `mufakat-test/upgraded:${process.pid}`;
const INITIAL_MEMBERS = ["node1", "node2", "node3"];

/** `status --wait-for` needs seconds without an election, which a busy machine allows only with these settings. */
const ON_A_BUSY_MACHINE = String.raw`sed -i 's/^    environment:/    healthcheck: { disable: true }\n&\
      MUFAKAT_HEARTBEAT_MS: 150\
      MUFAKAT_ELECTION_TIMEOUT_MS: 1500/' deploy/compose.node.yaml`;

// This is below MUFAKAT_STOP_WAIT, so a test fails if a node waits that long.
setDefaultTimeout(280_000);

/** Returns the first block of commands below a heading, with the test's image. */
function commandsUnder(title: string, image = UPGRADED): string {
  const [, text = ""] = readPage("docs/operating/containers.md").split(`# ${title}\n`);
  return codeBlocks(text, "sh")[0]!.code.replace(/mufakat:[\w.-]+/, image);
}

describe.skipIf(!available)("the page on containers", () => {
  let project: ComposeProject;

  const shell = (commands: string) => project.shell(`${commandsUnder("Compose")}\n${commands}`);
  const follow = (title: string) => shell(commandsUnder(title));
  const images = async () => (await project.states()).map(({ image }) => image);
  const owners = async (node: number, lock: string) =>
    success(await answered(() => project.client(node).inspect(lock))).owners;

  async function expectNoRestart(nodes: readonly string[], action: () => Promise<unknown>): Promise<void> {
    const processes = () => Promise.all(nodes.map(async (node) => (await project.state(node)).processId));
    const before = await processes();
    expect(before).not.toContain(0);
    await action();
    expect(await processes()).toEqual(before);
  }

  async function expectUpChangesNothing(nodes: readonly string[]): Promise<void> {
    await expectNoRestart(nodes, () => shell("compose up -d"));
    expect(await images()).toEqual(nodes.map(() => UPGRADED));
  }

  beforeAll(async () => {
    if (!available) return;
    project = new ComposeProject("compose.yaml", UPGRADED);
    buildImage({ tags: [FIRST, UPGRADED], base: baseImage() });
    await project.shell(ON_A_BUSY_MACHINE);
    expect(await project.shell(commandsUnder("Docker and Compose", FIRST).replace(/^npm .*/, "set -e"))).toEndWith(
      "held\n",
    );
    success(await project.client(1).acquire("kept", { owner: "a", ttl: 3_600 }));
    success(await project.client(1).call("POST", "/queue/orders", { body: { order_id: 1 } }));
  });

  afterAll(async () => {
    if (!available) return;
    await project[Symbol.asyncDispose]();
    for (const image of [FIRST, UPGRADED]) removeImage(image);
  });

  test("upgrades, and a plain `up` does not undo that", async () => {
    // Editors often save the last line without a line feed.
    await shell("printf '# a note' >> deploy/.env");
    await follow("Upgrade");
    await expectUpChangesNothing(INITIAL_MEMBERS);
  });

  test("grows on the running image, even if no file names it, and restarts no initial member", async () => {
    await shell("rm deploy/.env");
    await expectNoRestart(INITIAL_MEMBERS, () => follow("Grow to five nodes"));
    await expectUpChangesNothing([...INITIAL_MEMBERS, "node4", "node5"]);
    expect(await owners(5, "kept")).toEqual(["a"]);
  });

  test("stops the added nodes with a plain `down`", async () => {
    await shell("compose down");
    expect(await project.states()).toEqual([]);
    await shell("compose up -d && mufakat status --wait-for 5");
  });

  test("shrinks, and restarts no initial member", async () => {
    await expectNoRestart(INITIAL_MEMBERS, () => follow("Shrink to three nodes"));
    await expectUpChangesNothing(INITIAL_MEMBERS);
  });

  test("replaces the volume of a node that came back empty, and restarts no other", async () => {
    await shell('compose rm --stop --force node3 && docker volume rm "$PROJECT"_node3 && compose up -d');
    await expectNoRestart(["node1", "node2"], () => follow("Replace a lost volume"));
    await expectUpChangesNothing(INITIAL_MEMBERS);
    expect(await owners(3, "kept")).toEqual(["a"]);
  });

  test("renews certificates without a restart", async () => {
    const expiry = async (node: number) => {
      const reply = await project.client(node).call<{ tls: { expires_at_ms: number } }>("GET", "/cluster?detail=all");
      return success(reply).tls.expires_at_ms;
    };
    const latestMs = Math.max(...(await Promise.all([1, 2, 3].map(expiry))));
    await expectNoRestart(INITIAL_MEMBERS, async () => {
      await follow("Renew certificates");
      const isRenewed = async () => Math.min(...(await Promise.all([1, 2, 3].map(expiry)))) > latestMs;
      await eventually(isRenewed, { deadlineMs: 60_000, what: "new certificates on all nodes" });
    });
  });

  test("leaves the cluster alone if the backup is damaged", async () => {
    await shell("mufakat backup cluster.backup && truncate --size=-1 cluster.backup");
    await expectNoRestart(INITIAL_MEMBERS, async () => {
      expect(await follow("Restore a backup").catch(String)).toContain("nothing was changed");
    });
  });

  test("restores a backup", async () => {
    await shell("mufakat backup cluster.backup --force");
    success(await project.client(1).acquire("later", { owner: "a", ttl: 3_600 }));
    await follow("Restore a backup");
    await expectUpChangesNothing(INITIAL_MEMBERS);
    expect(Object.keys(success(await project.client(2).locks()).locks)).toEqual(["kept"]);
    const received = await answered(() => project.client(3).call("GET", "/queue/orders?wait=10"));
    expect(success(received)).toMatchObject({ message: { order_id: 1 } });
  });

  test("begins no upgrade while a node is down", async () => {
    await shell("compose stop node3");
    const upgrade = commandsUnder("Upgrade", FIRST).replaceAll("--wait-for 3", "--wait-for 3 --timeout 0");
    await expectNoRestart(["node1", "node2"], () => shell(upgrade).catch(String));
    await shell("compose start node3 && mufakat status --wait-for 3");
  });

  test("keeps a node serving while the majority needs it", async () => {
    await shell("compose stop node1 && compose kill -s SIGTERM node2");
    success(await answered(() => project.client(3).acquire("meanwhile", { owner: "a" })));
    expect(await owners(2, "meanwhile")).toEqual(["a"]);
    await shell("compose down");
  });
});
