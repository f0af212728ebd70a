import { afterAll, describe, expect, test } from "bun:test";
import { encodeEnvelope } from "../../../src/node/server/features/queues/envelope.ts";
import { encodeTraced } from "../../../src/node/server/features/queues/traced-message.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { QueueSurface } from "../../support/queues/queue-surface.ts";
import { searchCases } from "../../support/queues/search-cases.ts";

describe("a node with a replica", () => {
  const cluster = memoryCluster();
  afterAll(() => cluster.close());
  searchCases(() => cluster);
});

describe("a search over HTTP", () => {
  test.each([
    ["drop-matches", {}, "text"],
    ["drop-matches", { state: "dead", since_ms: 0 }, "text"],
    ["drop-matches", { text: "" }, "text"],
    ["drop-matches", { text: "1", state: "in_flight" }, "state"],
    ["drop-matches", { text: "1", txet: "2" }, "txet"],
    ["drop-matches", { field: "a" }, "value"],
    ["purge", { text: "2" }, "text"],
    ["search", { after: "3-1" }, "after"],
    ["errors", { since_ms: 1_800_000_000 }, "since_ms"],
  ])("refuses %s with %j, and names %s", async (route, body, field) => {
    const surface = new QueueSurface();
    await surface.ask("POST", "/queue/x", "1");
    const reply = await surface.ask("POST", `/queue/x/${route}`, body);
    expect(reply.status).toBe(400);
    expect(reply.body.error.message).toContain(field);
    expect((await surface.ask("GET", "/queue/x/stats")).body["ready"]).toBe(1);
  });

  test("keeps the digits of a large number, in the filter and in the reply", async () => {
    const surface = new QueueSurface();
    for (const digit of [2, 3]) await surface.ask("POST", "/queue/x", `{"id":900719925474099${digit}}`);
    const { text } = await surface.ask("POST", "/queue/x/search", '{"field":"id","value":9007199254740993}');
    expect(text.match(/\d{16}/g)).toEqual(["9007199254740993"]);
  });

  const order = '{"customer":"Ann"}';
  test.each([
    ["attributes", encodeEnvelope({ body: order, attributes: { a: { DataType: "String", StringValue: "b" } } })],
    ["a trace header", encodeTraced({ body: order }, "Root=1")],
  ])("finds an SQS message with %s by its body alone", async (_kind, stored) => {
    const surface = new QueueSurface();
    await surface.ask("POST", "/queue/x", stored);
    const find = async (filter: object) => (await surface.ask("POST", "/queue/x/search", filter)).body["messages"];
    expect(await find({ field: "customer", value: "Ann" })).toHaveLength(1);
    expect(await find({ text: '"customer":"ann"' })).toHaveLength(1);
    expect(await find({ text: "body" })).toBeEmpty();
  });

  test("gives expired messages a group that can be redriven", async () => {
    const surface = new QueueSurface();
    await surface.ask("POST", "/queue/x?expires=1", "1");
    surface.queues.advance(1_000);
    expect((await surface.ask("POST", "/queue/x/errors")).body["groups"]).toMatchObject([{ error: "(expired)" }]);
    expect((await surface.ask("POST", "/queue/x/redrive-matches", { error_group: "(expired)" })).body["count"]).toBe(1);
  });

  test.each(["source", "dlq"])("refuses to redrive the matches of the SQS queue %s", async (queue) => {
    const surface = new QueueSurface();
    const { records } = surface.queues.capabilities;
    await records!.setRecord("dlq", 0, { content: "", retentionMs: 0, deadLetterQueue: undefined }, {});
    await records!.setRecord("source", 0, { content: "", retentionMs: 0, deadLetterQueue: "dlq" }, {});
    const { body } = await surface.ask("POST", `/queue/${queue}/redrive-matches`, { text: "1" });
    expect(body.error.message).toContain('"dlq"');
  });
});
