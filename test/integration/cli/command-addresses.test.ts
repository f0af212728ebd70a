/** Runs every command that takes `--url` with a dead first address, against a node whose replies have later fields. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import { connect } from "../../../src/library/client/index.ts";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { commandsUnder } from "../../support/cli/command-tree.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { completeNextJob } from "../../support/jobs/settle-jobs.ts";
import { add, commands as jobCommands } from "../../support/jobs/sample-jobs.ts";

const commands = await loadCommands();

/** Members that hold the user's JSON. A ledger operation is recognized by its member `own` or `audit`. */
const OPAQUE = new Set(["data", "result", "options"]);
/** Members whose own members are the names of locks or nodes. */
const BY_NAME = new Set(["incarnations", "locks", "suspicions", "suspicious_nodes"]);

function withLaterFields(value: unknown, name: string = ""): unknown {
  if (typeof value !== "object" || value === null || "own" in value || "audit" in value || OPAQUE.has(name))
    return value;
  if (Array.isArray(value)) return value.map((item) => withLaterFields(item));
  const fields = Object.entries(value).map(([inner, field]) => [inner, withLaterFields(field, inner)]);
  return { ...Object.fromEntries(fields), ...(!BY_NAME.has(name) && { of_later_release: { nested: [1] } }) };
}

let nodes: ProcessCluster;
let later: Bun.Server<undefined>;
const dead = `http://127.0.0.1:${freePorts(1)[0]}`;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, ledger: true, tokens: "require", flags: [`--push-to=${dead}`] });
  await nodes.featureLevelRaised();
  later = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const reply = await fetch(new Request(request.url.replace(later.url.origin, nodes.url("node1")), request));
      if (reply.headers.get("content-type")?.includes("json") !== true) return reply;
      return Response.json(withLaterFields(await reply.json()), { status: reply.status });
    },
  });
});

afterAll(async () => {
  await later.stop(true);
  await nodes[Symbol.asyncDispose]();
});

function run(name: string, inputs: readonly string[]): Promise<CliRun> {
  const environment = { MUFAKAT_URL: `${dead},${later.url.origin}`, MUFAKAT_TOKEN: nodes.adminToken };
  // `cache watch` ends when its reader has gone.
  return cli([...name.split(" "), ...inputs], { environment, outputTaken: async () => name !== "cache watch" });
}

async function field(name: string, path: string, input?: unknown): Promise<string> {
  const [method = "", url = ""] = path.split(" ");
  const { body } = await nodes.client("node1").call<Record<string, unknown>>(method as "GET", url, { body: input });
  expect(body).toHaveProperty(name);
  return String(body[name]);
}

const publish = (queue: string): Promise<string> => field("id", `POST /queue/${queue}`, { own: 1 });

async function receipt(queue: string): Promise<string[]> {
  await publish(queue);
  return [await field("ack_token", `GET /queue/${queue}`)];
}

async function held(path: string): Promise<string[]> {
  await field("status", `POST ${path}`);
  return ["held", "--owner", "a"];
}

const BENCH = "--duration 0.05 --outstanding 1 --transport http";

