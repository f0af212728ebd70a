/** Tests bootstrap settings against an existing data directory. */
import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { NewDataDirectory } from "../../../../src/node/io/disk/new-data-directory.ts";
import { bootstrapCluster } from "../../../../src/node/offline/bootstrap-cluster.ts";
import { nodeConfiguration, type NodeFlags } from "../../../../src/node/settings/node-configuration.ts";
import { StartError } from "../../../../src/core/kernel/start-error.ts";
import type { Configuration } from "../../../../src/core/raft/types.ts";
import { ClusterBootstrap, planStart } from "../../../../src/node/server/assembly/startup/cluster-bootstrap.ts";
import { surveyData } from "../../../../src/node/server/assembly/startup/data-survey.ts";
import { firstConfiguration } from "../../../../src/node/server/plumbing/groups/membership.ts";
import { appOver } from "../../../support/http/app.ts";
import { ScriptedControlGroup } from "../../../support/engine/scripted-control-group.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { servedMachine } from "../../../support/cluster/node-data.ts";

const temporary = temporaryDirectory();
const group = new ScriptedControlGroup();
const { app } = appOver(group);
const other = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => app.fetch(request) });
const otherUrl = `http://127.0.0.1:${other.port}`;
const nowhere = `http://127.0.0.1:${freePorts(1)[0]}`;
let directories = 0;

afterAll(async () => {
  await other.stop(true);
  temporary[Symbol.dispose]();
});

const warnings: string[] = [];
const log = { debug() {}, info() {}, warn: (_: object, message: string) => void warnings.push(message), error() {} };
const peers = (...names: string[]) => names.map((name) => `${name}=127.0.0.1:900${name.at(-1)}`).join(",");

function bootstrap(flags: NodeFlags): ClusterBootstrap {
  return new ClusterBootstrap(nodeConfiguration(flags, {}).configuration, log, undefined);
}

/** A directory of node1 after its first start. */
async function begun(flags: NodeFlags = {}): Promise<string> {
  const data = join(temporary.path, `d${++directories}`);
  const directory = await bootstrap({ ...flags, data }).openDirectory();
  if (directory.isUnused) directory.rememberIncarnation(3, 33);
  directory.close();
  return data;
}

/** The errors or warnings of a start. @param members the membership in the log, if it has one */
async function startOn(data: string, flags: NodeFlags, members?: Configuration): Promise<string> {
  warnings.length = 0;
  const starting = bootstrap({ ...flags, data });
  const directory = await starting.openDirectory();
  try {
    await starting.confirm(directory, members ?? directory.identity.membership!);
    return warnings.join("; ");
  } catch (error) {
    if (error instanceof StartError) return `78 ${error.message}`;
    throw error;
  } finally {
    directory.close();
  }
}

async function checkOn(data: string, flags: NodeFlags): Promise<string> {
  const { configuration } = nodeConfiguration({ ...flags, data }, {});
  const said: string[] = [];
  return planStart(configuration, (warning) => void said.push(warning)).then(
    () => said.join("; "),
    (error: Error) => `78 ${error.message}`,
  );
}

const grown = (...names: string[]) =>
  firstConfiguration(new Map(names.map((name, i) => [name, { host: "127.0.0.1", port: 9001 + i }])));

describe("the data directory of a single-node cluster", () => {
  test("rejects --join for another cluster", async () => {
    const data = await begun();
    for (const join of [otherUrl, nowhere]) {
      const said = await startOn(data, { join });
      expect(said).toBe(
        `78 The data directory ${data} belongs to cluster "mufakat" with node1 as its only node, not to the cluster of ${join}: ` +
          "empty the directory to join, or drop --join to stay in that cluster.",
      );
      expect(await checkOn(data, { join })).toBe(said);
    }
    expect(await startOn(data, { join: "http://localhost:8001" })).toBe("");
  });

  test("rejects --peers for a cluster of two or three", async () => {
    const data = await begun();
    for (const named of [peers("node1", "node2", "node3"), peers("node1", "node2")]) {
      const said = await startOn(data, { peers: named });
      expect(said).toStartWith(
        `78 The data directory ${data} belongs to cluster "mufakat" of node1, but --peers also names node2`,
      );
      expect(await checkOn(data, { peers: named })).toBe(said);
    }
    expect(await startOn(data, { peers: peers("node1") })).toBe("");
  });

  test("accepts --peers with any number of nodes after a restore, and warns that they must join", async () => {
    const directory = new NewDataDirectory(join(temporary.path, "restored"));
    const state = { machine: servedMachine(), point: { index: 1, term: 1, leaseTimeMs: 0 }, stateBytes: 0 };
    const old = { configuration: grown("node1"), clusterName: "mufakat", nodeId: "node1", shards: [] };
    const { path } = await bootstrapCluster(directory, { ...state, ...old, mayHaveHadLedger: false }, () => {});
    directory.finish();
    directory.close();
    const five = { peers: peers("node1", "node2", "node3", "node4", "node5") };
    const said = await startOn(path, five);
    expect(said).toStartWith("node2 is not a member of this cluster: start it with --join");
    expect(await checkOn(path, five)).toBe(said);
  });

  test("accepts the names of nodes that have since joined or left", async () => {
    const data = await begun();
    expect(await startOn(data, { peers: peers("node1", "node2", "node3") }, grown("node1", "node2", "node3"))).toBe("");
    const shrunk = grown("node1");
    const since = { ...shrunk, facts: { ...shrunk.facts!, nextReplica: 4 } };
    expect(await startOn(data, { peers: peers("node1", "node2", "node3") }, since)).toContain("node2 is not a member");
  });
});

