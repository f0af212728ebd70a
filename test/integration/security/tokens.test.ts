import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { bearerHeaders, generateToken } from "../../../src/node/server/plumbing/access/secret.ts";
import { readSurvivor } from "../../../src/node/offline/survivor.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { idOf } from "../../support/http/guarded-app.ts";
import { success } from "../../support/cluster/node-client.ts";
import { cleanEnvironment, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { WireClient } from "../../support/http/wire-client.ts";

// The tests share one cluster and run in order. With four nodes, no node replicates every shard.
let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 4, tokens: "require", proxied: true });
  for (const id of nodes.ids) await nodes.ready(id);
});
afterAll(() => nodes[Symbol.asyncDispose]());

async function create(body: object, id: string = "node1"): Promise<string> {
  return success(await nodes.client(id).call<{ token: string }>("POST", "/tokens", { body })).token;
}

async function revoke(token: string, id: string = "node1"): Promise<string[]> {
  return success(await nodes.client(id).call<{ unconfirmed: string[] }>("DELETE", `/tokens/${idOf(token)}`))
    .unconfirmed;
}

async function statusOf(
  id: string,
  token: string | undefined,
  path: string = "/locks?consistency=local",
): Promise<number> {
  return (await nodes.client(id, token).call("GET", path)).status;
}

async function hello(id: string, token: string | undefined): Promise<WireClient> {
  const wire = await WireClient.open(nodes.url(id));
  wire.socket.send(JSON.stringify({ version: 1, token }));
  return wire;
}

async function printedToken(...command: string[]): Promise<string | undefined> {
  const { code, stdout, stderr } = await cli(command);
  expect([code, stderr]).toEqual([0, ""]);
  return /mfk_\w+/.exec(stdout)?.[0];
}

test("a token works on every node as soon as it is created, and on none as soon as it is revoked", async () => {
  for (const through of nodes.ids) {
    const token = await create({ role: "reader" }, through);
    expect(await Promise.all(nodes.ids.map((id) => statusOf(id, token)))).toEqual([200, 200, 200, 200]);
    expect(await revoke(token, through)).toEqual([]);
    expect(await Promise.all(nodes.ids.map((id) => statusOf(id, token)))).toEqual([401, 401, 401, 401]);
  }
});

test("the command line creates, lists and revokes a token", async () => {
  const environment = { MUFAKAT_URL: nodes.url("node2"), MUFAKAT_TOKEN: nodes.adminToken };
  const run = (line: string) => cli(["token", ...line.split(" ")], { environment });
  const created = await run(
    "create --role reader --label shop --allow locks:a.* --allow cache:k --expires 90d --rate 50",
  );
  const token = created.stdout.trim();
  expect(await statusOf("node3", token)).toBe(200);
  const plain = JSON.parse((await run("create --role writer --json")).stdout) as object;
  expect(plain).toMatchObject({ allow: null, rate: null, expires_at_ms: null });
  expect((await run("ls")).stdout).toMatch(/shop +reader +locks:a\.\* cache:k +50\/s +\d{4}-/);
  const badFlags = ["--expires 90", "--expires 0d", "--allow locks", "--rate 0", "--allow locks:a"];
  for (const line of [...badFlags.map((flags) => `create --role admin ${flags}`), "create", `revoke ${token}`]) {
    const { code, stderr } = await run(line);
    expect([line, code, stderr.includes("mfk_")]).toEqual([line, 64, false]);
  }
  expect((await run(`revoke ${idOf(token)}`)).stdout).toContain("revoked on all nodes");
  expect((await run(`revoke ${idOf(token)}`)).code).toBe(1);
});

test.each(["http", "connection"] as const)("a restricted writer's client works over %s", async (transport) => {
  const name = `shop.${transport}`;
  const allow = ["locks", "queues", "cache"].map((subsystem) => `${subsystem}:${name}`);
  await using client = connect(nodes.url("node3"), { token: await create({ role: "writer", allow }), transport });
  const lock = await client.lock(name);
  expect((await nodes.client("node1").inspect(name)).body.owners).toEqual([lock.owner]);
  expect(await lock.release()).toBe(true);
  const queue = client.queue(name);
  await queue.publish(1);
  queue.work(() => {});
  await eventually(async () => (await queue.stats()).acked === 1, { what: "the ack" });
  expect(await client.call("cache.beginFill", { key: name })).toMatchObject({ status: "granted" });
});

