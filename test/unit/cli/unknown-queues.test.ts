import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { QueueNode } from "../../support/queues/queue-node.ts";

describe("a queue command", () => {
  let node: QueueNode;
  const queue = (line: string): Promise<CliRun> =>
    cli(["queue", ...line.split(" ")], { environment: { MUFAKAT_URL: node.url }, hasTerminal: true });

  beforeEach(async () => {
    node = new QueueNode();
    await queue("publish mails 1");
  });

  afterEach(() => node[Symbol.asyncDispose]());

  const lines: readonly [line: string, code: number][] = [
    ["publish QUEUE 1", 0],
    ["publish QUEUE --ndjson", 0],
    ["receive QUEUE", 1],
    ["peek QUEUE", 0],
    ["show QUEUE 9-9", 1],
    ["stats QUEUE", 0],
    ["workers QUEUE", 0],
    ["drop QUEUE 9-9", 1],
    ["purge QUEUE", 0],
    ["delete QUEUE", 0],
    ["redrive QUEUE", 0],
    ["settings QUEUE", 0],
    ["settings QUEUE --max-deliveries 2", 0],
    // This node runs no pushes.
    ["push show QUEUE", 69],
    ["push stop QUEUE", 69],
    ["schedule set QUEUE s 1 --every 60", 0],
    ["schedule ls QUEUE", 0],
    ["schedule rm QUEUE s", 1],
  ];

  test.each(lines)("%s warns of a typo, and still exits with %i", async (line, exitCode) => {
    const { code, stderr } = await queue(line.replace("QUEUE", "malis"));
    expect(stderr).toMatch(/^warning: .*"malis" \(did you mean mails\?\)/);
    expect(code).toBe(exitCode);
  });

  test.each(lines)("%s does not warn of a known queue", async (line) => {
    expect((await queue(line.replace("QUEUE", "mails"))).stderr).not.toContain("warning");
  });

  test.each(["pause malis", "pause malis --json", "resume malis"])(
    "%s is refused, and creates no queue",
    async (line) => {
      expect(await queue(line)).toMatchObject({ code: 1, stdout: "", stderr: expect.stringContaining("malis") });
      expect(JSON.parse((await queue("ls --json")).stdout).queues).toHaveLength(1);
    },
  );

  test("names the likely queue and --create when it refuses to pause", async () => {
    expect((await queue("pause malis")).stderr).toMatch(/did you mean mails\?.*--create/);
  });

  test("pauses a queue before its first message with --create, and resumes it", async () => {
    await queue("pause orders --create");
    expect(JSON.parse((await queue("stats orders --json")).stdout).paused).toBe(true);
    expect((await queue("resume orders")).code).toBe(0);
  });

  test("warns of a typo again after the first command has created the queue", async () => {
    await queue("settings malis --max-deliveries 2");
    expect((await queue("stats malis")).stderr).toContain("did you mean mails?");
  });

  test.each(["orders", "mail-digests", "m"])("warns of %s without a suggestion", async (name) => {
    const { stderr } = await queue(`stats ${name}`);
    expect(stderr).toStartWith("warning: ");
    expect(stderr).not.toContain("did you mean");
  });

  test("knows a queue that has only settings", async () => {
    await queue("settings orders --max-deliveries 2");
    expect((await queue("stats orders")).stderr).toBe("");
  });

  test("publishes the first message of a new queue without a warning", async () => {
    expect((await queue("publish orders 1")).stderr).toBe("");
  });

  test("does not take the next of several numbered queues for a typo", async () => {
    await queue("publish orders-9 1");
    for (const name of ["orders-8", "orders-10"]) expect((await queue(`publish ${name} 1`)).stderr).toBe("");
  });

  test("does not warn under --json", async () => {
    expect((await queue("purge malis --json")).stderr).toBe("");
  });

  test.each([
    ["is refused", () => Response.json({ error: { code: "forbidden", message: "No." } }, { status: 403 })],
    ["hangs", () => new Promise<Response>(() => {})],
  ])("works without a warning if the list of queues %s", async (_case, answer) => {
    node.intercept = (request) => (new URL(request.url).searchParams.has("limit") ? answer() : undefined);
    expect(await queue("purge malis")).toMatchObject({ code: 0, stderr: "" });
  });
});

