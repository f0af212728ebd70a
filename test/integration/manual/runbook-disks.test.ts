/** Follows the sections of the runbook about full and damaged disks, and stopped groups. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defaultProgram, type Program, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { Deployment } from "../../support/docs/runbook/deployment.ts";
import { HealthCheck, served, soon } from "../../support/docs/runbook/health-check.ts";
import type { NodeMachine } from "../../support/docs/runbook/machine.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { SmallDisk } from "../../support/cluster/small-disk.ts";
import { has } from "../../support/needs.ts";

type Status = { readonly groups: { readonly stopped?: { readonly reason: string } }[] };

const DISK_MIB = 120;

test.if(has("tmpfs"))(
  "an operator frees space on full disks",
  async () => {
    await using deployment = new Deployment();
    using disks = new DisposableStack();
    const { operator, nodes } = deployment;
    const full = nodes.slice(2).map((node) => disks.use(new SmallDisk(node.data, DISK_MIB)));
    await deployment.start();
    const check = new HealthCheck(deployment);
    await check.everything();

    await follow("A full disk", async (section) => {
      const client = deployment.client(nodes[0]!);
      for (const disk of full) disk.fill();
      await soon(async () => {
        expect((await operator.run(section.command("mufakat status"))).stdout).toMatch(
          /node3 .* full .*\n.*node4 .* full /,
        );
      });
      const [lock, token] = Object.entries(check.state.holds)[0]!;
      const released = Object.keys(check.state.holds)[1]!;
      for (const node of nodes) {
        const each = deployment.client(node);
        await soon(async () => expect((await each.acquire(lock, { owner: "rival", timeout: 0 })).status).toBe(507));
        expect((await served(() => each.inspect(lock))).fencing_token).toBe(token);
        await served(() => each.acquire(lock, { owner: "holder", ttl: 3_600 }));
      }
      await served(() => client.release(released, { owner: "holder" }));
      delete check.state.holds[released];
      expect((await deployment.client(nodes[3]!).call("POST", "/pbft/request", { body: {} })).status).toBe(507);

      for (const disk of full) disk.clear();
      await check.everything();
    });
  },
  600_000,
);

/** Flips a bit of an early entry. Later entries prove that it was durable, and not a torn write. */
function damageLog(node: NodeMachine): void {
  const segments = readdirSync(join(node.data, "wal")).map((name) => join(node.data, "wal", name));
  const path = segments.find((segment) => readFileSync(segment).includes("lock-1"))!;
  const bytes = readFileSync(path);
  const offset = bytes.indexOf("lock-1");
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset);
  writeFileSync(path, bytes);
}

test("a node repairs its damaged log, and an operator replaces a node that cannot start", async () => {
  await using deployment = new Deployment();
  await deployment.start();
  const { operator } = deployment;
  const node = deployment.node("node3");
  const check = new HealthCheck(deployment);
  await check.everything();

  await follow("Damaged disks", async (section) => {
    await node.stop("SIGKILL");
    damageLog(node);
    node.hasLostRecords = true;
    await deployment.startNode(node);
    expect(node.log).toMatch(/damaged in \S+\.wal at offset \d+/);
    await operator.runUntil(section.command("mufakat status"), (output) => !output.includes("repairing"));
    await check.everything();

    await node.stop();
    for (const name of ["VERSION", "identity.json", "peers.json"]) {
      const path = join(node.data, section.quote(name));
      const intact = readFileSync(path);
      writeFileSync(path, "\0damaged");
      expect((await node.run("mufakat serve", 78)).stderr).toMatch(/is damaged: .*replace the node/);
      writeFileSync(path, intact);
    }
    for (const copy of ["wal", "votes"]) rmSync(join(node.data, copy), { recursive: true });
    const [, replace = ""] = /"(mufakat cluster replace .*?)"/.exec((await node.run("mufakat serve", 78)).stderr) ?? [];
    await operator.run(replace);
    await node.loseDisk();
    deployment.join(node, deployment.node("node1"));
    await check.everything();
  });
}, 600_000);

/** The real program with a fault in its state machine. */
function faultyProgram(module: string): Program {
  return sourceProgram.toSpliced(1, 0, "--preload", join(import.meta.dir, "../../support/preloads", module));
}

test("an operator revives a poisoned and a diverged group", async () => {
  await using deployment = new Deployment();
  const node = deployment.node("node4");
  node.install(faultyProgram("poisoned-machine.ts"));
  await deployment.start();
  const [client, healthy] = [deployment.client(node), deployment.client(deployment.node("node1"))];
  const check = new HealthCheck(deployment);
  const hold = async (lock: string): Promise<void> => {
    check.state.holds[lock] = (
      await served(() => healthy.acquire(lock, { owner: "holder", ttl: 3_600 }))
    ).fencing_token;
  };
  /** Restarts the node after each crash, as a supervisor does. */
  const stopsAs = (reason: string): Promise<void> =>
    soon(async () => {
      if (!node.isRunning) node.start();
      expect((await client.call("GET", "/readyz")).body.error).toMatchObject({ code: "group_stopped" });
      expect((await client.call<Status>("GET", "/cluster?consistency=local")).body.groups[0]?.stopped?.reason).toBe(
        reason,
      );
      expect((await client.inspect("any")).status).toBe(503);
    });
  await check.everything();

  await follow("Stopped groups", async (section) => {
    await hold("poison");
    await stopsAs(section.quote("poisoned"));
    await deployment.operator.runUntil(section.command("mufakat status"), (output) =>
      /node4 has stopped: entry \d+/.test(output),
    );
    await node.stop();
    rmSync(join(node.data, section.quote("suspects.json")));
    node.start();
    expect(await node.exit()).not.toBe(0);
    await stopsAs("poisoned");
    await node.stop();
    node.install(faultyProgram("forgetful-machine.ts"));
    // Both faulty programs run the same sources, so they count as one build.
    rmSync(join(node.data, "suspects.json"));
    await deployment.startNode(node);
    await check.everything();

    await hold("lost");
    // Replicas compare their state every 1,000 entries.
    for (let i = 0; i < 20; i++) {
      await Promise.all(Array.from({ length: 50 }, () => served(() => healthy.fence("filler", 1))));
    }
    await stopsAs(section.quote("diverged"));
    await node.stop();
    node.install(defaultProgram());
    await deployment.startNode(node);
    await check.everything();
  });
}, 600_000);
