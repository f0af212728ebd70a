/** Runs the `topic` commands against real nodes. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { runCli } from "../../../src/cli/application.ts";
import type { CliContext } from "../../../src/cli/context.ts";
import { type Cluster, connect, type Topic } from "../../../src/library/client/index.ts";
import { cli, cliContext, type CliRun, TestSignals } from "../../support/cli/cli-context.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const LARGE = '{"id": 12345678901234567890}';
const HOSTILE = "a\u009b2J\u202e";
const CONTROLS = /[\u009b\u202e]/;

let nodes: ProcessCluster;
let cluster: Cluster;
/** Each test has a new topic. Its command lines call it `T`, and so a queue of the same name. */
let topic: Topic;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  cluster = connect(nodes.ids.map((id) => nodes.url(id)));
});
beforeEach(() => void (topic = cluster.topic(crypto.randomUUID())));
afterAll(async () => {
  await cluster?.close();
  await nodes?.[Symbol.asyncDispose]();
});

function wordsOf(line: string, url = nodes.url("node1")): string[] {
  return ["topic", ...line.split(" ").map((word) => (word === "T" ? topic.name : word)), "--url", url];
}

const run = (line: string, parts: Partial<CliContext> = {}): Promise<CliRun> => cli(wordsOf(line), parts);
const json = async (line: string): Promise<unknown> => JSON.parse((await run(`${line} --json`)).stdout) as unknown;
const input = (text: string): Partial<CliContext> => ({ input: () => new Blob([text]).stream() });
const numbers = (count: number): string => Array.from({ length: count }, (_, at) => `${at}\n`).join("");

/** Resolves once the command has a position. Its output is a terminal. */
async function startListening(line: string) {
  const output = { stdout: "", stderr: "" };
  const signals = new TestSignals();
  const streams = {
    stdout: { write: (text: string) => void (output.stdout += text), isTTY: true },
    stderr: { write: (text: string) => void (output.stderr += text) },
  };
  const code = runCli(wordsOf(line), cliContext(streams, { signals }));
  await eventually(() => output.stderr.includes("listening"), { what: "the listener's start" });
  return { output, code, signals, [Symbol.dispose]: () => signals.send("SIGTERM") };
}

/** @returns a position whose next event the topic has dropped. It keeps the event `"kept"` */
async function positionBeforeGap(): Promise<number> {
  await topic.configure({ maxBytes: 65_536 });
  const { position } = await topic.publish("read");
  await topic.publish("missed".repeat(20_000));
  await topic.publish("kept");
  return position;
}

describe("publish", () => {
  test("stores the JSON byte for byte, and prints its position", async () => {
    const position = Number((await run("publish T --key paid", input(LARGE))).stdout);
    const { stdout } = await run("listen T --after start --count 1 --json");
    expect(stdout).toContain(`"data":${LARGE}`);
    expect(JSON.parse(stdout)).toMatchObject({ position, key: "paid" });
  });

  test("sends the lines of --ndjson in their order, in several batches", async () => {
    expect((await run("publish T --ndjson", input(numbers(2_500)))).stdout).toContain("2500 events");
    expect((await run("listen T --after start --count 2500")).stdout).toBe(numbers(2_500));
  });

  test("with --dedupe-id adds no second event, also for the lines of --ndjson", async () => {
    const position = Number((await run("publish T 1 --dedupe-id a")).stdout);
    expect((await run("publish T 1 --dedupe-id a")).stdout).toBe(`${position} was already published\n`);
    await run("publish T --ndjson --dedupe-id b", input(numbers(2)));
    expect((await run("publish T --ndjson --dedupe-id b", input(numbers(3)))).stdout).toContain("2 were duplicates");
    expect((await topic.stats()).published).toBe(4);
  });

  test("names the line of an event that is too large", async () => {
    const { stderr } = await run("publish T --ndjson", input(`${numbers(1_499)}"${"x".repeat(750_000)}"\n`));
    expect(stderr).toContain("line 1500 ");
  });

  test("says how many events it had published before an invalid line", async () => {
    const { code, stderr } = await run("publish T --ndjson --json", input(`${numbers(1_001)}oops\n`));
    expect(code).toBe(65);
    expect(JSON.parse(stderr)).toMatchObject({ error: { details: { published: 1_000 } } });
  });

  test("adds no second event when its reply is lost", async () => {
    let attempts = 0;
    await using proxy = fakeNode(async (request) => {
      const { pathname, search } = new URL(request.url);
      const headers = new Headers(request.headers);
      headers.delete("host");
      const body = await request.text();
      const reply = await fetch(nodes.url("node1") + pathname + search, { method: "POST", headers, body });
      return ++attempts > 1 ? reply : new Response("gateway timeout", { status: 504 });
    });
    expect((await cli(wordsOf("publish T 1", `127.0.0.1:${proxy.port}`))).code).toBe(0);
    expect(attempts).toBe(2);
    expect((await topic.stats()).published).toBe(1);
  });
});