/** Each command's arguments. A command may rely on those before it. */
const cases: Readonly<Record<string, string | (() => Promise<string[]>)>> = {
  status: "",
  "token env": "",
  "lock run": "job -- true",
  "lock release": () => held("/lock/held?owner=a"),
  "lock ls": async () => ["--prefix", await field("lock_name", "POST /lock/listed?owner=a")],
  "session close": async () => [await field("session", "POST /session")],
  "session ls": "",
  "semaphore release": () => held("/semaphore/held?owner=a&limit=2"),
  "semaphore ls": "",
  "semaphore show": "held",
  "queue publish": 'q {"own":1}',
  "queue peek": "q",
  "queue search": "q",
  "queue errors": "q",
  "queue show": async () => ["q", await publish("q")],
  "queue drop": async () => ["q", await publish("q")],
  "queue receive": "q",
  "queue ack": () => receipt("q1"),
  "queue nack": () => receipt("q2"),
  "queue extend": () => receipt("q3"),
  "queue stats": "q",
  "queue workers": "q",
  "queue ls": "",
  "queue purge": "q",
  "queue delete": "q",
  "queue redrive": "q",
  "queue settings": "q --visibility 5",
  "queue defaults": "",
  "queue pause": "q",
  "queue resume": "q",
  "queue schedule set": async () => ["q", "daily", "1", "--cron", "0 0 * * *"],
  "queue schedule ls": "q",
  "queue schedule rm": "q daily",
  "queue push set": async () => {
    const secretFile = join(nodes.directory, "push-secret");
    await Bun.write(secretFile, `whsec_${"A".repeat(32)}`);
    return ["pushed", dead, "--secret-file", secretFile];
  },
  "queue push show": "pushed",
  "queue push stop": "pushed",
  "jobs ls": "",
  "jobs failures": "q",
  "jobs add": 'j {"own":1} --id one --delay 1h',
  "jobs show": "j one",
  "jobs edit": 'j one {"own":2}',
  "jobs logs": "j one",
  "jobs search": "j --field own=2",
  "jobs errors": "j",
  "jobs promote": "j one",
  "jobs cancel": async () => {
    await nodes.client("node1").call("POST", "/job-queue/j/claim", { body: {} });
    return ["j", "one"];
  },
  "jobs wait": async () => {
    await using cluster = connect(nodes.url("node1"), { token: nodes.adminToken });
    const { id } = await cluster.jobQueue("done").add("job", {});
    await completeNextJob(cluster, "done", 1);
    return ["done", id];
  },
  "jobs retry": "done --state completed --all",
  "jobs rm": "done 1",
  "jobs pause": "j",
  "jobs resume": "j",
  "jobs schedulers set": "j hourly --every 1h",
  "jobs schedulers ls": "j",
  "jobs schedulers rm": "j hourly",
  "jobs bound": "",
  "jobs purge": async () => {
    await nodes.client("node1").call("POST", "/jobs/execute", { body: jobCommands(add("purged", {})) });
    return ["purged", "--state", "waiting"];
  },
  "topic configure": "t --retention 1h",
  "topic subscribe": "t subscribed",
  "topic publish": 't {"own":1}',
  "topic listen": "t --after start --count 1",
  "topic stats": "t",
  "topic ls": "",
  "topic unsubscribe": "t subscribed",
  "store set": 's k {"own":1}',
  "store get": "s k",
  "store increment": "s n",
  "store keys": "s --values",
  "store watch": async () => {
    const after = await field("next", "GET /store/s/changes");
    await field("version", "PUT /store/s/keys/watched", 1);
    return ["s", "--after", after, "--count", "1"];
  },
  "store export": async () => ["s", join(nodes.directory, "export")],
  "store import": async () => ["copy", join(nodes.directory, "export")],
  "store delete": "s k",
  "store stats": "s",
  "store ls": "",
  "store drop": "s",
  "cache set": "k 1",
  "cache get": "k",
  "cache watch": "k",
  "cache del": "k",
  "cache stats": "",
  "ledger submit": '{"own":1}',
  "ledger get": "1",
  "ledger tail": "",
  "ledger export": "",
  "ledger status": "",
  "ledger evidence": "",
  "ledger rotate": async () => ["node1", "--dir", nodes.keys],
  "ring show": "",
  "token create": "--role reader",
  "token revoke": async () => [await field("id", "POST /tokens", { role: "reader" })],
  "token ls": "",
  backup: async () => [join(nodes.directory, "backup")],
  "bench locks": BENCH,
  "bench queue": BENCH,
  "bench cache": BENCH,
  "bench ledger": BENCH,
  "cluster replicas": "",
  "cluster transfer": "node1",
  "cluster add": `node2 ${new URL(dead).host}`,
  "cluster replace": "node2",
  "cluster remove": "node2",
};

test("every command that takes --url has a case", () => {
  const names = commandsUnder(commands).flatMap(({ name, flags }) => (flags.includes("--url") ? [name] : []));
  expect(names.toSorted()).toEqual(
    [
      ...Object.keys(cases),
      "cluster recover",
      "healthcheck",
      "ledger add",
      "ledger continue",
      "ledger remove",
    ].toSorted(),
  );
});

test.each(Object.entries(cases))("mufakat %s works", async (name, given) => {
  const inputs = typeof given === "string" ? given.split(" ").filter(Boolean) : await given();
  const { code, stdout, stderr } = await run(name, inputs);
  expect({ code, stderr }).toMatchObject({ code: 0 });
  expect(stdout).not.toMatch(/unreachable|undefined|\[object/);
});

test("mufakat cluster recover gets the node's answer", async () => {
  expect((await run("cluster recover", ["1"])).stdout).toContain("shard 1 is not lost");
  expect(await run("cluster recover", ["1", "--accept-loss"])).toMatchObject({ code: 1 });
});

test("mufakat ledger add and remove get the node's answer", async () => {
  const added = await run("ledger add", ["node9", "--dir", nodes.keys]);
  expect(added).toMatchObject({ code: 69, stderr: expect.stringContaining("node9 must be a running member") });
  expect((await run("ledger remove", ["node1", "--dir", nodes.keys])).stderr).toContain("last validator");
});

test("mufakat ledger continue gets the node's answer", async () => {
  const continued = await run("ledger continue", [join(nodes.directory, "successor"), "--dir", nodes.keys]);
  expect(continued).toMatchObject({ code: 1, stderr: expect.stringContaining("not closed") });
});

test("mufakat healthcheck checks only the first address, and says so", async () => {
  expect(await run("healthcheck", [])).toMatchObject({ code: 1, stderr: expect.stringContaining(`only ${dead} is`) });
  expect(await run("healthcheck", ["--url", later.url.origin])).toMatchObject({ code: 0, stderr: "" });
});

test.each(['submit {"own":2}', "get 1", "evidence", "export"])("the proof of ledger %s verifies", async (line) => {
  const { stdout } = await run(`ledger ${line}`, ["--json"]);
  const verify = (text: string): Promise<CliRun> =>
    cli(["ledger", "verify", "-", "--genesis", nodes.genesis], { input: () => new Blob([text]).stream() });
  expect(await verify(stdout)).toMatchObject({ code: 0, stderr: "" });
  // A field that is added to a saved proof must not pass as signed.
  expect(await verify(stdout.replace("{", '{"approved":true,'))).toMatchObject({ code: 65 });
});