test("a connection has its token's rights, and ends with its waits when the token is revoked", async () => {
  const token = await create({ role: "writer", allow: ["locks:held"] });
  const admin = nodes.client("node1");
  success(await admin.acquire("held"));
  using wire = await hello("node2", token);
  expect((await wire.call("cache.read", { key: "k" }))[0]).toBe(403);
  expect((await wire.call("cache.value", "k" as never))[0]).toBe(403);
  const waiting = wire.send("locks.acquire", { lock_name: "held", timeout: 60 });
  await eventually(async () => (await admin.inspect("held")).body.waiters.length === 1, { what: "the waiter" });
  await revoke(token);
  expect((await admin.inspect("held")).body.waiters).toEqual([]);
  expect(JSON.stringify(await wire.reply(waiting))).toContain("revoked");
  expect(await wire.closed).toBe(4401);
});

test("a connection without a valid token executes nothing that follows its hello", async () => {
  for (const token of [undefined, "nonsense", generateToken().text]) {
    using wire = await hello("node2", token);
    wire.send("locks.acquire", { lock_name: "early" });
    expect(await wire.closed).toBe(4401);
    expect(wire.announcements).toMatchObject([{ type: "refused", status: 401 }]);
  }
  expect((await nodes.client("node2").inspect("early")).body.status).toBe("available");
});

test.each(["http", "connection", undefined] as const)(
  "the client does not retry a revoked token (transport %s)",
  async (transport) => {
    const token = await create({ role: "admin" });
    await using before = connect(nodes.url("node3"), { token, transport });
    await before.call("tokens.revoke", { id: idOf(token) });
    await using after = connect(nodes.url("node3"), { token, transport });
    for (const client of [before, after]) {
      expect(await client.status().catch((error: unknown) => error)).toMatchObject({
        code: "unauthorized",
        status: 401,
        retryable: false,
      });
    }
  },
);

test("above its rate, a token renews and releases its lock but takes no other", async () => {
  const client = nodes.client("node2", await create({ role: "writer", rate: 1 }));
  success(await client.acquire("rated", { owner: "w" }));
  const isRefused = async () =>
    (await client.acquire(crypto.randomUUID())).body.error?.details?.["limit"] === "tokenRate";
  await eventually(isRefused, { what: "the rate limit" });
  for (let i = 0; i < 5; i++) success(await client.acquire("rated", { owner: "w" }));
  success(await client.release("rated", { owner: "w" }));
});

test("a revocation names a node that is cut off, which after a restart shows known tokens only its status", async () => {
  const token = await create({ role: "reader" });
  // This returns once every node has saved both tokens.
  await revoke(await create({ role: "reader" }));
  nodes.partition(nodes.others("node4"), ["node4"]);
  await nodes.leader(nodes.others("node4"));
  const unseen = await create({ role: "reader" });
  expect(await revoke(token)).toEqual(["node4"]);
  await nodes.kill("node4");
  nodes.startNode("node4");
  await eventually(async () => (await statusOf("node4", token, "/")) === 200, { what: "the status of node4" });
  expect([await statusOf("node4", token), await statusOf("node4", unseen, "/")]).toEqual([503, 503]);
  await using client = connect(nodes.url("node4"), { token: nodes.adminToken });
  expect((await client.call("locks.list", { consistency: "local" })).node_id).not.toBe("node4");
  nodes.heal();
  await nodes.ready("node4");
  expect([await statusOf("node4", token, "/"), await statusOf("node4", unseen)]).toEqual([401, 200]);
});

test("at a terminal, only a yes revokes the last admin token", async () => {
  await using alone = await ProcessCluster.start({ size: 1, tokens: "require" });
  await alone.ready("node1");
  const env = { ...cleanEnvironment(), MUFAKAT_URL: alone.url("node1"), MUFAKAT_TOKEN: alone.adminToken };
  const answer = async (typed: string) => {
    let shown = "";
    await using terminal = new Bun.Terminal({ data: (_, bytes) => void (shown += Buffer.from(bytes).toString()) });
    await using command = Bun.spawn([...alone.program, "token", "revoke", idOf(alone.adminToken!)], { env, terminal });
    await eventually(() => shown.includes("[y/N]"), { deadlineMs: 60_000, what: () => `the question in ${shown}` });
    terminal.write(typed);
    return [await command.exited, (await alone.client("node1").call("GET", "/tokens")).status];
  };
  for (const typed of ["\n", "\u0004"]) expect(await answer(typed)).toEqual([1, 200]);
  expect(await answer(" Yes\n")).toEqual([0, 401]);
});

