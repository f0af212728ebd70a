import { afterEach, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { tlsText } from "../../../src/cli/commands/status/tls.ts";
import { certifyNode, createAuthority } from "../../../src/node/server/plumbing/tls/signing.ts";
import { capability } from "../../../src/core/kernel/feature-level.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { credentialsOf, days } from "../../support/cluster/node-certificates.ts";
import { freePorts } from "../../support/free-ports.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const servers: Bun.Server<undefined>[] = [];

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop(true)));
});

function serve(port: number, answer: (path: string) => Response): string {
  const fetch = ({ url }: Request): Response => {
    const { pathname } = new URL(url);
    // A node of 0.7.0 lacks this route.
    if (pathname === "/monitor/obstacles") return new Response("", { status: 404 });
    return pathname === "/topics" ? Response.json({ topics: [] }) : answer(pathname);
  };
  const server = Bun.serve({ hostname: "127.0.0.1", port, fetch });
  servers.push(server);
  return `http://127.0.0.1:${server.port}`;
}

function cluster(
  nodeId: string,
  leader: string | null,
  ports: Readonly<Record<string, number>>,
  down: readonly string[] = [],
) {
  return {
    cluster_name: "mufakat",
    cluster_id: "c1",
    node_id: nodeId,
    incarnation: "i1",
    version: "0.1.0",
    members: Object.entries(ports).map(([id, port]) => ({
      node_id: id,
      replica: 1,
      role: "voter",
      address: null,
      peer_address: `127.0.0.1:${port + 1000}`,
      connected: !down.includes(id),
      is_leader: id === leader,
      disk: "ok",
      match_index: null,
    })),
    groups: [
      {
        group: 0,
        role: nodeId === leader ? "leader" : "follower",
        leader,
        term: 7,
        commit_index: 42,
        applied_index: 41,
        snapshot_index: 40,
        compacted_index: 30,
      },
    ],
    lease_time_ms: 0,
    as_of_index: 41,
  };
}

function freePort(): number {
  return freePorts(1)[0]!;
}

