// --ndjson stores the lines of an input that stays open.
import { expect, test } from "bun:test";
import { cli, TestSignals } from "../../support/cli/cli-context.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { eventually } from "../../support/eventually.ts";

const COMMANDS = ["queue publish q", "topic publish t", "jobs add q"];

function started(line: string) {
  const stored: unknown[] = [];
  const node = fakeNode(async (request) => {
    const [items = []] = Object.values((await request.json()) as Record<string, { data: unknown }[]>);
    stored.push(...items.map(({ data }) => data));
    return Response.json({ ids: items.map(String), duplicates: [] });
  });
  let writer!: ReadableStreamDefaultController<Uint8Array>;
  const stream = new ReadableStream<Uint8Array>({ start: (controller) => void (writer = controller) });
  const signals = new TestSignals();
  const words = [
    ...line.split(" "),
    "--ndjson",
    ...(line.startsWith("topic") ? [] : ["--create"]),
    "--url",
    node.url.origin,
  ];
  return {
    stored,
    signals,
    write: (text: string) => writer.enqueue(Buffer.from(text)),
    end: () => writer.close(),
    result: cli(words, { input: () => stream, signals }),
    [Symbol.asyncDispose]: () => node.stop(true),
  };
}

test.each(COMMANDS)("%s sends the whole lines when its input pauses", async (line) => {
  await using run = started(line);
  run.write("1\n2\n3");
  await eventually(() => run.stored.length === 2, { what: "the first lines" });
  run.write("4\n");
  await eventually(() => run.stored.length === 3, { what: "the third line" });
  run.end();
  expect((await run.result).code).toBe(0);
  expect(run.stored).toEqual([1, 2, 34]);
});

test.each(COMMANDS)("%s sends the whole lines before it stops, and says how many", async (line) => {
  await using run = started(line);
  await eventually(() => run.signals.subscribed, { what: "the start" });
  run.write("1\n2\n");
  run.write("3\n4");
  run.signals.send("SIGTERM");
  // The same Ctrl-C has ended the writer in the middle of a number.
  run.end();
  expect(await run.result).toMatchObject({ code: 1, stderr: expect.stringMatching(/\b3 .*signal|signal.* 3 /) });
  expect(run.stored).toEqual([1, 2, 3]);
});