test("the first token stays revoked, and a new access file on one node lets the operator back in", async () => {
  const first = nodes.adminToken!;
  const environment = { MUFAKAT_URL: nodes.url("node1"), MUFAKAT_TOKEN: first };
  const revokeAsScript = (token: string) => cli(["token", "revoke", idOf(token)], { environment });
  expect(await revokeAsScript(await create({ role: "admin" }))).toMatchObject({ code: 0, stderr: "" });
  const { code, stderr } = await revokeAsScript(first);
  expect([code, stderr]).toEqual([0, expect.stringMatching(/last admin token.*mufakat token bootstrap/)]);
  expect((await cli(["token", "ls"], { environment })).stderr).toContain("mufakat token bootstrap");
  await eventually(() => nodes.node("node1").output.includes("no admin token is left"), { what: "the node's warning" });
  const directory = join(nodes.directory, "rescue");
  expect((await cli(["token", "bootstrap", directory])).code).toBe(0);
  expect((await cli(["token", "bootstrap", directory])).code).toBe(78);
  await nodes.stop("node4");
  nodes.startNode("node4", { "--access": join(directory, "access.json") });
  await nodes.ready("node4");
  nodes.adminToken = readFileSync(join(directory, "admin.token"), "utf8").trim();
  expect([await statusOf("node1", first), await statusOf("node1", nodes.adminToken, "/tokens")]).toEqual([401, 200]);
  expect(nodes.nodes.map(({ output }) => output).join()).not.toContain("mfk_");
});

test("a backup fetches shards from other nodes; restore and recover void all tokens unless told otherwise", async () => {
  const token = await create({ role: "operator", rate: 1 });
  const file = join(nodes.directory, "backup");
  const hasRemoteShard = async () =>
    (await nodes.client("node1").call<{ groups: { role: string }[] }>("GET", "/cluster")).body.groups.some(
      ({ role }) => role === "none",
    );
  await eventually(hasRemoteShard, { what: "a shard that node1 does not replicate" });
  const download = async () => {
    const response = await fetch(`${nodes.url("node1")}/cluster/backup`, { headers: bearerHeaders(token) });
    return response.ok && response.bytes();
  };
  await Bun.write(file, await eventually(download, { what: "a backup" }));
  for (const id of nodes.ids) await nodes.kill(id);

  const data = nodes.node("node1").dataDirectory;
  const storedIds = () => readSurvivor(data, () => {}).machine.access.table.tokens.map(({ id }) => id);
  for (const command of [
    ["recover", "--from-survivor", "--accept-loss"],
    ["restore", file],
  ]) {
    for (const flags of [["--keep-access-tokens"], []]) {
      if (command[0] === "restore") rmSync(data, { recursive: true });
      nodes.adminToken = await printedToken(...command, "--data", data, ...flags);
      if (flags.length > 0) expect(storedIds()).toContain(idOf(token));
      else expect(storedIds()).toEqual([idOf(nodes.adminToken!)]);
    }
  }
  nodes.startNode("node1", { "--peers": `node1=127.0.0.1:${nodes.node("node1").peerPort}` });
  await nodes.ready("node1");
  expect(await statusOf("node1", token)).toBe(401);
  expect((await nodes.client("node1").call<{ tokens: object[] }>("GET", "/tokens")).body.tokens).toHaveLength(1);
});

test("where tokens are only accepted, another node renews and releases a lock from before the token", async () => {
  await using accepting = await ProcessCluster.start({ size: 3, tokens: "accept" });
  const created = () => accepting.client("node1").call<{ token: string }>("POST", "/tokens?role=writer&label=billing");
  const { token } = await eventually(async () => success(await created()), { deadlineMs: 60_000, what: "a token" });
  for (const transport of ["http", "connection"] as const) {
    await using before = connect(accepting.url("node2"), { transport, discover: false, token: "" });
    await using after = connect(accepting.url("node3"), { transport, discover: false, token });
    const hold = { lock_name: transport, owner: "worker-1" };
    await after.status();
    const { fencing_token } = await before.call("locks.acquire", hold);
    expect(await after.call("locks.acquire", { ...hold, timeout: 0 })).toMatchObject({ fencing_token });
    await after.call("locks.release", hold);
    expect(await after.call("locks.acquire", hold)).toMatchObject({ owner: "billing/worker-1" });
  }
});
