/** Commands reach one node, as through a port forward, while the advertised addresses do not work for them. */
import { expect, spyOn, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import * as outgoing from "../../../src/node/server/plumbing/outgoing/http-request.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { secretsFile } from "../../../src/node/server/plumbing/base/configuration.ts";

test("status tells the truth, and waits out a join, a replacement and a removal", async () => {
  await using nodes = await ProcessCluster.start({ size: 4, initialMembers: 3, startOnly: [], flags: SLOW_HEARTBEATS });
  // Only this name works for the commands, while the nodes advertise 127.0.0.1 and relay to it.
  const forward = (id: string): string => nodes.url(id).replace("127.0.0.1", "localhost");
  const { directFetch } = outgoing;
  using _onlyForwards = spyOn(outgoing, "directFetch").mockImplementation((url, ...rest) =>
    url.includes("//localhost:") ? directFetch(url, ...rest) : Promise.reject(new Error("the name does not resolve")),
  );
  const start = (id: string): void => nodes.startNode(id);
  const through = (id: string, ...command: string[]) => cli([...command, "--url", forward(id)]);
  const settle = async (id: string, members: string[]): Promise<void> => {
    expect(await through(id, "status", "--wait-for", `${members.length}`, "--timeout", "90")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(`${members.length} of ${members.length} nodes are up`),
    });
    for (const member of members) {
      const { shards } = JSON.parse((await through(member, "ring", "show", "--json")).stdout) as {
        shards: { voters: string[]; ring_order: string[] }[];
      };
      for (const { voters, ring_order: order } of shards) expect(voters.toSorted()).toEqual(order.toSorted());
      expect(new Set(shards.flatMap(({ voters }) => voters))).toEqual(new Set(members));
    }
  };

  for (const id of ["node1", "node2", "node3"]) start(id);
  await nodes.leader();
  start("node4");
  await settle("node4", nodes.ids);
  const all = await cli(["status", "--url", nodes.ids.map(forward).join()]);
  expect(all.stdout).toContain("4 of 4 nodes answer");

  nodes.signal("node4", "SIGSTOP");
  expect((await through("node2", "status", "--wait-for", "4", "--timeout", "0")).code).not.toBe(0);
  await nodes.kill("node4");
  await eventually(
    async () => /3 of 4 nodes are up[^]*node4 is unreachable/.test((await through("node2", "status")).stdout),
    {
      what: "status reports node4",
    },
  );
  rmSync(nodes.node("node4").dataDirectory, { recursive: true });
  const replace = (id: string) => through(id, "cluster", "replace", "node4", "--if-down");
  expect(await replace("node2")).toMatchObject({ code: 0, stdout: expect.stringContaining("can rejoin"), stderr: "" });
  start("node4");
  await settle("node3", nodes.ids);
  // A repeated step must not void the data with which the node has just joined.
  for (const id of ["node2", "node4"])
    expect(await replace(id)).toMatchObject({ code: 0, stdout: "node4 is up as replica 5, so it was not replaced\n" });

  const removal = through("node1", "cluster", "remove", "node2");
  await settle("node1", nodes.others("node2"));
  expect(await removal).toMatchObject({ code: 0, stderr: "" });
}, 300_000);

test("a removal names the dead node that its shards must move to, and ends once that node is removed", async () => {
  await using nodes = await ProcessCluster.start({ size: 5, flags: SLOW_HEARTBEATS });
  const run = (...command: string[]) => cli([...command, "--url", nodes.url("node1")]);
  expect(await run("status", "--wait-for", "5", "--timeout", "90")).toMatchObject({ code: 0 });
  await nodes.kill("node4");
  await eventually(async () => (await run("cluster", "remove", "node5")).stderr.includes("to node4, which is down"), {
    deadlineMs: 90_000,
    what: "the removal names node4",
  });
  for (const id of ["node4", "node5"]) expect(await run("cluster", "remove", id, "--wait")).toMatchObject({ code: 0 });
}, 240_000);

test("a node without the ledger relays to the members that a command cannot reach", async () => {
  await using nodes = await ProcessCluster.start({
    size: 2,
    initialMembers: 1,
    startOnly: [],
    tokens: "require",
    flags: SLOW_HEARTBEATS,
  });
  writeGenesis(nodes.keys, "test", new Map([["node1", { host: "127.0.0.1", port: nodes.node("node1").peerPort }]]));
  nodes.startNode("node1", { "--genesis": nodes.genesis, "--secrets": join(nodes.keys, secretsFile("node1")) });
  await nodes.ready("node1");
  const tokenFile = join(nodes.directory, "admin.token");
  nodes.startNode("node2", { "--token-file": tokenFile });
  await nodes.ready("node2");
  const forward = nodes.url("node2");
  const { directFetch } = outgoing;
  using _onlyForward = spyOn(outgoing, "directFetch").mockImplementation((url, ...rest) =>
    url.startsWith(forward) ? directFetch(url, ...rest) : Promise.reject(new Error("the name does not resolve")),
  );
  const run = (...command: string[]) => cli([...command, "--url", forward, "--token-file", tokenFile]);
  await eventually(async () => (await run("ledger", "submit", '{"n":12345678901234567890}')).code === 0, {
    what: "an entry",
  });

  expect((await run("status")).stdout).toMatch(/node1 is up, but seen only through node2[^]*ledger validators: node1/);
  expect((await run("cache", "stats")).stdout).toMatch(/^node1 +0 /m);
  expect((await run("ledger", "tail")).stdout).toContain('{"n":12345678901234567890}');
  const continued = await run("ledger", "continue", join(nodes.directory, "next"), "--dir", nodes.keys);
  expect(continued.stderr).toContain('may still sign. "mufakat ledger rotate"');
  expect(await run("ledger", "rotate", "node1", "--dir", nodes.keys)).toMatchObject({ code: 0 });

  const relay = async (relayTo: string, token?: string) =>
    (await directFetch(`${forward}/pbft/status`, { method: "GET" }, { relayTo, token })).status;
  expect([await relay("node1"), await relay("node9", nodes.adminToken)]).toEqual([401, 503]);
}, 120_000);
