import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { type ErrorCode, errorCodes } from "../../../src/api/errors.ts";
import type { CliContext } from "../../../src/cli/context.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { cli, TestSignals } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { QueueNode } from "../../support/queues/queue-node.ts";

let node: QueueNode;

beforeEach(() => {
  node = new QueueNode();
});

afterEach(async () => {
  await node[Symbol.asyncDispose]();
});

const run = (inputs: readonly string[], parts: Partial<CliContext> = {}) =>
  cli(["queue", ...inputs], { environment: { MUFAKAT_URL: node.url }, ...parts });
const queue = (...inputs: string[]) => run(inputs);
const input = (text: string): Partial<CliContext> => ({ input: () => new Blob([text]).stream() });

function refusal(code: ErrorCode): Response {
  const { status, message } = errorCodes[code];
  return Response.json({ detail: message, error: { code, message } }, { status });
}

async function bodies(name: string): Promise<string[]> {
  const messages = await node.queues.browse(name, { state: "ready", after: undefined, limit: 10_000 });
  return messages.map(({ body }) => new TextDecoder().decode(body));
}

describe("queue publish", () => {
  test("publishes its argument byte for byte and prints the id", async () => {
    const { code, stdout } = await queue("publish", "orders", '{ "n": 12345678901234567890 }', "--priority", "3");
    expect([code, stdout]).toEqual([0, "3-1\n"]);
    expect(await bodies("orders")).toEqual(['{ "n": 12345678901234567890 }']);
  });

  test("reads the message from standard input otherwise", async () => {
    const { code, stdout } = await run(["publish", "a/b", "--json"], input("[1,\n 2]\n"));
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ status: "produced", queue: "a/b", durability: "majority_disk" });
    expect(await bodies("a/b")).toEqual(["[1,\n 2]\n"]);
  });

  test("publishes once when rerun with the same --dedupe-id", async () => {
    await queue("publish", "x", "1", "--dedupe-id", "d");
    expect((await queue("publish", "x", "1", "--dedupe-id", "d")).stdout).toBe("3-1 was already published\n");
  });

  test("retries with the same dedupe id when the reply is lost", async () => {
    let lost = 0;
    node.intercept = (request) => {
      if (request.method !== "POST" || lost > 0) return undefined;
      lost += 1;
      // Publish the message, but lose the reply.
      const id = new URL(request.url).searchParams.get("dedupe_id") ?? "";
      const message = {
        body: new TextEncoder().encode("1"),
        delayMs: 0,
        priority: 0,
        groupKey: undefined,
        expiresMs: 0,
      };
      return node.queues
        .publish("x", [{ ...message, dedupeId: id }])
        .then(() => Response.json({ detail: "", error: { code: "outcome_unknown", message: "?" } }, { status: 504 }));
    };
    expect(await queue("publish", "x", "1")).toMatchObject({ code: 0, stdout: "3-1 was already published\n" });
    expect(await bodies("x")).toEqual(["1"]);
  });

  test("reports an unknown outcome after a lost reply, and how to retry safely", async () => {
    let asked = 0;
    node.intercept = (request) => {
      if (request.method !== "POST") return undefined;
      return refusal(++asked === 1 ? "outcome_unknown" : "no_leader");
    };
    const { code, stderr } = await queue("publish", "x", "1", "--json");
    expect([asked > 1, code]).toEqual([true, 69]);
    const { error } = JSON.parse(stderr) as { error: { code: string; message: string } };
    expect(error.code).toBe("outcome_unknown");
    expect(error.message).toContain("Retry with --dedupe-id ");
    expect(error.message).not.toContain("had no effect");
  });

  test.each([
    [["publish", "x", "{oops"], 65, "not_json"],
    [["publish", "x"], 65, "not_json"],
    [["publish", "ack", "1"], 64, "usage"],
    [["publish", "..", "1"], 64, "usage"],
    [["publish", "x", "1", "--ndjson"], 64, "usage"],
    [["publish", "x", "1", "--resume", "2"], 64, "usage"],
    [["publish", "x", "--ndjson", "--resume", "2-5"], 64, "usage"],
    [["publish", "x", "1", "--priority", "11"], 64, "usage"],
    [["publish", "x", "1", "--delay", "-1"], 64, "usage"],
  ])("refuses %p", async (inputs, exit, error) => {
    const { code, stdout, stderr } = await queue(...inputs, "--json");
    expect([code, stdout]).toEqual([exit, ""]);
    expect(JSON.parse(stderr)).toMatchObject({ error: { code: error } });
    expect(await bodies("x")).toEqual([]);
  });
});

