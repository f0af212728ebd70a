import { afterEach, describe, expect, test } from "bun:test";
import { cli } from "../../support/cli/cli-context.ts";
import { appOver } from "../../support/http/app.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";

const servers: Bun.Server<undefined>[] = [];
/** The nodes that received a change. */
const changed: string[] = [];
const down = `http://127.0.0.1:${freePorts(1)[0]}`;
const { app } = appOver(new ScriptedControlGroup());
const view = (await (await app.request("/cluster?consistency=local")).json()) as { groups: object[] };

afterEach(async () => {
  changed.length = 0;
  await Promise.all(servers.splice(0).map((server) => server.stop(true)));
});

function serve(fetch: (request: Request) => Response | Promise<Response>): string {
  const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  servers.push(server);
  return server.url.origin;
}

interface NodeOptions {
  readonly leader?: string | null;
  readonly ledger?: object;
  readonly reply?: Response;
}

function node(id: string, { leader = "node1", ledger, reply }: NodeOptions = {}): string {
  const members = ["node1", "node2", "node3", "node4"].map((each, at) => ({
    node_id: each,
    replica: at + 1,
    role: "voter",
    // The command cannot derive a client port from this peer port.
    peer_address: "127.0.0.1:1",
    address: null,
    connected: each !== "node4",
    is_leader: false,
    disk: null,
    match_index: null,
  }));
  return serve(({ url, method }) => {
    if (url.endsWith("/pbft/status")) return ledger === undefined ? refusal("no_ledger", 503) : Response.json(ledger);
    if (method === "GET")
      return Response.json({ ...view, node_id: id, members, groups: [{ ...view.groups[0], leader }] });
    changed.push(id);
    return reply ?? Response.json({ node_id: "node3", replica: 5 });
  });
}

function refusal(code: string, status: number): Response {
  return Response.json({ error: { code, message: "Not now." } }, { status });
}

const remove = (...urls: string[]) => cli(["cluster", "remove", "node3", "--url", urls.join()]);

describe("a cluster change", () => {
  test.each<[string, () => string]>([
    ["is down", () => down],
    ["is paused", () => serve(() => new Promise(() => {}))],
    ["is starting", () => serve(() => refusal("not_ready", 503))],
    ["fails the TLS handshake", () => node("node1").replace("http", "https")],
    ["is no mufakat node", () => serve(() => new Response("<html>"))],
    ["knows no leader", () => node("node1", { leader: null })],
    ["is the one to remove", () => node("node3")],
  ])("passes over a node that %s", async (_what, first) => {
    expect([(await remove(first(), node("node2"), node("node4"))).code, changed]).toEqual([0, ["node2"]]);
  });

  test("goes to the first node that answers if none knows a leader", async () => {
    await remove(down, node("node1", { leader: null }), node("node2", { leader: null }));
    expect(changed).toEqual(["node1"]);
  });

  test("is not sent to a second node after an unknown outcome", async () => {
    const { code } = await remove(node("node1", { reply: refusal("outcome_unknown", 504) }), node("node2"));
    expect([code, changed]).toEqual([1, ["node1"]]);
  });

  test("names every address if none works, or else the refused token", async () => {
    const starting = serve(() => refusal("not_ready", 503));
    expect(await remove(down, starting)).toMatchObject({
      code: 69,
      stderr: expect.stringMatching(new RegExp(`${down}.*${starting}`)),
    });
    expect(
      await remove(
        down,
        serve(() => refusal("unauthorized", 401)),
      ),
    ).toMatchObject({ code: 1 });
  });
});

describe.each(["replace", "remove"])("cluster %s", (command) => {
  const healthy = {
    node_id: "node1",
    signs: true,
    validators: ["node1", "node2", "node3", "node4"],
    byzantine_nodes: [],
    quorum_size: 3,
    reachable: 4,
    tolerated_silent: 1,
    notices: [],
  };
  const without = (id: string) => ({
    reachable: 3,
    tolerated_silent: 0,
    notices: [`${id} has stopped signing, and counts towards no quorum.`],
  });
  const seven = {
    validators: [...healthy.validators, "a", "b", "c"],
    quorum_size: 5,
    reachable: 7,
    tolerated_silent: 2,
  };

  test.each<[string, object, string]>([
    ["node3", {}, "now tolerates no more failures."],
    ["node3", seven, "now tolerates 1 more failure."],
    ["node3", without("node3"), "now tolerates no more failures."],
    ["node3", without("node2"), "is left without a quorum"],
    ["node3", { reachable: 3 }, "no quorum until more validators are back: it needs 3, and reaches 2."],
    ["node4", { reachable: 3 }, "now tolerates no more failures."],
  ])("warns that the validator %s never signs again, given %j", async (id, changes, outlook) => {
    const url = node("node1", { ledger: { ...healthy, ...changes } });
    const { code, stdout, stderr } = await cli(["cluster", command, id, "--json", "--accept-loss", "--url", url]);
    expect([code, JSON.parse(stdout)]).toEqual([0, { node_id: "node3", replica: 5 }]);
    expect(stderr).toStartWith(`warning: ${id} is a validator of the ledger and will never sign again`);
    expect(stderr).toContain(outlook);
    const step = outlook.includes("left without") ? "continue" : `${command === "replace" ? "rotate" : "remove"} ${id}`;
    expect(stderr).toEndWith(`"mufakat ledger ${step}".\n`);
  });

  test.each<[number, string, object]>([
    [1, "node3", without("node2")],
    [0, "node3", {}],
    [0, "node3", without("node3")],
    [0, "node3", { ...without("node2"), reachable: 2 }],
  ])(
    "exits with %d for the validator %s, given %j, so that it never ends the ledger's quorum",
    async (code, id, changes) => {
      const url = node("node1", { ledger: { ...healthy, ...changes } });
      expect((await cli(["cluster", command, id, "--url", url])).code).toBe(code);
    },
  );

  test("does not warn of another node, without the ledger's status, or if nothing changed", async () => {
    const stderrOf = async (id: string, options: NodeOptions): Promise<string> =>
      (await cli(["cluster", command, id, "--url", node("node1", options)])).stderr;
    expect(await stderrOf("node5", { ledger: healthy })).toBe("");
    expect(await stderrOf("node3", {})).toBe("");
    expect(await stderrOf("node3", { ledger: healthy, reply: refusal("no_leader", 503) })).toBe("mufakat: Not now.\n");
  });
});
