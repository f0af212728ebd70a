/** Follows the sections of the runbook that change the members. */
import { expect, test } from "bun:test";
import { readFileSync, rmSync } from "node:fs";
import { verifyReceipt } from "../../../src/library/client/index.ts";
import { Deployment } from "../../support/docs/runbook/deployment.ts";
import { HealthCheck, queueOn, served, soon } from "../../support/docs/runbook/health-check.ts";
import type { NodeMachine } from "../../support/docs/runbook/machine.ts";
import { follow, type Section } from "../../support/docs/runbook/page.ts";

/** The page says to repeat a change that is refused while shards move. */
async function change(deployment: Deployment, command: string): Promise<string> {
  return deployment.operator.runUntil(`${command} && echo accepted`, (output) => output.includes("accepted\n"));
}

/** Whether `mufakat ring show` reports that the shards have moved to the fifth node. */
function hasFiveNodes(ring: string): boolean {
  return ring.includes("node5") && !ring.includes("moves to");
}

async function addNode(deployment: Deployment, section: Section): Promise<void> {
  const node = deployment.addNode("node5");
  await deployment.operator.run(section.command("certs issue", { node4: node.id, "10.0.0.4": "127.0.0.1" }));
  deployment.copyKeys(node, "node5.tls.pem");
  await deployment.operator.run(section.command("cluster add", { NODE: node.id, "HOST:PEERPORT": node.peerAddress }));
  const serve = section.command("mufakat serve", {
    node4: node.id,
    "10.0.0.4:8001": node.address,
    "https://10.0.0.1:8001": deployment.node("node1").url,
    "node4.tls.pem": "keys/node5.tls.pem",
    "admin.token": deployment.operator.path("keys/admin.token"),
  });
  await deployment.startNode(node, serve);
  await deployment.operator.runUntil(section.command("ring show"), hasFiveNodes);
}

async function changeReplicas({ operator }: Deployment, section: Section): Promise<void> {
  await operator.run(section.command("replicas all"));
  await operator.runUntil("mufakat status", (output) => output.includes("queues: 2 further nodes may fail"));
  // The later steps and their checks assume the default.
  await operator.run(section.command("replicas all", { all: "3" }));
}

/** Repeats the status until the ledger has these validators, and all of them sign. */
async function allSign({ operator }: Deployment, count: number, command = "mufakat ledger status"): Promise<void> {
  await operator.runUntil(command, (output) => output.includes(`node${count}: ${count} reached`));
}

async function addAndRemoveValidator(deployment: Deployment, section: Section, check: HealthCheck): Promise<void> {
  const [{ operator }, node] = [deployment, deployment.node("node5")];
  await operator.run(section.command("ledger add"));
  deployment.copyKeys(node, "genesis.json", "node5.secrets.json");
  await node.stop();
  const keys = `${section.quote("--genesis")} keys/genesis.json ${section.quote("--secrets")} keys/node5.secrets.json`;
  await deployment.startNode(node, `mufakat serve --tls keys/node5.tls.pem ${keys}`);
  await allSign(deployment, 5);
  check.receipts.push(await submitted(deployment, node));
  expect(check.receipts.at(-1)?.certificate).toMatchObject({ node: "node5", changes: [{}] });

  await operator.run(section.command("ledger remove"));
  await allSign(deployment, 4);
  check.receipts.push(await submitted(deployment, node));
  expect(check.receipts.at(-1)?.certificate.node).not.toBe("node5");
}

async function rotateKey(deployment: Deployment, section: Section): Promise<void> {
  const node = deployment.node("node3");
  await deployment.operator.run(section.command("ledger rotate"));
  section.quote("keys/node3.secrets.json");
  deployment.copyKeys(node, "node3.secrets.json");
  await allSign(deployment, 4, section.command("ledger status"));
  node.hasNewKey = true;
}

function submitted(deployment: Deployment, node: NodeMachine): Promise<HealthCheck["receipts"][number]> {
  const path = `/pbft/request?client=${crypto.randomUUID()}&timestamp=1`;
  return served(() => deployment.client(node).call("POST", path, { body: { pay: node.id } }));
}

/** The ledger needs the rotated key now, because it cannot count on the liar. */
async function outliveLiar(deployment: Deployment, check: HealthCheck): Promise<void> {
  const { operator } = deployment;
  const [node1, node2] = [deployment.node("node1"), deployment.node("node2")];
  await served(() => deployment.client(node2).call("POST", "/pbft/simulate-byzantine?behavior_type=twoFacedVoter"));
  await soon(async () => {
    await submitted(deployment, node1);
    expect(await check.metric(node1, "mufakat_ledger_liars")).toEqual([1]);
  });
  const genesis = readFileSync(operator.path("keys/genesis.json"), "utf8");
  await soon(async () => {
    const receipt = await submitted(deployment, node1);
    expect(receipt.certificate.commit.signatures.map(({ node }) => node).toSorted()).toEqual([
      "node1",
      "node3",
      "node4",
    ]);
    check.receipts.push(receipt);
  });
  for (const receipt of check.receipts) expect((await verifyReceipt(receipt, genesis)).sequence).toBe(receipt.sequence);
  const verify = `--url ${node1.url} --json | mufakat ledger verify --genesis keys/genesis.json`;
  expect((await operator.run(`mufakat ledger get 1 ${verify}`)).stdout).toStartWith("valid: entry 1,");
  expect((await operator.run(`mufakat ledger submit {} ${verify}`)).stdout).toContain("of validator set 4");
  expect((await operator.run(`mufakat ledger evidence ${verify}`)).stdout).toContain("node2 signed conflicting");
  expect((await operator.run("mufakat status")).stdout).toContain("node1, node2, node3, node4 (set 4)");
}