test("messages keep their numbers exactly as written", async () => {
  await queue("publish", "x", '{"id":12345678901234567890}');
  const { stdout } = await queue("peek", "x", "--json");
  expect(stdout).toContain("12345678901234567890");
});

describe("queue publish --ndjson", () => {
  const publish = (text: string, ...more: string[]) => run(["publish", "x", "--ndjson", ...more], input(text));

  test("publishes lines in order, byte for byte, and skips blank ones", async () => {
    const { code, stdout } = await publish('{"a": 1.0}\r\n\n2\n "three" \n[4]');
    expect([code, stdout]).toEqual([0, "published 4 messages to x\n"]);
    expect(await bodies("x")).toEqual(['{"a": 1.0}', "2", '"three"', "[4]"]);
  });

  test("skips byte order marks, also in concatenated files, and refuses invalid UTF-8", async () => {
    await publish('\ufeff{"id":12345678901234567890}\r\n\ufeff2\n\ufeff\n');
    expect(await bodies("x")).toEqual(['{"id":12345678901234567890}', "2"]);
    const latin = new Blob([new TextEncoder().encode("1\n"), Buffer.from('"caf\u00e9"\n', "latin1")]);
    const { code, stderr } = await run(["publish", "y", "--ndjson"], { input: () => latin.stream() });
    expect([code, stderr]).toEqual([65, expect.stringContaining("is not UTF-8 text: save it as UTF-8")]);
  });

  test("fills batches up to the message and byte limits", async () => {
    const counts: number[] = [];
    node.intercept = (request) => {
      if (request.method !== "POST") return undefined;
      void request
        .clone()
        .json()
        .then((body: { messages: unknown[] }) => counts.push(body.messages.length));
      return undefined;
    };
    const short = Array.from({ length: 2_500 }, (_, i) => i).join("\n");
    await publish(`${short}\n${`"${"x".repeat(400_000)}"\n`.repeat(5)}`, "--json");
    expect(counts).toEqual([1_000, 1_000, 502, 2, 1]);
    expect((await bodies("x")).slice(0, 2_500).join("\n")).toBe(short);
    expect((await node.queues.statistics("x")).ready).toBe(2_505);
  });

  test("gives the lines dedupe ids only with --dedupe-id, which makes a rerun safe", async () => {
    const requests: Promise<string>[] = [];
    node.intercept = (request) => void (request.method === "POST" && requests.push(request.clone().text()));
    await publish("1\n");
    expect(await requests[0]).not.toContain("dedupe_id");
    await publish("2\n", "--dedupe-id", "d");
    const again = await publish("2\n3\n", "--dedupe-id", "d");
    expect(again.stdout).toBe("published 2 messages to x, of which 1 were duplicates\n");
    expect(await bodies("x")).toEqual(["1", "2", "3"]);
  });

  test("says at which line to go on after a partial failure, and counts blank lines", async () => {
    const numbers = Array.from({ length: 1_500 }, (_, i) => String(i));
    const lines = `\n${numbers.join("\n")}\n`;
    const failed = await publish(`${lines}oops\n`);
    expect(failed.code).toBe(65);
    expect(failed.stderr).toMatch(/line 1502, column 1: .* 1000 messages were published .* --resume 1002\.\n$/);
    expect((await publish(lines, "--resume", "1002")).stdout).toBe("published 500 messages to x\n");
    expect(await bodies("x")).toEqual(numbers);
  });

  test("repeats a batch of unknown outcome as one request, and only with the same lines", async () => {
    // The first attempt is stored but loses its reply. Its retry is refused for good.
    let posts = 0;
    node.intercept = (request) => {
      if (request.method !== "POST" || ++posts === 2) return undefined;
      return posts === 1 ? fetch(request).then(() => refusal("outcome_unknown")) : refusal("unauthorized");
    };
    const { details } = JSON.parse((await publish("1\n2\n", "--json")).stderr).error;
    expect(details).toMatchObject({ published: 0, resume: expect.stringMatching(/^1-2:/) });
    node.intercept = () => undefined;

    for (const other of ["1\n", "1\n9\n", "1\n\n3\n"]) {
      expect((await publish(other, "--resume", details.resume)).stderr).toContain("--resume needs the whole input");
    }
    const signals = new TestSignals();
    const interrupted = run(["publish", "x", "--ndjson", "--resume", details.resume], {
      input: () => new ReadableStream({ start: (writer) => writer.enqueue(Buffer.from("1\n")) }),
      signals,
    });
    await eventually(() => signals.subscribed, { what: "the start" });
    signals.send("SIGTERM");
    expect((await interrupted).stderr).toContain("a signal has stopped");

    expect((await publish("1\n2\n3\n", "--resume", details.resume)).code).toBe(0);
    expect(await bodies("x")).toEqual(["1", "2", "3"]);
  });

  test.each(["GET", "POST"])("repeats --resume if a failed %s lets the load make no progress", async (method) => {
    node.intercept = (request) => (request.method === method ? refusal("unauthorized") : undefined);
    const { stderr } = await publish("1\n2\n", "--resume", "2", "--json");
    expect(JSON.parse(stderr).error.details).toMatchObject({ published: 0, resume: "2" });
  });

  test("outlasts one signal while its last batch is under way", async () => {
    const signals = new TestSignals();
    let wasSubscribed = false;
    node.intercept = (request) => void (request.method === "POST" && (wasSubscribed = signals.subscribed));
    await run(["publish", "x", "--ndjson"], { ...input("1\n"), signals });
    expect(wasSubscribed).toBe(true);
    expect(signals.subscribed).toBe(false);
  });

  test("measures each line's request exactly, as the dedupe ids grow longer", async () => {
    const fitting = limits.maxBodyBytes - '{"messages":[{"data":"","dedupe_id":"d-9"}]}'.length;
    const line = `"${"x".repeat(fitting)}"\n`;
    const { stderr } = await publish(`${"1\n".repeat(8)}${line}${line}`, "--dedupe-id", "d");
    expect(stderr).toContain("line 10 exceeds");
  });

  test("shows progress only on a terminal", async () => {
    let shown = "";
    const stderr = { isTTY: true, write: (text: string) => void (shown += text), cursorTo() {}, clearLine() {} };
    const process = { stdout: { write: () => {} }, stderr };
    const { runCli } = await import("../../../src/cli/application.ts");
    const { cliContext } = await import("../../support/cli/cli-context.ts");
    const parts = { ...input("1\n2\n"), inputBytes: 4, environment: { MUFAKAT_URL: node.url } };
    expect(await runCli(["queue", "publish", "x", "--ndjson"], cliContext(process, parts))).toBe(0);
    expect(shown).toContain("publishing");
    expect((await publish("3\n")).stderr).toBe("");
  });

  test("names a line that exceeds the message size limit", async () => {
    const { code, stderr } = await publish(`1\n"${"x".repeat(limits.maxBodyBytes)}"\n`);
    expect([code, stderr]).toEqual([1, "mufakat: line 2 exceeds the message size limit.\n"]);
  });
});

