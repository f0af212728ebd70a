/** Follows the sections of the runbook about versions, from the last release. */
import { expect, test } from "bun:test";
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { defaultProgram, type Program } from "../../support/cluster/process-cluster.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";
import { Deployment } from "../../support/docs/runbook/deployment.ts";
import { HealthCheck, soon } from "../../support/docs/runbook/health-check.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { has } from "../../support/needs.ts";

/** @param settle runs before the next node stops */
async function restartEach(
  deployment: Deployment,
  program: Program,
  flags = "",
  settle?: () => Promise<unknown>,
): Promise<void> {
  for (const node of deployment.nodes) {
    expect(await node.stop()).toBe(0);
    node.install(program);
    await deployment.startNode(node, `mufakat serve ${flags}`);
    await settle?.();
  }
}

test.if(has("history"))(
  "an operator upgrades with a hold, rolls back, and upgrades for good",
  async () => {
    const release = lastRelease;
    const [former, current] = [[executableOf(release)], defaultProgram()];
    await using deployment = new Deployment(former);
    await deployment.start();
    const { operator, nodes } = deployment;
    const check = new HealthCheck(deployment);
    const expectLevel = async (level: number): Promise<void> => {
      for (const node of nodes)
        expect(await check.metric(node, "mufakat_feature_level", { group: "0" })).toEqual([level]);
    };
    await check.everything();

    await follow("Rolling upgrade", async (section) => {
      // The page's commands run with the new executable. The health checks keep using the former one.
      const laptop = deployment.addMachine("laptop");
      laptop.install(current);
      Object.assign(laptop.settings, operator.settings);
      const status = section.command("mufakat status");
      const settle = () => laptop.run(section.command("--wait-for", { 3: String(nodes.length) }));
      await laptop.run(section.command("mufakat backup"));
      expect((await laptop.run(status)).stdout).toContain(`feature level ${release.level}`);
      await expectLevel(release.level);
      const hold = section.quote("--hold-level N", { N: String(release.level) });
      for (const node of nodes) {
        node.install(current);
        await node.run(section.command("serve --check"));
      }
      await restartEach(deployment, current, hold, settle);
      await check.everything();

      await follow("Roll back", async () => {
        await expectLevel(release.level);
        await restartEach(deployment, former);
        await check.everything();
      });

      await restartEach(deployment, current, hold);
      await restartEach(deployment, current);
      expect(section.text).toContain(`has risen to ${FEATURE_LEVEL}`);
      await soon(() => expectLevel(FEATURE_LEVEL));
      await laptop.runUntil(status, (output) => output.includes(`feature level ${FEATURE_LEVEL}\n`));
    });

    // After the rise, the former version exits or stops its groups, and leaves the data fit for the new one.
    operator.install(current);
    const node = deployment.node("node4");
    await node.stop();
    node.install(former);
    node.start();
    await soon(async () => {
      if (!node.isRunning) return;
      const { error } = (await deployment.client(node).call("GET", "/readyz")).body;
      expect(error).toMatchObject({ code: "group_stopped", details: { reason: "outdated" } });
    });
    await node.stop();
    node.install(current);
    await deployment.startNode(node);
    await check.everything();
  },
  600_000,
);