describe("status", () => {
  test("asks every member and shows the one that does not answer", async () => {
    const ports = { node1: freePort(), node2: freePort(), node3: freePort() };
    const url = serve(ports.node1, () => Response.json(cluster("node1", "node2", ports, ["node3"])));
    serve(ports.node2, () => Response.json(cluster("node2", "node2", ports, ["node3"])));
    const { code, stdout } = await cli(["status", "--url", url]);
    expect(code).toBe(0);
    expect(stdout).toMatch(/node1 .* follower .* 7 .* 42 .* 41 /);
    expect(stdout).toMatch(/node2 .* leader /);
    expect(stdout).toMatch(/node3 .* unreachable /);
    expect(stdout).toContain("cluster mufakat: 2 of 3 nodes answer, leader node2\n");
    expect(stdout).not.toContain("\x1b[");
  });

  test.each([
    [{ reachable: 3 }, "ledger: no quorum until 1 more node is back\n"],
    [
      { signs: false, notices: ["The ledger is closed by a restore."] },
      'ledger: closed until "mufakat ledger continue"',
    ],
    [
      { reachable: 3, notices: ["node4 has stopped signing.", "node5 has stopped signing."] },
      'ledger: only 3 validators can sign, and it needs 4; run "mufakat ledger continue"',
    ],
  ])("says what a stopped ledger waits for: %j", async (changes, line) => {
    const ports = { node1: freePort() };
    const validators = ["node1", "node2", "node3", "node4", "node5"];
    const ledger = { node_id: "node1", validators, quorum_size: 4, signs: true, byzantine_nodes: [], notices: [] };
    const url = serve(ports.node1, (path) =>
      Response.json(path.endsWith("/pbft/status") ? { ...ledger, ...changes } : cluster("node1", "node1", ports)),
    );
    expect((await cli(["status", "--url", url])).stdout).toContain(line);
  });

  test.each([
    [4, ["12"], 0],
    [5, ["12"], 0],
    [5, ["12", "34"], 0],
    [7, ["12"], 1],
  ])("of %d validators with the links %j cut, %d may fail", async (size, cuts, spare) => {
    const validators = Array.from({ length: size }, (_, at) => `node${at + 1}`);
    const ports = Object.fromEntries(validators.map((id) => [id, freePort()]));
    const hears = validators.map((id) => ({
      node_id: id,
      peers: validators.filter((peer) => !cuts.includes(`${id}${peer}`.replaceAll("node", ""))),
    }));
    const quorum = Math.floor((2 * size) / 3) + 1;
    const ledger = { node_id: "node1", validators, quorum_size: quorum, reachable: size, signs: true };
    const url = serve(ports["node1"]!, (path) =>
      Response.json(
        path.endsWith("/pbft/status")
          ? { ...ledger, byzantine_nodes: [], notices: [] }
          : { ...cluster("node1", "node1", ports), hears },
      ),
    );
    expect(JSON.parse((await cli(["status", "--json", "--url", url])).stdout).spare_nodes.ledger).toBe(spare);
  });

  test("uses whichever member answers at a given address", async () => {
    const ports = { node1: freePort(), node2: freePort() };
    const urls = ["node2", "node1"].map((id) => serve(0, () => Response.json(cluster(id, "node1", ports))));
    expect((await cli(["status", "--url", urls.join()])).stdout).toContain("2 of 2 nodes answer");
  });

  test("takes the members that it cannot reach from the view of the asked node", async () => {
    const ports = { node1: freePort(), node2: freePort(), node3: freePort(), node4: freePort() };
    const view = cluster("node1", "node2", ports, ["node3", "node4"]);
    const control = { ...view.groups[0], in_sync: ["node1", "node2", "node3"] };
    const groups = [control, { ...control, group: 1, role: "none", commit_index: 0 }];
    const hears = [
      { node_id: "node1", peers: ["node2"] },
      { node_id: "node2", peers: ["node1", "node3"] },
    ];
    const url = serve(0, () => Response.json({ ...view, groups, hears }));
    const { code, stdout } = await cli(["status", "--url", url]);
    expect([code, stdout]).toEqual([0, expect.stringContaining("3 of 4 nodes are up, leader node2\n")]);
    expect(stdout).toMatch(/^node2 is up, but seen only through node1: .*\(connection refused\)\.$/m);
    expect(stdout).toMatch(/^node4 is unreachable: .*start it/m);
    expect(stdout).toContain("node1 cannot reach node3");
    expect(stdout).toEndWith("group 1: leader node2, term 7\n");
    expect(JSON.parse((await cli(["status", "--json", "--url", url])).stdout).nodes).toMatchObject([
      { up: true, reachable: true, seen_through: [] },
      { up: true, reachable: false, seen_through: ["node1"], role: "leader" },
      { up: true, reachable: false, seen_through: ["node2"], role: "follower" },
      { up: false, reachable: false, seen_through: [], role: null },
    ]);
  });

  test.each([
    [3, {}, "the number of members is 2 (node1, node2), not 3"],
    [1, {}, "the number of members is 2 (node1, node2), not 1"],
    [2, { leader: null }, "shard 1 has no leader"],
    [2, { in_sync: undefined }, "shard 1 has no report from its leader"],
    [2, { in_sync: ["node1"] }, "shard 1 is not in sync on node2"],
    [2, { ring_order: ["node1"] }, "shard 1 has no placement yet"],
    [2, { voters: ["node1", "replica 2"] }, "shard 1 is moving to node1, node2"],
  ])("--wait-for %d names what is missing in the confirmed view: %j", async (size, changes, reason) => {
    const view = cluster("node1", "node1", { node1: freePort(), node2: freePort() });
    const both = ["node1", "node2"];
    const whole = { ...view.groups[0], voters: both, in_sync: both, ring_order: both, replicas_wanted: 2 };
    const fetch = ({ url }: Request): Response =>
      Response.json({ ...view, groups: [whole, { ...whole, group: 1, ...(url.includes("=local") ? {} : changes) }] });
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
    servers.push(server);
    expect(await cli(["status", "--wait-for", `${size}`, "--timeout", "0", "--url", server.url.host])).toMatchObject({
      code: 1,
      stdout: "",
      stderr: `mufakat: the cluster has not settled within 0 s: ${reason}.\n`,
    });
  });

  test("allows for certificates from another issuer", () => {
    const tls = { peer_tls: "require", expires_at_ms: 1, ca_expires_at_ms: 1, needs_restart: false } as const;
    expect(tlsText([{ node_id: "node1", tls }], 2).match(/certs renew.*its issuer/g)).toHaveLength(2);
  });

  test("counts no spare nodes for queues in Redis", async () => {
    const ports = { node1: freePort() };
    const status = cluster("node1", "node1", ports);
    const groups = [0, 1].map((group) => ({ ...status.groups[0], group, voters: ["node1"] }));
    const store = { store: "queues", address: "redis://cache:6379", topology: "server", durability: "redis_always" };
    const redis = [{ ...store, wait: 0, primaries: [], problems: [], warnings: [] }];
    const url = serve(ports.node1, () => Response.json({ ...status, groups, redis }));
    const { stdout } = await cli(["status", "--json", "--url", url]);
    expect(JSON.parse(stdout).spare_nodes).toMatchObject({ locks: 0, queues: null });
  });

  test("starts from the next address if the first is down", async () => {
    const ports = { node1: freePort(), node2: freePort() };
    const url = serve(ports.node2, () => Response.json(cluster("node2", "node2", ports, ["node1"])));
    const { code, stdout } = await cli(["status", "--url", `127.0.0.1:${ports.node1},${url}`]);
    expect([code, stdout]).toEqual([0, expect.stringContaining("1 of 2 nodes answer")]);
  });

  test.each([
    ["ok", "full", "or consume or purge messages, remove finished jobs, or delete keys of stores"],
    ["full", "full", "or purge messages, remove finished jobs, or delete keys of stores"],
    ["exhausted", "exhausted", "and more for the writes that it has missed"],
  ])("shows which node lacks disk space while its log is %s, and what helps", async (disk, shown, remedy) => {
    const ports = { node1: freePort() };
    const status = cluster("node1", "node1", ports);
    const members = status.members.map((member) => ({ ...member, disk }));
    const url = serve(ports.node1, () => Response.json({ ...status, members, disk_missing_bytes: 1 }));
    const { stdout } = await cli(["status", "--url", url]);
    expect(stdout).toMatch(/node .* disk .* version/);
    expect(stdout).toMatch(new RegExp(`node1 .* leader .* ${shown} `));
    expect(stdout).toContain(`free 1 MiB there, ${remedy}\n`);
  });

  test("names a node that is unhealthy, and keeps the field disk as it was", async () => {
    const ports = { node1: freePort() };
    const unhealthy = { reason: "slow_disk", message: "its disk takes 40 ms to sync" };
    const url = serve(ports.node1, () =>
      Response.json({ ...cluster("node1", "node1", ports), unfit_to_lead: unhealthy }),
    );
    const { stdout } = await cli(["status", "--url", url]);
    expect(stdout).toMatch(/node1 .* leader .* slow /);
    expect(stdout).toContain("node1 is unhealthy and avoids leading: its disk takes 40 ms to sync\n");
    const { nodes } = JSON.parse((await cli(["status", "--json", "--url", url])).stdout);
    expect(nodes).toMatchObject([{ disk: "ok", unfit_to_lead: unhealthy }]);
  });

  test("says what a shortage of memory refuses", async () => {
    const ports = { node1: freePort() };
    const short = { memory_short: true };
    const url = serve(ports.node1, () => Response.json({ ...cluster("node1", "node1", ports), ...short }));
    expect((await cli(["status", "--url", url])).stdout).toContain(
      "so publishes, new jobs and writes to stores are refused",
    );
  });

  describe("with a paused queue, and job queues that it cannot list", () => {
    function status(...flags: string[]) {
      const ports = { node1: freePort() };
      const view = cluster("node1", "node1", ports);
      const replies: Record<string, object> = {
        "/cluster": { ...view, groups: [{ ...view.groups[0], in_sync: ["node1"] }] },
        "/queues": { queues: [{ queue: "mail\u001b", paused: true, ready: 0, delayed: 0, in_flight: 0, dead: 0 }] },
      };
      const url = serve(ports.node1, (path) =>
        path in replies ? Response.json(replies[path]) : new Response("", { status: 503 }),
      );
      return cli(["status", "--url", url, ...flags]);
    }

    test("names the queue, without its control character", async () => {
      expect((await status()).stdout).toContain("Paused: queue mail\ufffd:");
    });

    test("exits 0", async () => {
      expect((await status()).code).toBe(0);
    });

    test("admits what it has not checked", async () => {
      const json = JSON.parse((await status("--json")).stdout);
      expect(json.full_job_queues).toBeNull();
      expect(json.unchecked).toContainEqual({ subsystem: "jobs", reason: expect.any(String) });
    });
  });

  describe("stores", () => {
    const figures = { keys: 5, dedupe_ids: 0, bytes: 100, effects: 0, blocked_effects: 0 };
    function serveStores(answer: () => Response, fields: object = {}): Promise<string> {
      const ports = { node1: freePort() };
      const view = cluster("node1", "node1", ports);
      const groups = [0, 1].map((group) => ({ ...view.groups[0], group, in_sync: ["node1"] }));
      const feature_level = { current: capability.stores, supported: capability.stores, hold: null };
      const url = serve(ports.node1, (path) => {
        if (path === "/stores") return answer();
        return path === "/cluster"
          ? Response.json({ ...view, groups, feature_level, ...fields })
          : new Response("", { status: 503 });
      });
      return cli(["status", "--url", url]).then(({ stdout }) => stdout);
    }

    test("names the largest while memory is short", async () => {
      const stores = [
        { ...figures, store: "flags" },
        { ...figures, store: "my orders", bytes: 3 * 2 ** 20 },
        { ...figures, store: "payments", bytes: 9 * 2 ** 20, dedupe_ids: 90_000 },
      ];
      const stdout = await serveStores(() => Response.json({ stores }), { memory_short: true });
      expect(stdout).toMatch(
        /most space:\n {2}payments: 9 MiB, mostly 90000 dedupe ids.*\n {2}my orders: 3 MiB.*'my orders'.*\n\S/,
      );
    });

    test("admits that it cannot list the blocked ones", async () => {
      expect(await serveStores(() => new Response("", { status: 503 }))).toMatch(
        /not checked for stuck work: .*stores/,
      );
    });

    test("is silent about them in a cluster whose level has none", async () => {
      const feature_level = { current: capability.stores - 1, supported: capability.stores, hold: null };
      expect(await serveStores(() => new Response("", { status: 503 }), { feature_level })).not.toMatch(
        /not checked.*stores/,
      );
    });
  });

  test("prints JSON", async () => {
    const ports = { node1: freePort() };
    const url = serve(ports.node1, () => Response.json(cluster("node1", "node1", ports)));
    const { code, stdout } = await cli(["status", "--json"], { environment: { MUFAKAT_URL: url } });
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      leader: "node1",
      nodes: [{ node_id: "node1", reachable: true, role: "leader", term: 7 }],
    });
  });

  test("exits 1 without a leader", async () => {
    const ports = { node1: freePort() };
    const url = serve(ports.node1, () => Response.json(cluster("node1", null, ports)));
    const { code, stdout } = await cli(["status", "--url", url]);
    expect(code).toBe(1);
    expect(stdout).toContain("no leader");
  });

  test("reports nodes under repair", async () => {
    const ports = { node1: freePort() };
    const view = cluster("node1", "node1", ports);
    const repair = { until_index: null, until_term: 6 };
    const groups = [...view.groups, { ...view.groups[0], group: 1, repair }];
    const url = serve(ports.node1, () => Response.json({ ...view, groups }));
    const { code, stdout } = await cli(["status", "--url", url]);
    expect(code).toBe(0);
    expect(stdout).toMatch(/node1 .* repairing .* 7 .* 42 .* 41 /);
    expect(stdout).toContain("node1 is being repaired: it is fetching lost log entries from its peers\n");
  });

  test("reports nodes with a damaged snapshot", async () => {
    const ports = { node1: freePort() };
    const view = cluster("node1", "node1", ports);
    const groups = [...view.groups, { ...view.groups[0], group: 1, damaged_snapshots: 1 }];
    const url = serve(ports.node1, () => Response.json({ ...view, groups }));
    const { stdout } = await cli(["status", "--url", url]);
    expect(stdout).toContain("node1 found a damaged snapshot and is writing new ones: see its log for the file name\n");
    const json = JSON.parse((await cli(["status", "--url", url, "--json"])).stdout);
    expect(json.nodes[0].damaged_snapshots).toBe(1);
  });

  test("prints a line per shard, from the most up-to-date node", async () => {
    const ports = { node1: freePort(), node2: freePort() };
    const stopped = { reason: "poisoned", index: 9, message: "entry 9 of group 1 has ended this version" };
    const view = (id: string, leader: string | null, term: number, why = {}) => {
      const known = cluster(id, "node1", ports);
      return Response.json({
        ...known,
        groups: [...known.groups, { ...known.groups[0], group: 1, leader, term, ...why }],
      });
    };
    const url = serve(ports.node1, () => view("node1", null, 0));
    serve(ports.node2, () => view("node2", "node2", 3, { stopped }));
    const { code, stdout } = await cli(["status", "--url", url]);
    expect(code).toBe(0);
    expect(stdout).toContain("node2 has stopped: entry 9 of group 1 has ended this version\n");
    expect(stdout).toEndWith("group 1: leader node2, term 3, commit 42\n");
    const json = JSON.parse((await cli(["status", "--url", url, "--json"])).stdout);
    expect(json.shards).toMatchObject([{ group: 1, leader: "node2", term: 3, stopped: [{ node_id: "node2" }] }]);
  });

  test("reports live nodes that cannot reach each other", async () => {
    const ports = { node1: freePort(), node2: freePort(), node3: freePort() };
    const view = (id: string, lost: readonly string[]) => {
      const known = cluster(id, "node2", ports);
      const members = known.members.map((member) => ({ ...member, connected: !lost.includes(member.node_id) }));
      return Response.json({ ...known, members });
    };
    const url = serve(ports.node1, () => view("node1", ["node3"]));
    serve(ports.node2, () => view("node2", []));
    serve(ports.node3, () => view("node3", ["node1", "node2"]));
    const { stdout } = await cli(["status", "--url", url]);
    const cure = "check their peer addresses and the network between them";
    expect(stdout).toContain(`node1 and node3 cannot reach each other: ${cure}\nnode3 cannot reach node2: ${cure}\n`);
    const json = JSON.parse((await cli(["status", "--url", url, "--json"])).stdout);
    expect(json.nodes.map((node: { unreached: string[] }) => node.unreached)).toEqual([
      ["node3"],
      [],
      ["node1", "node2"],
    ]);
  });

  test("lists the in-sync replicas of an under-replicated shard", async () => {
    const ports = { node1: freePort() };
    const known = cluster("node1", "node1", ports);
    const whole = { in_sync: ["node1", "node3"], replicas_wanted: 3 };
    const groups = [...known.groups, { ...known.groups[0], ...whole, group: 1 }];
    const url = serve(ports.node1, () => Response.json({ ...known, groups }));
    const { stdout } = await cli(["status", "--url", url]);
    expect(stdout).toEndWith("term 7, commit 42, only 2 of 3 replicas in sync: node1, node3\n");
    const json = JSON.parse((await cli(["status", "--url", url, "--json"])).stdout);
    expect(json.shards).toMatchObject([whole]);
  });

  test.each([null, "node2"])("explains why nodes have stopped, and exits 1 with leader %p", async (leader) => {
    const ports = { node1: freePort(), node2: freePort() };
    const message = "entry 60 of group 0 has ended this version of the program 3 times";
    const halted = (id: string) => {
      const view = cluster(id, leader, ports);
      const stopped = { reason: "poisoned", index: 60, message };
      return Response.json({ ...view, groups: view.groups.map((group) => ({ ...group, stopped })) });
    };
    const url = serve(ports.node1, () => halted("node1"));
    serve(ports.node2, () => halted("node2"));
    const { code, stdout } = await cli(["status", "--url", url]);
    expect(code).toBe(1);
    expect(stdout).toMatch(/node1 .* stopped .* 7 .* 42 .* 41 /);
    expect(stdout).toContain(leader === null ? "no leader: nodes have stopped\n" : "leader node2\n");
    for (const id of ["node1", "node2"]) expect(stdout).toContain(`${id} has stopped: ${message}\n`);
    const json = JSON.parse((await cli(["status", "--url", url, "--json"])).stdout);
    expect(json.nodes[1].stopped).toBe(message);
  });

  test("exits 69 if the server is unreachable or not a mufakat node", async () => {
    const url = serve(0, () => new Response("hello"));
    expect(await cli(["status", "--url", url])).toMatchObject({ code: 69, stdout: "" });
    const gone = await cli(["status", "--url", `http://127.0.0.1:${freePort()}`]);
    expect(gone.code).toBe(69);
    expect(gone.stderr).toMatch(/^mufakat: http:\/\/127\.0\.0\.1:\d+ does not answer[^\n]*\n$/);
  });

  test("does not mistake another cluster's node for a member", async () => {
    const ports = { node1: freePort(), node2: freePort() };
    const url = serve(ports.node1, () => Response.json(cluster("node1", "node1", ports, ["node2"])));
    serve(ports.node2, () => Response.json({ ...cluster("node2", "node2", ports), cluster_id: "c2" }));
    expect((await cli(["status", "--url", url])).stdout).toMatch(/node2 .* unreachable /);
  });

  test("names why each node is unreachable", async () => {
    using directory = temporaryDirectory();
    const [ca, foreignCa] = await Promise.all([createAuthority("a", days(-9, 9)), createAuthority("b", days(-9, 9))]);
    const ids = ["node1", "expired", "untrusted", "misnamed", "refusing", "foreign", "down"];
    const ports = Object.fromEntries(ids.map((id) => [id, freePort()]));
    for (const id of ids.slice(0, -1)) {
      const hosts = [id === "misnamed" ? "other.test" : "127.0.0.1"];
      const own = await certifyNode(
        id === "untrusted" ? foreignCa : ca,
        id,
        hosts,
        days(-2, id === "expired" ? -1 : 1),
      );
      const refusal = { error: { code: "unauthorized", message: "The token is unknown." } };
      const view = { ...cluster(id, "node1", ports), ...(id === "foreign" && { cluster_id: "c2" }) };
      const fetch = ({ url }: Request): Response => {
        if (url.includes("/monitor/")) return new Response("", { status: 404 });
        return id === "refusing" ? Response.json(refusal, { status: 401 }) : Response.json(view);
      };
      const { key, cert } = credentialsOf(own).pem;
      servers.push(Bun.serve({ hostname: "127.0.0.1", port: ports[id]!, tls: { key, cert }, fetch }));
    }
    const caFile = join(directory.path, "ca.pem");
    writeFileSync(caFile, ca.certificate.toString());
    const command = ["status", "--url", `127.0.0.1:${ports["node1"]}`, "--ca", caFile];
    const { stdout } = await cli(command);
    const { nodes } = JSON.parse((await cli([...command, "--json"])).stdout);
    const causes = [
      ["unreachable", "has expired"],
      ["unreachable", "is not trusted"],
      ["unreachable", "lacks this host name"],
      ["unauthorized", "The token is unknown"],
      ["wrong_cluster", "another cluster"],
      ["unreachable", "connection refused"],
    ] as const;
    expect(nodes[0].error).toBeNull();
    for (const [index, [code, cause]] of causes.entries()) {
      expect(stdout).toMatch(new RegExp(`^${ids[index + 1]} is up, but seen only through node1: .*${cause}`, "m"));
      expect(nodes[index + 1].error).toEqual({ code, message: expect.stringContaining(cause) });
    }
  });

  test("does not take a node of another cluster with the same id for a member", async () => {
    const ports = { node1: freePort(), node2: freePort() };
    const view = (id: string) => Response.json({ ...cluster(id, "node1", ports), incarnations: { 1: `of ${id}` } });
    const url = serve(ports.node1, () => view("node1"));
    serve(ports.node2, () => view("node2"));
    const { nodes } = JSON.parse((await cli(["status", "--url", url, "--json"])).stdout);
    expect(nodes[1].error).toMatchObject({ code: "wrong_cluster" });
  });

  test("shows the modes and the feature level", async () => {
    const ports = { node1: freePort(), node2: freePort(), node3: freePort() };
    const security = { peer_tls: "off", client_tls: "off", tokens: "accept" };
    const level = { current: 18, supported: 19, hold: null };
    const details = {
      node1: { security, feature_level: { ...level, hold: 18 } },
      node2: { security, feature_level: { ...level, hold: 17 }, of_a_later_release: 1 },
      node3: { security: { ...security, tokens: "require" }, feature_level: level },
    };
    for (const [id, detail] of Object.entries(details)) {
      serve(ports[id as keyof typeof ports], () => Response.json({ ...cluster(id, "node1", ports), ...detail }));
    }
    const command = ["status", "--url", `127.0.0.1:${ports.node3}`];
    expect((await cli(command)).stdout).toContain(
      [
        "feature level 18 of 19: it rises once all members are up, support a higher one and hold no lower one",
        "node1 holds the feature level at 18",
        "node2 has --hold-level 17, which came too late: a level never falls",
        "node1, node2: --peer-tls off, --client-tls off, --tokens accept",
        "node3: --peer-tls off, --client-tls off, --tokens require",
      ].join("\n"),
    );
    expect(JSON.parse((await cli([...command, "--json"])).stdout)).toMatchObject({
      feature_level: 18,
      nodes: [details.node1, {}, details.node3],
    });
  });

  test.each(["ftp://x", "127.0.0.1", "http://"])("refuses the address %s", async (url) => {
    const { code, stderr } = await cli(["status", "--url", url]);
    expect(code).toBe(78);
    expect(stderr).toStartWith("mufakat: --url must be the address of a node");
  });
});

describe("healthcheck", () => {
  test("exits 0 for a node that is alive and 1 for one that is not", async () => {
    const alive = serve(0, (path) =>
      path === "/healthz" ? Response.json({ status: "ok" }) : new Response(null, { status: 404 }),
    );
    const ill = serve(0, () => new Response(null, { status: 500 }));
    expect(await cli(["healthcheck", "--url", alive])).toMatchObject({ code: 0, stdout: `${alive} is alive\n` });
    expect(await cli(["healthcheck", "--url", ill])).toMatchObject({ code: 1 });
    const gone = await cli(["healthcheck", "--url", `http://127.0.0.1:${freePort()}`]);
    expect(gone.code).toBe(1);
    expect(gone.stdout.trim().split("\n")).toHaveLength(1);
  });

  test("finds the local node from that node's environment variables", async () => {
    const alive = serve(0, () => Response.json({ status: "ok" }));
    const { port } = new URL(alive);
    expect((await cli(["healthcheck"], { environment: { MUFAKAT_LISTEN: `0.0.0.0:${port}` } })).code).toBe(0);
    expect((await cli(["healthcheck"], { environment: { PORT: port } })).code).toBe(0);
  });
});