describe("queue receive", () => {
  test("prints the message on one line, as it was published, and how to ack it", async () => {
    await run(["publish", "x"], input('{"a":\n1.0}'));
    const { code, stdout, stderr } = await queue("receive", "x");
    expect([code, stdout]).toEqual([0, '{"a": 1.0}\n']);
    expect(stderr).toMatch(/^3-1, attempt 1: mufakat queue ack [\w-]+\n$/);
    const token = /ack ([\w-]+)/.exec(stderr)![1]!;
    expect(await queue("ack", token)).toMatchObject({ code: 0, stdout: "acknowledged\n" });
    expect((await queue("ack", token, "--json")).stderr).toContain("stale_attempt");
  });

  test("prints lines of JSON with --json, and acks with --ack", async () => {
    for (const message of ["1", '"zwei"', "3"]) await queue("publish", "x", message);
    const { stdout, stderr } = await queue("receive", "x", "--json", "--ack", "--max", "2", "--visibility", "5");
    const lines = stdout
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as unknown);
    expect(lines).toMatchObject([
      { id: "3-1", attempt: 1, data: 1, visibility_ms: 5_000 },
      { id: "3-2", data: "zwei" },
    ]);
    expect(stderr).toBe("");
    expect(await node.queues.statistics("x")).toMatchObject({ acked: 2, ready: 1, inFlight: 0 });
  });

  test("exits 1 when the queue is empty", async () => {
    await queue("publish", "x", "1");
    await queue("purge", "x");
    expect(await queue("receive", "x")).toEqual({ code: 1, stdout: "", stderr: "mufakat: nothing to receive\n" });
    const asJson = '{"error":{"code":"empty","message":"nothing to receive"}}\n';
    expect(await queue("receive", "x", "--json")).toEqual({ code: 1, stdout: "", stderr: asJson });
  });

  test("waits for a message with --wait", async () => {
    const receiving = queue("receive", "x", "--wait", "30");
    await eventually(async () => (await node.queues.statistics("x")).receivers === 1, { what: "receivers is 1" });
    await queue("publish", "x", "7");
    expect(await receiving).toMatchObject({ code: 0, stdout: "7\n" });
  });

  test("reports printed messages that could not be acked", async () => {
    await queue("publish", "x", "1");
    const outputTaken = async () => {
      node.queues.advance(60_000);
      return true;
    };
    const { code, stdout, stderr } = await run(["receive", "x", "--ack"], { outputTaken });
    expect([code, stdout]).toEqual([1, "1\n"]);
    expect(stderr).toContain("may be redelivered");
  });

  test("--follow receives until a signal arrives", async () => {
    const signals = new TestSignals();
    for (const message of ["1", "2"]) await queue("publish", "x", message);
    const following = run(["receive", "x", "--follow", "--ack"], { signals });
    await eventually(async () => (await node.queues.statistics("x")).acked === 2, { what: "acked is 2" });
    await queue("publish", "x", "3");
    await eventually(async () => (await node.queues.statistics("x")).acked === 3, { what: "acked is 3" });
    await eventually(async () => (await node.queues.statistics("x")).receivers === 1, { what: "receivers is 1" });
    signals.send("SIGINT");
    expect(await following).toEqual({ code: 0, stdout: "1\n2\n3\n", stderr: "" });
    await eventually(async () => (await node.queues.statistics("x")).receivers === 0, { what: "receivers is 0" });
    await queue("publish", "x", "4");
    expect(await bodies("x")).toEqual(["4"]);
  });

  test("requeues messages without counting the delivery when the pipe is closed", async () => {
    for (const message of ["1", "2"]) await queue("publish", "x", message);
    const { code } = await run(["receive", "x", "--follow", "--ack", "--max", "5"], { outputTaken: async () => false });
    expect(code).toBe(1);
    expect(await bodies("x")).toEqual(["1", "2"]);
    expect(await node.queues.statistics("x")).toMatchObject({ acked: 0, returned: 2, nacked: 0 });
  });

  test.each([["0"], ["1001"], ["x"]])("refuses --max %s", async (max) => {
    expect((await queue("receive", "x", "--max", max)).code).toBe(64);
  });
});