describe("a queue command with the name of a job queue", () => {
  let node: QueueNode;
  const queue = (line: string): Promise<CliRun> =>
    cli(["queue", ...line.split(" ")], { environment: { MUFAKAT_URL: node.url } });

  beforeEach(() => {
    node = new QueueNode();
    node.intercept = (request) => {
      const { pathname, searchParams } = new URL(request.url);
      if (!pathname.startsWith("/job")) return undefined;
      const names = ["bull:mail"].filter((each) => each.startsWith(searchParams.get("prefix") ?? ""));
      return Response.json({ queues: names.map((name) => ({ queue: name })) });
    };
  });

  afterEach(() => node[Symbol.asyncDispose]());

  test.each([
    ["pause bull:mail", "pause bull:mail"],
    ["pause bull:mail --json", "pause bull:mail"],
    ["pause mail", "pause bull:mail"],
    ["publish mail 1", "ls"],
    ["purge mail", "purge bull:mail"],
    ["settings mail --max-deliveries 2", "ls"],
    ["schedule set mail s 1 --every 60", "ls"],
    ["resume bull:mail", "resume bull:mail"],
    ["redrive bull:mail", "retry bull:mail"],
    ["redrive bull:mail --text a", "retry bull:mail"],
    ["drop bull:mail 1", "rm bull:mail"],
    ["drop bull:mail --text a", "rm bull:mail"],
    ["delete bull:mail", "purge bull:mail"],
    ["purge bull:mail", "purge bull:mail"],
    ["peek bull:mail", "search bull:mail"],
    ["search bull:mail", "search bull:mail"],
    ["errors bull:mail", "errors bull:mail"],
    ["stats bull:mail", "ls"],
  ])("%s fails, names jobs %s, and creates no queue", async (line, command) => {
    const { code, stdout, stderr } = await queue(line);
    expect(stderr).toContain(`mufakat jobs ${command}`);
    expect(stdout).toBe("");
    expect(code).toBe(1);
    expect(JSON.parse((await queue("ls --json")).stdout).queues).toEqual([]);
  });

  test("works on a message queue of the same name", async () => {
    await queue("publish bull:mail 1 --create");
    expect(await queue("pause bull:mail")).toEqual({ code: 0, stdout: "bull:mail is paused\n", stderr: "" });
  });

  test.each([
    ["pause mail", 1],
    ["publish mail 1", 1],
    ["resume mail", 0],
    ["delete mail", 0],
  ])("%s exits with %i if an unused message queue has that name too", async (line, code) => {
    await queue("settings mail --max-deliveries 2 --create");
    expect(await queue(line)).toMatchObject({ code, stderr: expect.stringContaining("is a job queue") });
  });

  test.each(["settings mail --max-deliveries 2", "pause mail"])("%s works with --create", async (line) => {
    expect(await queue(`${line} --create`)).toMatchObject({ code: 0, stderr: "" });
  });

  test("deletes the empty message queue that an earlier pause has left, with a warning", async () => {
    await node.queues.pause("bull:mail", true);
    const { code, stderr } = await queue("delete bull:mail");
    expect(stderr).toContain("is a job queue");
    expect(code).toBe(0);
  });

  test("does not take a name for a job queue that only begins like one", async () => {
    expect((await queue("purge mai")).code).toBe(0);
  });
});

describe("jobs failures", () => {
  async function failures(name: string): Promise<CliRun> {
    await using node = fakeNode((request) => {
      const { pathname, searchParams } = new URL(request.url);
      if (pathname.includes("failures")) return Response.json({ queue: name, failures: [] });
      if (pathname.endsWith("/stats")) return Response.json({ exists: /\/bull(:|%3A)mail\//.test(pathname) });
      const names = ["bull:mail", "shop:orders"].filter((each) => each.startsWith(searchParams.get("prefix") ?? ""));
      return Response.json({ queues: names.map((queue) => ({ queue })) });
    });
    return await cli(["jobs", "failures", name, "--url", node.url.origin]);
  }

  test("warns of an unknown job queue, and still exits with 0", async () => {
    const { code, stderr } = await failures("nosuch");
    expect(stderr).toMatch(/^warning: .*"bull:nosuch";/);
    expect(code).toBe(0);
  });

  test.each([
    ["mial", "bull:mail"],
    ["orders", "shop:orders"],
  ])("suggests for %s the job queue %s", async (name, meant) => {
    expect((await failures(name)).stderr).toContain(`(did you mean ${meant}?)`);
  });

  test("does not warn of a known job queue", async () => {
    expect((await failures("mail")).stderr).toBe("");
  });
});