test("subscribe --group-by-key shows in the statistics, and the queue's listings show topic and key", async () => {
  const queueCommand = (...words: string[]) => cli(["queue", ...words, "--url", nodes.url("node1")]);
  await run("subscribe T T --group-by-key --create");
  await topic.publish(1, { key: HOSTILE });
  await eventually(async () => (await cluster.queue(topic.name).stats()).ready === 1, { what: "the message" });
  expect((await run("stats T")).stdout).toContain("grouped by key");
  const listed = (await queueCommand("peek", topic.name)).stdout;
  const { id } = JSON.parse((await queueCommand("peek", topic.name, "--json")).stdout) as { id: string };
  const shown = (await queueCommand("show", topic.name, id)).stdout;
  expect(listed).toContain(topic.name);
  expect(shown).toMatch(/^key +a/m);
  expect(listed + shown).not.toMatch(CONTROLS);
});

test("configure sets the dedupe window", async () => {
  expect(await json("configure T --dedupe-window 60")).toMatchObject({ dedupe_window_ms: 60_000 });
});

describe("listen", () => {
  test("prints only new events with its keys, until a signal", async () => {
    await topic.publish("old", { key: "paid" });
    using listener = await startListening("listen T --keys paid,refund.*");
    await topic.publishBatch([{ data: 1, key: "paid" }, { data: 2 }, { data: 3, key: "refund.full" }]);
    await eventually(() => listener.output.stdout !== "", { what: "the events" });
    listener.signals.send("SIGINT");
    expect(await listener.code).toBe(0);
    expect(listener.output.stdout).toBe("1\n3\n");
  });

  test("continues after a position, and stops inside a page at its count", async () => {
    const [first] = await topic.publishBatch([1, 2, 3, 4].map((data) => ({ data })));
    expect((await run(`listen T --after ${first!.position} --count 2`)).stdout).toBe("2\n3\n");
  });

  test("fails at a gap, and prints no event behind it", async () => {
    const after = await positionBeforeGap();
    const { code, stdout, stderr } = await run(`listen T --after ${after} --count 1 --json`);
    expect(code).toBe(1);
    expect(stdout).toBe("");
    expect(JSON.parse(stderr)).toMatchObject({ error: { details: { gap: { after } } } });
  });

  test("with --skip-gaps reports a gap on standard error, and goes on", async () => {
    const after = await positionBeforeGap();
    const { stdout, stderr } = await run(`listen T --after ${after} --count 1 --skip-gaps`);
    expect(stderr).toContain(`missing after position ${after}`);
    expect(stdout).toBe('"kept"\n');
  });

  test("with --skip-gaps reports a gap with --json too", async () => {
    const after = await positionBeforeGap();
    const { stderr } = await run(`listen T --after ${after} --count 1 --json --skip-gaps`);
    expect(JSON.parse(stderr)).toEqual({ gap: { after } });
  });

  test("ends without an error when its pipe closes", async () => {
    // The events exceed the pipe's buffer, so a write fails after `head` has exited.
    await topic.publishBatch(Array.from({ length: 1_000 }, () => ({ data: "x".repeat(900) })));
    const command = [...nodes.program, ...wordsOf("listen T --after start --json")];
    const { code, stderr } = await runCommand(["bash", "-c", 'set -o pipefail; "$@" | head -1', "bash", ...command]);
    expect(stderr).toBe("");
    expect(code).toBe(0);
  });

  test("fails if no node answers at the start", async () => {
    await using node = fakeNode(() => new Response("down", { status: 503 }));
    expect((await cli(wordsOf("listen T", `127.0.0.1:${node.port}`))).code).toBe(69);
  });
});