describe("queue nack and extend", () => {
  async function token(): Promise<string> {
    await queue("publish", "x", "1");
    const { stdout } = await queue("receive", "x", "--json");
    return (JSON.parse(stdout) as { ack_token: string }).ack_token;
  }

  test("requeue with or without counting the delivery, and extend visibility", async () => {
    const [first, second, third] = [await token(), await token(), await token()];
    expect((await queue("nack", first, "--delay", "5")).stdout).toBe("returned\n");
    expect((await queue("nack", second, "--unstarted")).stdout).toBe("returned\n");
    expect((await queue("extend", third, "--visibility", "60")).stdout).toBe("extended\n");
    expect(await node.queues.statistics("x")).toMatchObject({ delayed: 1, ready: 1, inFlight: 1, nacked: 1 });
  });

  test("dead-letter a message at once, which always leaves a reason", async () => {
    const [first, second] = [await token(), await token()];
    expect((await queue("nack", first, "--dead-letter", "--delay", "5")).code).toBe(64);
    expect((await queue("nack", first, "--dead-letter", "--reason", "no such address")).stdout).toBe("dead_lettered\n");
    expect((await queue("nack", second, "--dead-letter")).stdout).toBe("dead_lettered\n");
    const { stdout } = await queue("peek", "x", "--state", "dead");
    expect(stdout).toMatch(/deliveries +no such address .*\n.* deliveries +A nack dead-lettered the message\./);
  });

  test("report which token was rejected", async () => {
    const good = await token();
    await queue("ack", good);
    const { code, stderr } = await queue("nack", await token(), good);
    expect([code, stderr]).toEqual([
      1,
      "mufakat: some ack tokens were rejected: returned, stale_attempt (in argument order).\n",
    ]);
    expect((await queue("ack", "nonsense")).stderr).toContain("ack_tokens.0");
  });
});

