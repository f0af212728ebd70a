import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { QueueNode } from "../../support/queues/queue-node.ts";

let node: QueueNode;
const queue = (line: string, ...more: string[]): Promise<CliRun> =>
  cli(["queue", ...line.split(" "), ...more], { environment: { MUFAKAT_URL: node.url } });
const parsed = async (line: string, ...more: string[]) => JSON.parse((await queue(line, ...more, "--json")).stdout);

/** 1,500 dead letters, which take two steps. Every 500th is of customer 7, and has another error. */
beforeEach(async () => {
  node = new QueueNode();
  const plain = { delayMs: 0, priority: 0, dedupeId: undefined, groupKey: undefined, expiresMs: 0 };
  const order = (id: number) => ({ ...plain, body: Buffer.from(JSON.stringify({ customer: { id } })) });
  for (let i = 0; i < 3; i++) {
    await node.queues.publish("mail", [order(7), ...Array.from({ length: 499 }, () => order(8))]);
    const taken = await node.queues.receive("mail", { max: 500, waitMs: 0, visibilityMs: undefined });
    const receipts = taken.map(({ receipt }) => receipt);
    await node.queues.settle("mail", receipts.slice(0, 1), { type: "deadLetter", reason: "\u001b[31mbounced" });
    await node.queues.settle("mail", receipts.slice(1), { type: "deadLetter", reason: `no order ${10_000 + i}` });
  }
});
afterEach(() => node[Symbol.asyncDispose]());

describe("queue search", () => {
  test("prints a line for each match with --json", async () => {
    const lines = (await queue("search mail --field customer.id=7 --json")).stdout.trimEnd().split("\n");
    expect(lines.map((line) => JSON.parse(line).id)).toEqual(["3-1", "3-501", "3-1001"]);
  });

  test("keeps a reason from controlling the terminal", async () => {
    expect((await queue("search mail --error bounced")).stdout).toContain("\ufffd[31mbounced");
  });

  test("continues after its limit", async () => {
    const { stderr } = await queue("search mail --error bounced --limit 2");
    const after = /--after ([\d.]+\d)/.exec(stderr)![1]!;
    expect((await parsed("search mail --error bounced --after", after)).id).toBe("3-1001");
  });
});

test("queue errors prints the groups, the most frequent first", async () => {
  expect((await queue("errors mail")).stdout).toMatch(/\n1497 +3-2 +no order <number>\n3 +3-1 /);
});

test("queue redrive follows a filter through several requests", async () => {
  expect(await parsed("redrive mail --error-group", "no order <number>")).toMatchObject({
    count: 1_497,
    scanned: 1_500,
  });
  expect((await parsed("stats mail")).dead).toBe(3);
});

describe.each(["redrive", "drop"])("queue %s, if a node dies before it has replied", (command) => {
  /** Lets the request with this number take effect, and loses its reply. */
  function loseReply(number: number, isKeyIgnored = false): void {
    let count = 0;
    node.intercept = (request) => {
      if (!request.url.endsWith("-matches") || request.headers.has("x-forwarded")) return undefined;
      const headers = new Headers([...request.headers, ["x-forwarded", "1"]]);
      if (isKeyIgnored) headers.delete("idempotency-key");
      const isLost = ++count === number;
      return request.text().then(async (body) => {
        const reply = await fetch(request.url, { method: "POST", headers, body });
        return isLost ? new Response("Bad Gateway", { status: 502 }) : reply;
      });
    };
  }

  test.each([1, 2])("to request %d, continues and counts every message", async (number) => {
    loseReply(number);
    expect((await queue(`${command} mail --error order`)).stdout).toMatch(/^\w+ 1497 of 1500 /);
    expect((await parsed("stats mail")).dead).toBe(3);
  });

  test("and the store remembers no reply, continues and says that the count is too low", async () => {
    loseReply(2, true);
    expect((await queue(`${command} mail --error order`)).stdout).toContain(" at least ");
    expect((await parsed("stats mail")).dead).toBe(3);
  });
});

test.each(["redrive", "drop"])("queue %s changes nothing with --dry-run", async (command) => {
  expect((await queue(`${command} mail --field customer.id=7 --dry-run`)).stdout).toStartWith(
    `would ${command} 3 of 1500`,
  );
  expect((await parsed("stats mail")).dead).toBe(1_500);
});

test("queue drop says how far it came before a failure", async () => {
  let requests = 0;
  const refusal = { error: { code: "forbidden", message: "No." } };
  node.intercept = ({ url }) =>
    url.endsWith("-matches") && ++requests > 1 ? Response.json(refusal, { status: 403 }) : undefined;
  expect((await queue("drop mail --field customer.id=7")).stderr).toContain("dropped 2 messages");
});

test.each([
  "drop mail",
  "drop mail --state dead",
  "drop mail 3-1 --dry-run",
  "drop mail 3-1 --text 7",
  "redrive mail --dry-run",
  "redrive mail 3-1 --dry-run",
  "redrive mail --text 7 --max 1",
  "drop mail --field customer.id",
  "drop mail --field items[0].sku=A1",
  "drop mail --field $.zip=1",
  "drop mail --field zip==1",
  "drop mail --field zip!=1",
  "drop mail --since yesterday",
  "drop mail --since 1h --until 2h",
])("queue %s is a usage error, and changes nothing", async (line) => {
  expect((await queue(line)).code).toBe(64);
  expect((await parsed("stats mail")).dead).toBe(1_500);
});

test("a search that finds nothing under data. suggests the path without it", async () => {
  expect((await queue("search mail --field data.customer.id=7")).stderr).toContain('did you mean "customer.id"');
});
