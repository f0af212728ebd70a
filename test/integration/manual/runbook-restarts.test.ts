/** Follows the sections of the runbook that restart nodes. */
import { expect, test } from "bun:test";
import { renameSync, rmSync } from "node:fs";
import { freePorts } from "../../support/free-ports.ts";
import { NodeClient, success } from "../../support/cluster/node-client.ts";
import { Deployment } from "../../support/docs/runbook/deployment.ts";
import { HealthCheck, served } from "../../support/docs/runbook/health-check.ts";
import type { Machine, NodeMachine } from "../../support/docs/runbook/machine.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { projectRoot } from "../../support/source-files.ts";

async function leaderOf(deployment: Deployment): Promise<NodeMachine> {
  const { groups } = await served(() => deployment.client(deployment.running[0]!).cluster());
  return deployment.node(groups[0]!.leader!);
}

test("an operator stops, kills and starts nodes, moves the leader, and answers alerts", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const { operator, nodes } = deployment;
  const check = new HealthCheck(deployment);
  await check.everything();

  await follow("Stop a node safely", async (section) => {
    const transfer = (node: string) => operator.run(section.command("cluster transfer", { "[NODE]": node }));
    expect((await transfer("")).stdout).toContain("is now the leader");
    expect((await transfer("node2")).stdout).toMatch(/^node2 is (now|already) the leader/);
    const leader = await leaderOf(deployment);
    expect(await leader.stop("SIGTERM")).toBe(0);
    await check.everything();
    await deployment.startNode(leader);
    await operator.runUntil(section.command("mufakat status"), (output) => output.includes("4 of 4 nodes answer"));

    await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
    for (const node of nodes) node.start();
    await check.everything();
  });

  await follow("Alert runbook", async (section) => {
    expect((await operator.run(section.command("mufakat status"))).stdout).toContain("4 of 4 nodes answer");
    await operator.run(section.command("certs renew"));
    for (const node of nodes) {
      deployment.copyKeys(node, `${node.id}.tls.pem`);
      await node.stop();
      await deployment.startNode(node);
      success(await deployment.client(node, null).call("GET", "/healthz"));
    }
    await nodes[0]!.run(section.command("audit verify"));
    expect((await operator.run(section.command("token ls"))).stdout).toContain("reader");
    expect((await operator.run(section.command("cache stats"))).stdout).toContain("near hits");
    const pushShow = section.command("queue push show", { QUEUE: "mails" });
    expect((await operator.run(pushShow)).stdout).toContain("mails has no push");
    await operator.run("mufakat store set stock tea 1");
    expect((await operator.run(section.command("store stats", { STORE: "stock" }))).stdout).toMatch(/keys\s+1\b/);
    expect((await operator.run(section.command("store ls"))).stdout).toContain("stock");
    await check.everything();
  });

  await follow("Long turns", async (section) => {
    const metrics = await deployment.client(nodes[0]!).metrics();
    for (const name of section.text.match(/mufakat_\w+/g)!) expect(metrics).toContain(`# TYPE ${name} `);
  });
}, 600_000);

test("an operator applies each remedy for a node that does not start", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const { operator } = deployment;
  const [node1, node2] = [deployment.node("node1"), deployment.node("node2")];
  const check = new HealthCheck(deployment);
  const refusal = async (machine: Machine, line: string, code: number): Promise<string> =>
    (await machine.run(line, code)).stderr;
  await check.everything();

  await follow("A node does not start", async (section) => {
    const laptop = deployment.addMachine("laptop");
    const start = (port: string): string => `env -C ${projectRoot} ${section.command("npm start", { 18001: port })}`;
    Object.assign(laptop.settings, { MUFAKAT_DATA: laptop.path("data"), npm_config_update_notifier: "false" });
    expect(await refusal(laptop, start(new URL(node1.url).port), 75)).toMatch(/port \d+ is taken/);
    const [port = 0] = freePorts(3);
    laptop.start(start(String(port)));
    await served(() => new NodeClient(`http://127.0.0.1:${port}`).locks());
    await laptop.stop();
    expect(
      await refusal(node1, `mufakat serve --listen 127.0.0.1:${port} --peer-listen 127.0.0.1:${port + 1}`, 75),
    ).toContain("in use by another process");

    await node2.stop();
    renameSync(node2.data, node2.path("unmounted"));
    expect(await refusal(node2, "mufakat serve", 78)).toMatch(/wiped/);
    rmSync(node2.data, { recursive: true });
    renameSync(node2.path("unmounted"), node2.data);
    expect(
      await refusal(
        node2,
        `mufakat serve --peers node2=${node2.peerAddress},a=127.0.0.1:${port},b=127.0.0.1:${port + 1}`,
        78,
      ),
    ).toContain("belongs to cluster");
    await deployment.startNode(node2);
    await check.everything();

    await operator.runUntil("mufakat cluster remove node2", (output) => output.includes("was removed"));
    await node2.exit();
    expect(await refusal(node2, "mufakat serve", 78)).toContain("removed");
    await node2.loseDisk();
    deployment.join(node2, node1);
    await check.everything();
  });
}, 600_000);