describe("inspecting and managing queues", () => {
  test("peek shows messages in a table, and as lines of JSON", async () => {
    expect((await queue("peek", "x")).stdout).toBe("no message is ready\n");
    await queue("publish", "x", '{"a": 1.0}');
    await queue("publish", "x", `"${"y".repeat(200)}\\u001b[2J"`, "--delay", "60");
    expect((await queue("peek", "x")).stdout).toMatch(/^id .*\n3-1 .* \{"a": 1\.0\}\n$/);
    expect((await queue("peek", "x", "--state", "delayed")).stdout).toMatch(/1 m 0 s .* "y{79}…\n$/);
    const { stdout } = await queue("peek", "x", "--json");
    expect(stdout).toContain('"data":{"a": 1.0}');
    expect(JSON.parse(stdout)).toMatchObject({ id: "3-1", failures: 0 });
  });

  test("show prints one message with its failure reason; drop and redrive affect only that message", async () => {
    await queue("settings", "x", "--max-deliveries", "1");
    for (const data of ['{"a": 1.0}', "2"]) await queue("publish", "x", data);
    const token = JSON.parse((await queue("receive", "x", "--json")).stdout) as { ack_token: string };
    const reason = "Error: no room\n    at deliver (mail.js:3)\u001b[2J";
    expect((await queue("nack", token.ack_token, "--reason", reason)).stdout).toBe("dead_lettered\n");
    const shown = (await queue("show", "x", "3-1")).stdout;
    expect(shown).toMatch(/^id {11}3-1\nstate {8}dead\nattempts {5}1\n/);
    expect(shown).toMatch(/\nreason {7}Error: no room at deliver \(mail\.js:3\)\ufffd\[2J\ndata {9}\{"a": 1\.0\}\n$/);
    const json = (await queue("show", "x", "3-1", "--json")).stdout;
    expect(json).toContain('"data":{"a": 1.0}');
    expect(JSON.parse(json)).toMatchObject({ state: "dead", reason });
    expect((await queue("peek", "x", "--state", "dead")).stdout).toMatch(/^id .* reason .*\n3-1 .* Error: no room at /);
    expect((await queue("redrive", "x", "3-1")).stdout).toBe("message 3-1 of x is ready again\n");
    expect(await queue("redrive", "x", "3-1")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("not a dead letter"),
    });
    expect((await queue("drop", "x", "3-1")).stdout).toBe("dropped message 3-1 from x\n");
    expect(await queue("drop", "x", "3-1")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('holds no message "3-1"'),
    });
    expect(await bodies("x")).toEqual(["2"]);
    expect(await queue("redrive", "x", "3-2", "--max", "1")).toMatchObject({ code: 64 });
  });

  test("a message that would expire before it is due is rejected without a request", async () => {
    const life = ["--delay", "60", "--expires", "60"];
    for (const args of [
      ["publish", "x", "1"],
      ["schedule", "set", "x", "s", "1", "--cron", "* * * * *"],
    ]) {
      const { code, stderr } = await run([...args, ...life], { environment: { MUFAKAT_URL: "http://127.0.0.1:1" } });
      expect([code, stderr]).toEqual([
        64,
        "mufakat: --expires must be longer than --delay: the message would expire before it is due.\n",
      ]);
    }
  });

  test("stats and ls print message counts", async () => {
    expect((await queue("ls")).stdout).toBe("no queue has messages\n");
    await queue("publish", "b", "1");
    await queue("publish", "a/1", "1");
    await queue("pause", "b");
    expect((await queue("stats", "b")).stdout).toMatch(/^queue +b\npaused +true\nready +1\n/);
    expect(JSON.parse((await queue("stats", "b", "--json")).stdout)).toMatchObject({ ready: 1, published: 1 });
    expect((await queue("ls")).stdout).toMatch(/^queue .*\na\/1 +1 .*\nb +1 .* paused\n$/);
    expect(JSON.parse((await queue("ls", "--prefix", "a", "--json")).stdout)).toMatchObject({
      queues: [{ queue: "a/1" }],
    });
  });

  test("purge, redrive, pause and resume change the queue and report it", async () => {
    await queue("settings", "x", "--max-deliveries", "1");
    await queue("publish", "x", "1");
    await queue("receive", "x");
    node.queues.advance(60_000);
    await queue("publish", "x", "2");
    expect((await queue("redrive", "x")).stdout).toBe("1 dead letters of x are ready again\n");
    expect((await queue("pause", "x")).stdout).toBe("x is paused\n");
    expect((await queue("receive", "x")).code).toBe(1);
    expect((await queue("resume", "x")).stdout).toBe("x is resumed\n");
    expect((await queue("purge", "x")).stdout).toBe("dropped 2 messages from x\n");
    expect(JSON.parse((await queue("purge", "x", "--dead", "--json")).stdout)).toMatchObject({ purged: 0 });
  });

  test("delete drops a queue with its deliveries and settings, and may be repeated", async () => {
    await queue("settings", "x", "--max-deliveries", "1");
    await queue("publish", "x", "1");
    await queue("receive", "x");
    expect((await queue("delete", "x")).stdout).toBe("deleted x with 1 messages\n");
    expect((await queue("ls")).stdout).toBe("no queue has messages\n");
    expect(JSON.parse((await queue("delete", "x", "--json")).stdout)).toMatchObject({ status: "deleted", purged: 0 });
  });

  test("settings prints all settings and changes only those given", async () => {
    expect((await queue("settings", "x")).stdout).toMatch(/^visibility_ms +30000\nmax_deliveries +5\n/);
    const { stdout } = await queue("settings", "x", "--visibility", "1.5", "--max-in-flight", "7", "--json");
    expect(JSON.parse(stdout)).toMatchObject({ visibility_ms: 1_500, max_in_flight: 7, max_deliveries: 5 });
    expect(await queue("settings", "x", "--backoff", "soon")).toMatchObject({ code: 64 });
  });

  test("a schedule has either an interval or a cron expression, and may skip overlaps", async () => {
    const set = (...flags: string[]) => queue("schedule", "set", "x", "sync", "1", ...flags);
    for (const flags of [[], ["--every", "5", "--cron", "@daily"], ["--every", "0.1"]]) {
      expect(await set(...flags)).toMatchObject({ code: 64, stderr: expect.stringContaining("--every") });
    }
    expect((await set("--every", "90", "--overlap", "skip")).code).toBe(0);
    expect((await queue("schedule", "ls", "x")).stdout).toMatch(/ skipped\nsync +@every 90s +UTC .* 0\n$/);
  });

  test("schedules are set, listed and removed", async () => {
    expect((await queue("schedule", "ls", "x")).stdout).toBe("x has no schedule\n");
    const set = await queue(
      "schedule",
      "set",
      "x",
      "daily",
      '{"n": 1.0}',
      "--cron",
      "0 7 * * *",
      "--zone",
      "Asia/Jakarta",
    );
    expect(set.stdout).toMatch(/^daily publishes to x, next at \d{4}-\d\d-\d\dT00:00:00\.000Z\n$/);
    expect((await queue("schedule", "ls", "x")).stdout).toMatch(/daily +0 7 \* \* \* +Asia\/Jakarta/);
    const wrong = await queue("schedule", "set", "x", "bad", "1", "--cron", "61 * * * *");
    expect([wrong.code, wrong.stderr]).toEqual([64, expect.stringContaining("61")]);
    expect((await queue("schedule", "rm", "x", "daily")).stdout).toBe("daily was removed\n");
    expect((await queue("schedule", "rm", "x", "daily")).code).toBe(1);
  });
});