describe("the data directory of a multi-node cluster", () => {
  const three = peers("node1", "node2", "node3");

  test("accepts its original flags after the cluster has grown, and warns of an unknown node", async () => {
    const data = await begun({ peers: three });
    expect(await startOn(data, { peers: three }, grown("node1", "node2", "node3", "node4", "node5"))).toBe("");
    expect(await checkOn(data, { peers: three })).toBe("");
    expect(await checkOn(data, {})).toBe("");
    const withStranger = { peers: peers("node1", "node2", "node3", "node4") };
    expect(await checkOn(data, withStranger)).toBe(
      "node4 is not a member of this cluster: start it with --join, or drop it from --peers",
    );
    expect(await startOn(data, { peers: peers("node1", "node4", "node5") })).toStartWith("78 ");
  });

  test("accepts --join if that node is down or in the same cluster, and rejects it otherwise", async () => {
    const data = await begun({ peers: three });
    expect(await startOn(data, { join: nowhere })).toBe("");
    const said = await startOn(data, { join: otherUrl });
    expect(said).toContain(
      `belongs to cluster "mufakat", but the node at ${otherUrl} belongs to "test": empty the directory to join`,
    );
    expect(await checkOn(data, { join: otherUrl })).toBe(said);
    const { identity } = await withDirectory(data);
    const { clusterId, incarnation } = group.nodeStatus;
    group.nodeStatus = {
      ...group.nodeStatus,
      clusterId: identity.clusterId,
      incarnation: String(identity.incarnation),
    };
    try {
      expect(await startOn(data, { join: otherUrl })).toBe("");
      // The cluster id is a hash of names, which another cluster may share.
      group.nodeStatus = { ...group.nodeStatus, incarnation: "7" };
      expect(await startOn(data, { join: otherUrl })).toStartWith("78 ");
    } finally {
      group.nodeStatus = { ...group.nodeStatus, clusterId, incarnation };
    }
  });

  async function withDirectory(data: string) {
    const directory = await bootstrap({ data }).openDirectory();
    directory.close();
    return directory;
  }
});

describe("serve --check", () => {
  test("reports the same directory errors as a start, without changing anything", async () => {
    const data = await begun();
    expect(await checkOn(data, { cluster: "other" })).toContain('belongs to cluster "mufakat", not to "other"');
    expect(await checkOn(data, { id: "node2" })).toContain('belongs to node "node1", not to "node2"');
    expect(await checkOn(data, { queueReplicas: "5" })).toContain("drop --queue-replicas");
    expect(await checkOn(data, { queueReplicas: "all" })).toBe("");
    const fresh = join(temporary.path, "none");
    expect(await checkOn(fresh, { join: nowhere })).toBe("");
    expect(await checkOn(fresh, { join: otherUrl, cluster: "shop" })).toContain(
      'belongs to cluster "test", not to "shop"',
    );
    expect(surveyData(fresh)).toBeUndefined();
  });

  test("shows the members of the cluster to join", async () => {
    const { configuration } = nodeConfiguration(
      { id: "node9", join: otherUrl, data: join(temporary.path, "none") },
      {},
    );
    const { state, members, clusterName } = await planStart(configuration, () => {});
    expect([state, clusterName, [...members.keys()]]).toEqual([
      "joins",
      "test",
      expect.arrayContaining(["node2", "node9"]),
    ]);
  });
});

test("a node stopped before its admission asks to join again, including under `up`", async () => {
  const data = join(temporary.path, "waiting");
  (await bootstrap({ id: "node9", join: otherUrl, data }).openDirectory()).close();
  expect(surveyData(data)).toBeUndefined();
});

test("--join tries each address of a list, but not two schemes", async () => {
  await using foreign = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("<html>") });
  const flags = {
    id: "node9",
    join: [nowhere, foreign.url.origin, otherUrl].join(),
    data: join(temporary.path, "list"),
  };
  expect(await planStart(nodeConfiguration(flags, {}).configuration, () => {})).toMatchObject({ state: "joins" });
  const directory = await bootstrap(flags).openDirectory();
  directory.close();
  expect(directory.identity.clusterName).toBe("test");
  expect(() => bootstrap({ ...flags, join: `https://127.0.0.1:1,${otherUrl}` })).toThrow("mixes http and https");
});

test("--join ignores reply fields that a later release has added", async () => {
  await using later = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { pathname, search } = new URL(request.url);
      const body = request.method === "GET" ? null : await request.text();
      const reply = await fetch(otherUrl + pathname + search, { method: request.method, body });
      const { members, ...rest } = (await reply.json()) as { members: object[] };
      return Response.json({ ...rest, added: 1, members: members.map((member) => ({ ...member, added: 1 })) });
    },
  });
  const flags = { id: "node8", join: later.url.origin, data: join(temporary.path, "later") };
  expect(await planStart(nodeConfiguration(flags, {}).configuration, () => {})).toMatchObject({ state: "joins" });
  const directory = await bootstrap(flags).openDirectory();
  directory.close();
  expect(directory.identity.clusterName).toBe("test");
});

test("a start and its check refuse a new data directory inside another, as after a restore into the parent", async () => {
  const outer = await begun();
  const data = join(outer, "node1");
  const refusal = `${data} is inside another data directory, ${outer},`;
  expect(() => bootstrap({ data })).toThrow(refusal);
  await expect(checkOn(data, {})).rejects.toThrow(refusal);
  expect(await startOn(outer, {})).toBe("");
});
