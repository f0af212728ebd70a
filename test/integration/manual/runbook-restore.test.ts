/** Follows the sections of the runbook that create a new cluster from old state. */
import { expect, test } from "bun:test";
import { copyFileSync, existsSync, renameSync } from "node:fs";
import { connect } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { NodeClient } from "../../support/cluster/node-client.ts";
import { Deployment } from "../../support/docs/runbook/deployment.ts";
import { HealthCheck, queueOn, served } from "../../support/docs/runbook/health-check.ts";
import type { NodeMachine } from "../../support/docs/runbook/machine.ts";
import { filledIn, follow, Section, sectionsOf } from "../../support/docs/runbook/page.ts";

function adminTokenIn(output: string): string {
  return /mfk_\w+/.exec(output)![0];
}

/** Runs the two commands that `restore` and `recover` print, with each node's usual settings. */
async function startAsPrinted(deployment: Deployment, first: NodeMachine, output: string): Promise<void> {
  const [start = "", join = ""] = output.match(/(?<=^ {2}).* serve .*/gm) ?? [];
  await deployment.startNode(first, start);
  const [, example = ""] = /--id (\S+)/.exec(join) ?? [];
  for (const node of deployment.nodes.filter((other) => other !== first)) {
    const own = filledIn(join, { [example]: node.id, DIR: node.data, "HOST:PORT": node.address });
    await deployment.startNode(node, `env MUFAKAT_TOKEN=${adminTokenIn(output)} ${own.replace("http://", "https://")}`);
  }
}

/** Writes the successor's keys, and restarts each validator with them. The earlier keys stay in `old-keys`. */
async function continueLedger(deployment: Deployment, check: HealthCheck): Promise<void> {
  const { operator, nodes } = deployment;
  await follow("Continue the ledger", async (section) => {
    const { stdout } = await operator.run(`${section.command("ledger continue")} --json`);
    await operator.run("cp -r keys old-keys && cp keys2/* keys");
    for (const node of nodes) {
      await node.stop("SIGKILL");
      deployment.copyKeys(node, "genesis.json", `${node.id}.secrets.json`);
      node.hasLostRecords = false;
      await deployment.startNode(node);
    }
    check.expectContinued((JSON.parse(stdout) as { cut: { sequence: number } }).cut.sequence);
    await check.everything();
  });
  await follow("What clients see", async (section) => {
    const old = section.command("ledger export", { "keys/genesis.json": "old-keys/genesis.json" });
    await operator.run(`${old} | mufakat ledger verify --genesis old-keys/genesis.json`);
  });
}