describe("a subscription", () => {
  test("sends the matching events to its queue", async () => {
    await cli([...wordsOf("subscribe T T"), "--keys", "a, b.*"]);
    await topic.publishBatch([{ data: 1 }, { data: 2, key: "b.c" }]);
    const received = await cli(["queue", "receive", topic.name, "--wait", "30", "--url", nodes.url("node1")]);
    expect(received.stdout).toBe("2\n");
  });

  test("of a full queue is named by stats, and ends at once only with --drop-backlog", async () => {
    await cli(["queue", "settings", topic.name, "--max-messages", "1", "--url", nodes.url("node1")]);
    await run("subscribe T T");
    await run("publish T --ndjson", input(numbers(3)));
    await eventually(async () => (await topic.stats()).backlogEvents === 2, { what: "the backlog" });
    await run("unsubscribe T T");
    expect((await run("stats T")).stdout).toMatch(new RegExp(`^${topic.name} +\\* +2 .* ending$`, "m"));
    expect((await run("unsubscribe T T --drop-backlog")).code).toBe(0);
    await eventually(async () => (await topic.stats()).subscriptions.length === 0, { what: "its end" });
  });

  test("that does not exist cannot be ended", async () => {
    const { code, stderr } = await run("unsubscribe T T --json");
    expect(code).toBe(1);
    expect(JSON.parse(stderr)).toMatchObject({ error: { code: "not_found" } });
  });
});

test("configure changes only the given settings, and shows them without a flag", async () => {
  await run("configure T --retention 1h");
  await run("configure T --max-bytes 100000");
  const settings = { retention_ms: 3_600_000, max_bytes: 100_000, dedupe_window_ms: 300_000 };
  expect(await json("configure T")).toEqual({ topic: topic.name, ...settings });
});

test("ls lists the topics with a prefix, beyond one page", async () => {
  const names = Array.from({ length: 501 }, (_, at) => `${topic.name}.${at}`);
  await Promise.all(names.map((name) => cluster.topic(name).publish(1)));
  expect(await json("ls --prefix T")).toMatchObject({ topics: names.toSorted().map((name) => ({ topic: name })) });
});

test("names, keys and data cannot control a terminal", async () => {
  topic = cluster.topic(HOSTILE);
  using listener = await startListening("listen T --count 1");
  await topic.publish(HOSTILE);
  await listener.code;
  expect(JSON.parse(listener.output.stdout)).toBe(HOSTILE);
  expect(listener.output.stdout + listener.output.stderr).not.toMatch(CONTROLS);
  for (const line of [`subscribe T T --keys ${HOSTILE}`, "stats T", "ls --prefix T", "unsubscribe T T"]) {
    expect((await run(line)).stdout).toContain("a\ufffd2J\ufffd");
  }
});

test.each([
  "publish .. 1",
  "publish T 1 --key a*",
  "publish T 1 --ndjson",
  "listen T --after now",
  "listen T --keys a,,b",
  "listen T --count 0",
  "subscribe T ack",
  "configure T --retention 2d",
])("%s is a usage error", async (line) => {
  expect((await run(line)).code).toBe(64);
});

test("listen prints each event once while its node is killed, and after an outage of all nodes", async () => {
  using listener = await startListening("listen T --count 3");
  await topic.publish(0);
  await nodes.kill("node1");
  await topic.publish(1);
  await eventually(() => listener.output.stdout === numbers(2), { what: "the failover" });
  await Promise.all(nodes.runningIds.map((id) => nodes.kill(id)));
  await eventually(() => listener.output.stderr.includes("waiting for the cluster"), { what: "the warning" });
  for (const id of nodes.ids) nodes.startNode(id);
  await Promise.all(nodes.ids.map((id) => nodes.ready(id)));
  await topic.publish(2);
  expect(await listener.code).toBe(0);
  expect(listener.output.stdout).toBe(numbers(3));
}, 120_000);