describe("queue workers", () => {
  function report(subscription: number, name: string, max = 0) {
    const request = { subscription, epoch: 1, max, waitMs: 0, visibilityMs: 600_000, acks: [], held: undefined };
    return node.queues.subscribe("x", { ...request, report: { name, capacity: 5, isStopping: false } });
  }

  test("lists the workers by name, as plain text, until they fall silent", async () => {
    await queue("publish", "x", "1");
    await report(1, "web-2:8", 1);
    node.queues.advance(limits.workerKeepMs - 5_000);
    await report(2, "web-1\u001b[2J");
    const { stdout } = await queue("workers", "x");
    expect(stdout).toMatch(/^worker +in flight +last seen\nweb-1\S+ +0 of 5 .* ago\nweb-2:8 +1 of 5 +2\d\.\d s ago\n$/);
    expect(stdout).not.toContain("\u001b");
    expect((await queue("stats", "x")).stdout).toMatch(/\nworkers +2\n$/);
    node.queues.advance(5_000);
    expect(JSON.parse((await queue("workers", "x", "--json")).stdout)).toMatchObject({
      workers: [{ subscription: 2 }],
    });
    node.queues.advance(limits.workerKeepMs);
    expect((await queue("workers", "x")).stdout).toBe("x has no workers\n");
  });

  test("says when it leaves workers out", async () => {
    await Promise.all(Array.from({ length: limits.maxListedWorkers + 1 }, (_, i) => report(i + 1, "w")));
    expect((await queue("workers", "x")).stdout).toEndWith("ago\nmore workers are not shown\n");
    expect((await queue("stats", "x")).stdout).toMatch(/\nworkers +more than 1000\n$/);
  });

  test("is left out of the statistics of a cluster that cannot list them", async () => {
    const refusal = { detail: "", error: { code: "feature_level", message: "?" } };
    node.intercept = ({ url }) => (url.endsWith("/workers") ? Response.json(refusal, { status: 503 }) : undefined);
    const { code, stdout } = await queue("stats", "x");
    expect([code, stdout.includes("workers")]).toEqual([0, false]);
  });
});