test("an operator restores a backup onto the same machines, and again with a floor for fencing tokens", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const { operator, nodes } = deployment;
  const node1 = deployment.node("node1");
  const check = new HealthCheck(deployment);
  await check.everything();
  const saved = structuredClone(check.state);

  await follow("Point-in-time backups", async (section) => {
    const { url } = deployment.node("node2");
    await operator.run(section.command("mufakat backup FILE", { FILE: "backup", "http://127.0.0.1:8001": url }));
    await operator.run("mufakat ledger export > exported.jsonl");
  });
  // These writes are lost, but their identifiers must not return.
  await check.everything();

  await follow("Restore a backup", async (section) => {
    for (const node of nodes) expect(await node.stop()).toBe(0);
    copyFileSync(operator.path("backup"), node1.path("backup"));
    const restore = section.command("mufakat restore FILE", { FILE: "backup", DIR: node1.data, NAME: node1.id });
    expect((await node1.run(restore, 78)).stderr).toContain("left unchanged");
    for (const node of nodes) renameSync(node.data, node.path("old-data"));
    const { stdout } = await node1.run(restore);
    check.expectNewCluster(saved, adminTokenIn(stdout));
    await deployment.startNode(node1);
    for (const node of nodes.slice(1)) {
      const join = section.quote("--join https://10.0.0.1:8001 --token-file admin.token", {
        "https://10.0.0.1:8001": node1.url,
        "admin.token": operator.path(section.quote("keys/admin.token")),
      });
      await deployment.startNode(node, `mufakat serve ${join}`);
    }
    await operator.runUntil(
      section.command("mufakat status"),
      (output) => nodes.every(({ id }) => output.includes(id)) && !/only \d of \d replicas in sync/.test(output),
    );
    const [lock, token] = Object.entries(saved.holds)[0]!;
    await operator.run(`${section.command("lock release")} ${lock} --token ${token}`);
    delete check.state.holds[lock];
    await check.everything();
    await operator.run("mufakat ledger verify exported.jsonl --genesis keys/genesis.json");
  });

  // One machine, which has neither TLS nor tokens.
  await follow("Test a restore", async (section) => {
    const laptop = deployment.addMachine("laptop");
    const [port = 0] = freePorts(3);
    await laptop.run(
      section.command("mufakat restore FILE", { FILE: operator.path("backup"), "DIR/node1": "data/node1" }),
    );
    laptop.start(`${section.command("mufakat up", { DIR: "data" })} --port ${port}`);
    for (const client of [0, 1, 2].map((i) => new NodeClient(`http://127.0.0.1:${port + i}`))) {
      await served(() => client.call("GET", "/readyz"));
      expect(Object.keys((await served(() => client.locks())).locks).toSorted()).toEqual(
        Object.keys(saved.holds).toSorted(),
      );
      const { messages } = await served(() => client.call<{ messages: unknown }>("GET", `/queue/${queueOn(1)}/browse`));
      expect(messages).toMatchObject(saved.messages[queueOn(1)]!);
      // `up` has made new keys, which begin a new ledger.
      await served(() => client.call("POST", "/pbft/request", { body: {} }));
    }
    expect(await laptop.stop()).toBe(0);
  });

  await follow("Fencing tokens after a restore", async (section) => {
    expect(existsSync(node1.path(section.quote("FILE.tokens", { FILE: "backup" })))).toBe(true);
    for (const node of nodes) await node.loseDisk();
    // The old cluster's clock was a year ahead.
    check.highestFencingToken += 365 * 2 ** 40;
    const above = section.quote("--tokens-above N", { N: String(check.highestFencingToken) });
    const { stdout } = await node1.run(`mufakat restore backup ${above}`);
    check.expectNewCluster(saved, adminTokenIn(stdout));
    await startAsPrinted(deployment, node1, stdout);
    await check.everything();
  });
}, 600_000);

test("a backup through a pipe with the first node down restores locks and queues, repeats no id and continues the ledger", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const { operator, nodes } = deployment;
  const node1 = deployment.node("node1");
  const check = new HealthCheck(deployment);
  await check.everything();
  const receipt = await operator.run(`mufakat ledger submit '{"pay":"first"}' --json | tee first.json`);
  const { sequence } = JSON.parse(receipt.stdout) as { sequence: number };

  await node1.stop("SIGKILL");
  await operator.run("mufakat backup - | gzip > backup.gz");
  await operator.run("gunzip < backup.gz | mufakat restore - --check --genesis keys/genesis.json");
  const saved = structuredClone(check.state);
  await check.everything();

  for (const node of nodes) await node.loseDisk();
  const { stdout } = await node1.run(`gunzip < ${operator.path("backup.gz")} | mufakat restore -`);
  check.expectNewCluster(saved, adminTokenIn(stdout));
  await deployment.startNode(node1);
  for (const node of nodes.slice(1)) deployment.join(node, node1);
  await check.everything();
  expect((await operator.run(`mufakat ledger submit '{"pay":"second"}'`, 69)).stderr).toMatch(/closed.*restore/);
  expect((await operator.run("mufakat ledger status")).stdout).toMatch(/closed.*restore/);

  await operator.run("mufakat ledger export > ledger.jsonl");
  for (const id of ["node2", "node3", "node4"]) {
    const trust = "--genesis keys/genesis.json --ledger ledger.jsonl";
    await operator.run(`mufakat audit verify --id ${id} --data ${node1.data}/restored/${id} ${trust}`);
  }

  await continueLedger(deployment, check);
  await operator.run("mufakat ledger verify first.json --genesis old-keys/genesis.json");
  const get = `mufakat ledger get ${sequence} --json --url ${deployment.node("node4").url}`;
  for (const keys of ["keys", "old-keys"])
    await operator.run(`${get} | mufakat ledger verify --genesis ${keys}/genesis.json`);
  await operator.run(`mufakat ledger submit '{"pay":"second"}' --json > second.json`);
  await operator.run("mufakat ledger verify second.json --genesis keys/genesis.json");
  await operator.run("mufakat ledger verify second.json --genesis old-keys/genesis.json", 65);

  node1.signal("SIGHUP");
  await node1.logs("SIGHUP");
  await served(() => deployment.client(node1).locks());
}, 600_000);

