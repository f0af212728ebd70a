/** Tests that commands say what they ignore, leave out or could not check. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import type { Environment } from "../../../src/node/settings/settings.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";
import { appOver } from "../../support/http/app.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

async function warnings(line: string, environment: Environment = {}): Promise<string[]> {
  const { stderr } = await cli(line.split(" "), { environment });
  return stderr.match(/^warning: .*/gm) ?? [];
}

const saying = (...texts: string[]): string[] => texts.map((text) => expect.stringContaining(text));
const refusal = (code = "bad_request") => Response.json({ error: { code, message: "No\x1b[2J." } }, { status: 400 });
const message = { id: "7", due_in_ms: 0, data: 1 };
const statusReply = await appOver(new ScriptedControlGroup()).app.request("/cluster?consistency=local");
const view = (await statusReply.json()) as { node_id: string; members: { node_id: string }[] };

/** A cluster of one node with a complete status, which passes every other request to `answer`. */
function soleNode(answer: (request: Request) => Response, clusterId = "c1"): Bun.Server<undefined> {
  const members = view.members.filter(({ node_id: id }) => id === view.node_id);
  const status = { ...view, members, cluster_id: clusterId };
  const fetch = (request: Request) =>
    new URL(request.url).pathname === "/cluster" ? Response.json(status) : answer(request);
  return Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
}

test.each([
  ["MUFAKAT_URLS", "MUFAKAT_URL"],
  ["mufakat_url", "MUFAKAT_URL"],
  ["MUFAKAT_DATA_DIR", "MUFAKAT_DATA"],
  ["MUFAKAT_CA_FILE", "MUFAKAT_CA"],
  ["MUFAKAT_TOKEN_PATH", "MUFAKAT_TOKEN_FILE"],
])("a command warns of %s, unless %s is set or it prints JSON", async (name, meant) => {
  expect(await warnings("version", { [name]: "x" })).toEqual(saying(`did you mean ${meant}?`));
  expect(await warnings("version", { [name]: "x", [meant]: "x" })).toEqual([]);
  expect(await warnings("version --json", { [name]: "x" })).toEqual([]);
});

test("a command warns of an address with tcp://, but not of the variables of nodes, Compose or scripts", async () => {
  const others = ["IMAGE", "MEMORY", "CPUS", "TOKENS", "PID", "CI", "PORT"].map((name) => [`MUFAKAT_${name}`, "1"]);
  const environment = { ...Object.fromEntries(others), MUFAKAT_URL: "tcp://a:1" };
  expect(await warnings("version", environment)).toEqual(saying("MUFAKAT_URL is ignored"));
});

test.each([
  ["sim --nodes 2 --adversary forger --changes", "--adversary, --changes have no effect without --pbft"],
  ["sim --nodes 2 --losses", "--losses has no shard to destroy without --queues"],
  ["sim --pbft --upgrade-from 0.7.0 --cache", "--cache has no effect with --pbft"],
  ["sim --seeds 0", "checks nothing"],
  ["restore absent.backup --check --tokens-above 5", "--tokens-above has no effect with --check"],
  ["audit verify --data absent --replaced", "--replaced has no effect without --ledger"],
])("%s warns of its flags", async (line, text) => {
  expect(await warnings(line)).toEqual(saying(text));
});

test.each([
  ["status", "The state of the ledger is unknown"],
  ["cache stats", "node1 gave no statistics"],
])("%s warns if the node refuses everything", async (line, text) => {
  await using node = soleNode(() => refusal());
  const said = await warnings(`${line} --url ${node.url.origin}`);
  expect(said).toEqual(saying(text));
  expect(said[0]).not.toContain("\x1b");
});

test.each([
  ["queue peek q", { state: "ready", messages: [message], next: "7" }, ["--after 7"]],
  ["queue peek q", { state: "ready", messages: [message] }, []],
  ["queue redrive q", { redriven: 1000 }, ["may have more"]],
  ["queue redrive q --max 1000", { redriven: 1000 }, []],
  ["healthcheck", { hello: "world" }, ["may be another program"]],
  ["healthcheck", { status: "ok" }, []],
])("%s with the reply %j warns of %j", async (line, reply, texts) => {
  await using node = soleNode(() => Response.json(reply));
  expect(await warnings(`${line} --url ${node.url.origin}`)).toEqual(saying(...texts));
});

test.each([
  ["token revoke 0123456789ab", "the last admin token"],
  ["cluster remove node3", "The state of the ledger is unknown"],
])("%s warns if its safety check fails", async (line, text) => {
  await using node = soleNode(({ method }) => (method === "GET" ? refusal() : Response.json({ unconfirmed: [] })));
  expect(await warnings(`${line} --url ${node.url.origin}`)).toEqual(saying(text));
});

test("a command warns of an unused CA, a dropped path and an address of another cluster", async () => {
  using directory = temporaryDirectory();
  const ca = join(directory.path, "ca.pem");
  writeFileSync(ca, rootCertificates[0]!);
  await using node = soleNode(() => refusal("no_ledger"));
  await using other = soleNode(() => refusal("no_ledger"), "c2");
  const status = `status --url ${node.url.origin}`;
  expect(await warnings(`${status}/`, { MUFAKAT_CA: ca })).toEqual([]);
  expect(await warnings(`${status} --ca ${ca}`)).toEqual(saying("without TLS"));
  expect(await warnings(`${status}/prefix`)).toEqual(saying("--url has a path"));
  expect(await warnings(`${status},${other.url.origin}`)).toEqual(saying("belongs to another cluster"));
});

test("lock run warns of a failed release, and keeps the command's exit code", async () => {
  const granted = { session: "secret", status: "acquired", fencing_token: 1 };
  await using node = soleNode(({ method }) => (method === "DELETE" ? refusal() : Response.json(granted)));
  const run = await cli([
    "lock",
    "run",
    "x",
    "--url",
    node.url.origin,
    "--",
    process.execPath,
    "-e",
    "process.exit(3)",
  ]);
  expect(run.stderr).not.toContain("secret");
  expect(run).toMatchObject({ code: 3, stderr: expect.stringMatching(/^warning: x may stay locked for up to 30/) });
});

test("init --if-missing names what it has not written", async () => {
  using keys = temporaryDirectory();
  const init = `init ${keys.path} --if-missing --nodes`;
  const same = `${init} node1=a:9001 --names LB.example --days 30`;
  expect([await warnings(same), await warnings(same)]).toEqual([[], []]);
  expect(await warnings(`${init} node1=b:9001 --cluster other --names new.example --days 90`)).toEqual(
    saying("--cluster", "node1=a:9001", "lack b, new.example", "--days"),
  );
  for (const name of ["ca.key", "node1.tls.pem", "access.json"]) rmSync(join(keys.path, name));
  expect(await warnings(same)).toEqual(saying("node1.tls.pem", "access.json"));
});

test("audit finds the node's directory in the configuration file", async () => {
  using directory = temporaryDirectory();
  const environment = { MUFAKAT_CONFIG: join(directory.path, "mufakat.toml") };
  writeFileSync(environment.MUFAKAT_CONFIG, 'data = "configured"');
  expect((await cli(["audit", "tail"], { environment })).stderr).toContain("configured cannot be read");
});