async function removeNode(deployment: Deployment, section: Section): Promise<void> {
  const node = deployment.node("node5");
  await change(deployment, section.command("cluster remove", { node4: node.id }));
  expect(await node.exit()).toBe(78);
  rmSync(node.data, { recursive: true });
}

async function moveNode(deployment: Deployment, section: Section): Promise<void> {
  const node = deployment.node("node2");
  await node.stop();
  node.listenOn("127.0.0.2");
  deployment.listAddresses();
  await deployment.operator.run(section.command("certs renew", { HOST: "127.0.0.2" }));
  deployment.copyKeys(node, "node2.tls.pem");
  await deployment.startNode(
    node,
    `mufakat serve ${section.quote("--peers node2=HOST:PEERPORT", { "HOST:PEERPORT": node.peerAddress })}`,
  );
}

async function replaceNode(deployment: Deployment, section: Section): Promise<void> {
  const node = deployment.node("node3");
  await node.loseDisk();
  const { stderr } = await deployment.operator.run(section.command("cluster replace"));
  expect(stderr).toMatch(/node3 .*validator.*mufakat ledger rotate node3/);
  const join = section.quote("--join https://10.0.0.1:8001 --token-file admin.token", {
    "https://10.0.0.1:8001": deployment.node("node1").url,
    "admin.token": deployment.operator.path("keys/admin.token"),
  });
  await deployment.startNode(node, `mufakat serve ${join}`);
  await deployment.operator.runUntil(
    section.command("mufakat status"),
    (output) => !/only \d of \d replicas in sync/.test(output),
  );
}

test("an operator adds, removes, moves and replaces a node, and changes the validators", async () => {
  await using deployment = new Deployment();
  deployment.node("node2").settings["MUFAKAT_CHAOS"] = "true";
  await deployment.start();
  const check = new HealthCheck(deployment);
  await check.everything();

  const checked = (procedure: typeof addNode) => async (section: Section) => {
    await procedure(deployment, section);
    await check.everything();
  };
  await follow("Add a node", checked(addNode));
  await follow("Change the number of replicas", checked(changeReplicas));
  await follow("Add or remove a validator", (section) => addAndRemoveValidator(deployment, section, check));
  await follow("Remove a node", checked(removeNode));
  await follow("Change a node's address", checked(moveNode));
  await follow("Replace a node", checked(replaceNode));

  // Only three validators still sign, and the ledger needs all of them.
  const [node1, node4] = [deployment.node("node1"), deployment.node("node4")];
  expect((await deployment.operator.run("mufakat ledger status")).stdout).toContain("0 unresponsive");
  await node4.stop();
  await soon(async () => expect(await check.metric(node1, "mufakat_ledger_validators_reached")).toEqual([2]));
  for (const node of deployment.running) {
    await soon(async () => {
      const { body } = await deployment.client(node).call("POST", "/pbft/request", { body: { pay: "refused" } });
      expect(body.error).toMatchObject({ code: "no_quorum", details: { reachable: 2, needed: 3 } });
    });
  }
  await deployment.startNode(node4);
  await deployment.operator.runUntil(`mufakat ledger submit '{"pay":"again"}' --json`, (output) =>
    output.includes("certificate"),
  );

  await follow("Rotate a validator's key", checked(rotateKey));
  await outliveLiar(deployment, check);
}, 600_000);

// Four nodes would lose their own majority together with a shard's, so this cluster gets a fifth.
test("an operator recovers a shard that has lost two of its three replicas", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const { operator } = deployment;
  const [node1, node3, node5] = [
    deployment.node("node1"),
    deployment.node("node3"),
    await deployment.addCertifiedNode("node5"),
  ];
  deployment.join(node5, node1);
  const check = new HealthCheck(deployment);
  await deployment.ready(node5);
  await operator.runUntil("mufakat ring show", hasFiveNodes);
  await check.everything();

  await follow("Recover a lost shard", async (section) => {
    const { groups } = await served(() => deployment.client(node1).cluster());
    const lost = groups
      .slice(1)
      .filter(({ voters = [] }) => voters.includes("node3") && voters.includes("node5"))
      .map(({ group }) => group);
    expect(lost).not.toEqual([]);
    for (const node of [node3, node5]) await node.loseDisk();
    const refused = await deployment.client(node1).call("GET", `/queue/${queueOn(lost[0]!)}/stats`);
    expect(refused).toMatchObject({ status: 503, body: { error: { code: "no_leader" } } });

    for (const node of [node3, node5]) {
      await operator.run(section.command("cluster replace", { NODE: node.id }));
    }
    for (const shard of lost) {
      await operator.runUntil(section.command("mufakat status"), (output) =>
        output.includes(`mufakat cluster recover ${shard}`),
      );
      const recover = section.command("cluster recover", { 4: String(shard) });
      expect((await operator.run(recover, 1)).stdout).toMatch(/node\d has it up to entry[^]*Nothing was changed/);
      await operator.run(`${recover} ${section.quote("--accept-loss")}`);
    }
    for (const node of [node3, node5]) deployment.join(node, node1);
    await check.everything();
  });
}, 600_000);