test("an operator recovers from the better of two survivors", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const check = new HealthCheck(deployment);
  const [behind, ahead] = [deployment.node("node2"), deployment.node("node4")];
  await check.everything();
  await behind.stop("SIGKILL");
  await check.everything();
  const { groups } = await served(() => deployment.client(ahead).cluster());
  for (const id of ["node1", "node3"]) await deployment.node(id).loseDisk();

  await follow("Recover from quorum loss", async (section) => {
    await ahead.stop();
    const recover = (node: NodeMachine): string => section.command("--from-survivor", { DIR: node.data });
    const survey = async (node: NodeMachine) => {
      const { stdout } = await node.run(recover(node), 1);
      const [, index, term] = /^has .* entry (\d+) of term (\d+)$/m.exec(stdout) ?? [];
      return { node, stdout, index: Number(index), term: Number(term) };
    };
    const surveys = [await survey(behind), await survey(ahead)];
    const [best] = surveys.toSorted((one, other) => other.term - one.term || other.index - one.index);
    expect(best?.node.id).toBe(ahead.id);
    const { stdout } = await ahead.run(`${recover(ahead)} ${section.quote("--accept-loss")}`);
    expect(existsSync(section.quote("DIR.before-recovery", { DIR: ahead.data }))).toBe(true);

    const lost = groups.filter(({ role }) => role === "none").map(({ group }) => group);
    for (const output of [best!.stdout, stdout])
      expect(output.match(/(?<=^group )\d+(?= +lost)/gm)?.map(Number)).toEqual(lost);
    for (const shard of lost) check.state.messages[queueOn(shard)] = [];
    check.expectNewCluster(check.state, adminTokenIn(stdout));
    await behind.loseDisk();
    await startAsPrinted(deployment, ahead, stdout);
    await check.everything();
  });
}, 600_000);

test("the rehearsal of a restore pushes no message, even with the settings of the real nodes", async () => {
  let requests = 0;
  let isUp = false;
  const fetch = () => (isUp ? new Response(String(++requests)) : new Response("", { status: 502 }));
  const endpoint = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  await using _endpoint = { [Symbol.asyncDispose]: () => endpoint.stop(true) };
  await using deployment = new Deployment();
  const laptop = deployment.addMachine("laptop");
  laptop.settings["MUFAKAT_PUSH_TO"] = endpoint.url.origin;
  const [port = 0] = freePorts(3);
  const url = `http://127.0.0.1:${port}`;

  laptop.start(`mufakat up --data real --nodes 1 --port ${port}`);
  await using real = connect(url, { timeoutMs: 60_000 });
  await real.queue("mails").push({ url: endpoint.url.href, secret: `whsec_${btoa("the only secret of this test")}` });
  await real.queue("mails").publish("a real mail");
  await laptop.run(`mufakat backup backup --url ${url}`);
  expect(await laptop.stop()).toBe(0);

  isUp = true;
  const section = new Section("Test a restore", sectionsOf().get("Test a restore")!);
  await laptop.run(section.command("mufakat restore FILE", { FILE: "backup", "DIR/node1": "copy/node1" }));
  laptop.start(`${section.command("mufakat up", { DIR: "copy" })} --port ${port}`);
  await using copy = connect(url, { timeoutMs: 60_000 });
  const mails = copy.queue("mails");
  await mails.publish("a mail of the rehearsal");
  expect((await mails.stats()).paused).toBe(true);
  expect(requests).toBe(0);
  await mails.resume();
  await eventually(() => requests > 0, { what: "a push after the queue is resumed" });
}, 300_000);
