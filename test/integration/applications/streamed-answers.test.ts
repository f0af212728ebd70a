/** Runs docs/examples/answers as two servers. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, connect, type Topic } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { buildPackage, Server } from "../../support/runtimes/runtimes.ts";
import { projectRoot } from "../../support/source-files.ts";
import { launchBrowser } from "../../support/telemetry/browser.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

interface Answer {
  readonly id: string;
  readonly position: number;
}

interface Streamed {
  readonly text: string;
  readonly lastId: string;
  /** The type of the first event that is neither a token nor a heartbeat. */
  readonly ending: string | undefined;
}

const stack = new AsyncDisposableStack();
const folder = stack.use(temporaryDirectory()).path;
let nodes: ProcessCluster;
let cluster: Cluster;
let one: Server;
let other: Server;

function start(variables: Record<string, string> = {}, port?: number): Promise<Server> {
  const program = ["node", join(folder, "server.mjs")];
  const all = { MUFAKAT_URL: nodes.url("node1"), ...variables };
  return Server.start((chosen) => ["env", `PORT=${chosen}`, ...program], all, port);
}

beforeAll(async () => {
  nodes = stack.use(await ProcessCluster.start({ size: 1 }));
  await buildPackage(folder);
  cpSync(join(projectRoot, "docs/examples/answers"), folder, { recursive: true });
  await nodes.featureLevelRaised();
  cluster = stack.use(connect(nodes.url("node1")));
  one = stack.use(await start());
  other = stack.use(await start());
}, 240_000);
afterAll(() => stack.disposeAsync());

const answerTo = (question: string): string =>
  `You asked: ${question}\nThis answer is slow, so you have time to reload the page, or to open it on another server.`;

/** Reads a stream to its end or its first gap, or disconnects after some tokens. */
async function read(server: Server, { id, position }: Answer, lastId = "", tokens = Infinity): Promise<Streamed> {
  const leave = new AbortController();
  const headers = lastId === "" ? {} : { "Last-Event-ID": lastId };
  const { body } = await fetch(`${server.url}/answers/${id}?lastEventId=${position}`, {
    headers,
    signal: leave.signal,
  });
  let received = "";
  const events = (): RegExpExecArray[] => [...received.matchAll(/\n\nid: (\d+)\ndata: (.*)(?=\n\n)/g)];
  const ending = (): string | undefined => /^event: (end|idle|gap)$/m.exec(received)?.[1];
  for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
    received += chunk;
    if (events().length >= tokens || ending() === "gap") break;
  }
  leave.abort();
  const text = events().reduce((sum, [, , data]) => sum + (JSON.parse(data!) as { data: string }).data, "");
  return { text, lastId: events().at(-1)?.[1] ?? lastId, ending: ending() };
}

/** An answer that the test writes itself. It has one token so far. */
async function begin(): Promise<Answer & { topic: Topic }> {
  const id = crypto.randomUUID();
  const topic = cluster.topic(`answer.${id}`);
  const { position } = await topic.publish("");
  await topic.publish("first");
  return { id, position, topic };
}

test("another server resumes an answer where it stopped, and a reload gets all of it", async () => {
  const question = "why\r\n\ndata: é?";
  const answer = (await (await fetch(`${one.url}/answers`, { method: "POST", body: question })).json()) as Answer;
  const head = await read(one, answer, "", 2);
  const tail = await read(other, answer, head.lastId);
  expect(head.text + tail.text).toBe(answerTo(question));
  expect(tail.ending).toBe("end");
  expect(await read(other, answer)).toMatchObject({ text: answerTo(question), ending: "end" });
});

test("an answer that has expired begins with a gap", async () => {
  const answer = await begin();
  await answer.topic.configure({ retentionMs: 1_000 });
  await eventually(async () => (await answer.topic.stats()).events === 0, { what: "the answer to expire" });
  expect(await read(one, answer)).toMatchObject({ text: "", ending: "gap" });
});

test("an answer whose writer has crashed ends as idle", async () => {
  await using impatient = await start({ STALL_MS: "2000" });
  expect((await read(impatient, await begin())).ending).toBe("idle");
});

test("a browser that disconnects leaves no listener", async () => {
  const waits = (count: number): Promise<boolean> =>
    eventually(
      async () => {
        const metrics = await (await fetch(`${nodes.url("node1")}/metrics`)).text();
        return new RegExp(`^mufakat_topic_waiting_reads(\\{.*\\})? ${count}$`, "m").test(metrics);
      },
      { what: `${count} waiting reads` },
    );
  const leave = new AbortController();
  await waits(0);
  const reply = await fetch(`${one.url}/answers/${(await begin()).id}`, { signal: leave.signal });
  void reply.text().catch(() => {});
  await waits(1);
  leave.abort();
  await waits(0);
});

describe.if(has("chromium"))("in Chromium", () => {
  test("the page shows an answer once and as text, after a reload and after a restart of its server behind a proxy", async () => {
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    const shown = (): Promise<string | null> => page.locator("#answer").textContent();
    const question = '<img src="x"> &amp;';
    await page.goto(one.url);
    await page.getByLabel("Question").fill(question);
    await page.getByRole("button").click();
    await page.getByText("You asked").waitFor();
    await page.reload();
    await page.getByText("Done.").waitFor();
    expect(await shown()).toBe(answerTo(question));

    const { id, position, topic } = await begin();
    const first = await start();
    try {
      await page.goto(`${first.url}/#${id}/${position}`);
      await page.getByText("first").waitFor();
      await page.route("**/answers/**", (route) => route.fulfill({ status: 502, body: "Bad Gateway" }), { times: 2 });
    } finally {
      await first[Symbol.asyncDispose]();
    }
    await topic.publish(" second");
    await topic.publish("Done.", { key: "end" });
    await using _second = await start({}, Number(new URL(first.url).port));
    await page.getByText("Done.").waitFor();
    expect(await shown()).toBe("first second");
  }, 180_000);
});
