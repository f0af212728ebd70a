/** Tests the `jobs` commands against scripted replies. test/integration/cli/job-commands.test.ts uses a real node. */
import { describe, expect, test } from "bun:test";
import { runCli } from "../../../src/cli/application.ts";
import type { CliContext } from "../../../src/cli/context.ts";
import { cli, cliContext, type CliRun, TestSignals } from "../../support/cli/cli-context.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";

type Answer = (request: Request) => Response | Promise<Response>;

const refusal = (status: number, code: string, message: string): Response =>
  Response.json({ error: { code, message } }, { status });

/** A node that knows the queue `q`. */
function nodeWith(answer: Answer): Bun.Server<undefined> {
  const list = { queues: [{ queue: "bull:q", failed: 30 }] };
  return fakeNode((request) => {
    const { pathname } = new URL(request.url);
    if (pathname.endsWith("/stats")) return Response.json({ exists: true });
    return pathname === "/jobs" ? Response.json(list) : answer(request);
  });
}

async function run(line: string, answer: Answer, parts: Partial<CliContext> = {}): Promise<CliRun> {
  await using node = nodeWith(answer);
  return await cli(["jobs", ...line.split(" "), "--url", node.url.origin], parts);
}

function inTurn(...replies: readonly (object | Response)[]): Answer {
  const left = [...replies];
  return () => {
    const reply = left.shift();
    return reply instanceof Response ? reply : Response.json(reply);
  };
}

const step = (count: number, next?: string) => ({ count, skipped: 1, scanned: 10, next });

describe("a usage error sends no request", () => {
  test.each([
    ["retry", "QUEUE"],
    ["retry q", "--all"],
    ["retry q --state failed", "--all"],
    ["retry q --dry-run", "--all"],
    ["retry q --state active --all", "--state"],
    ["retry q 1 --dry-run", "--dry-run"],
    ["rm q", "--state"],
    ["rm q --all", "--state"],
    ["rm q --state completed", "--all"],
    ["rm q --text=", "--text"],
    ["rm q 1 --name n", "either"],
    ["rm q --name n --all", "either"],
    ["rm q: 1", "QUEUE"],
    ["add q 1 --id 7", "--id"],
    ["add q 1 --file f", "--file"],
    ["add q 1 --ndjson", "--ndjson"],
    ["add q --ndjson --dedupe-id d", "--dedupe-id"],
    ["add q 1 --backoff-type exponential", "--backoff."],
    ["add q 1 --backoff 1 --backoff-jitter 2", "--backoff-jitter"],
    ["add q 1 --group-limit 2", "--group."],
    ["add q 1 --dedupe-id d --dedupe-extend", "--dedupe-ttl"],
    ["schedulers set q s", "--cron"],
    ["schedulers set q s --every 1 --zone UTC", "--zone"],
    ["schedulers set q s --every 1 --end soon", "--end"],
  ])("%s names %s", async (line, word) => {
    let requests = 0;
    const result = await run(line, () => (requests++, Response.json({})));
    expect(result).toMatchObject({ code: 64, stderr: expect.stringContaining(word) });
    expect(requests).toBe(0);
  });
});

test("search drops repeated jobs, and goes on until it has its limit", async () => {
  const reply = (ids: string[], next: string) => ({ jobs: ids.map((id) => ({ id })), scanned: 10, next });
  const replies = inTurn(reply(["1", "2"], "a"), reply([], "b"), reply(["2"], "c"), reply(["3"], "d"));
  const { stdout } = await run("search q --limit 3 --json", replies);
  expect(JSON.parse(stdout)).toMatchObject({ jobs: [{ id: "1" }, { id: "2" }, { id: "3" }], scanned: 40, next: "d" });
});

test("errors adds up the groups of all replies", async () => {
  const group = (error: string, count: number) => ({ error, count, example: "1" });
  const replies = inTurn(
    { groups: [group("a", 3), group("b", 2)], scanned: 5, next: "x" },
    { groups: [group("b", 2)], scanned: 2 },
  );
  expect(JSON.parse((await run("errors q --json", replies)).stdout).groups).toEqual([group("b", 4), group("a", 3)]);
});

describe("a bulk action", () => {
  test("adds up its steps", async () => {
    const { stdout } = await run("rm q --name n --json", inTurn(step(2, "a"), step(0, "b"), step(3)));
    expect(JSON.parse(stdout)).toMatchObject({ count: 5, skipped: 3, scanned: 30 });
  });

  test("keeps its idempotency key for a retry, and takes a new one for each step", async () => {
    const keys: (string | null)[] = [];
    const replies = inTurn(refusal(504, "outcome_unknown", "Lost."), step(2, "a"), step(3));
    await run("retry q --all", (request) => (keys.push(request.headers.get("idempotency-key")), replies(request)));
    expect(keys[0]).toBeString();
    expect(keys[1]).toBe(keys[0]!);
    expect(keys[2]).not.toBe(keys[0]!);
  });

  test("says how far it got before a failure", async () => {
    const result = await run("retry q --all", inTurn(step(2, "a"), refusal(403, "forbidden", "No.")));
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining("retried 2 jobs") });
  });

  test.each([
    ["retry q --all", 4],
    ["rm q 1 2 3", 1],
  ])("%s counts the request under way when it is interrupted", async (line, count) => {
    const signals = new TestSignals();
    const answer = () => (signals.send("SIGINT"), Response.json(step(4, "a")));
    const { code, stderr } = await run(`${line} --json`, answer, { signals });
    expect(JSON.parse(stderr).error).toMatchObject({ code: "interrupted", details: { count } });
    expect(code).toBe(1);
  });

  test("shows its progress on a terminal", async () => {
    await using node = nodeWith(inTurn(step(2, "a"), step(3)));
    let shown = "";
    const stderr = { isTTY: true, write: (text: string) => void (shown += text) };
    const context = cliContext({ stdout: { write() {} }, stderr });
    await runCli(["jobs", "retry", "q", "--all", "--url", node.url.origin], context);
    expect(shown).toMatch(/retrying .* 33%/);
  });
});
