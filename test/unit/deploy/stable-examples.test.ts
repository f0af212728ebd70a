import { expect, test } from "bun:test";
import { type Recording, stableExamples } from "../../../deploy/build/stable-examples.ts";

/** Two operations, of which `a.read` returns the shared schema `reply`. Every example carries the number of its run. */
function recording(run: number, reply: object = { properties: { id: { type: "string" } } }): Recording {
  const route = (operationId: string, schema: object) => ({
    get: { operationId, responses: { 200: { content: { "application/json": { schema, example: { run } } } } } },
  });
  const paths = { "/a": route("a.read", { $ref: "#/components/schemas/Reply" }), "/b": route("b.read", {}) };
  const document = { paths, components: { schemas: { Reply: reply } } };
  return { document, examples: { "a.read": { input: {}, output: run }, "b.read": { input: {}, output: run } } };
}

const runsOf = (examples: Recording["examples"]) => Object.values(examples).map(({ output }) => output);

test("another run of the same source changes no example", () => {
  expect(stableExamples(recording(1), recording(2))).toEqual(recording(1).examples);
});

test("a new description changes no example", () => {
  const described = recording(2, { description: "A reply.", properties: { id: { type: "string" } } });
  expect(runsOf(stableExamples(recording(1), described))).toEqual([1, 1]);
});

test("a new field in a shared schema renews only the operations that use it", () => {
  const extended = recording(2, { properties: { id: { type: "string" }, tags: { type: "array" } } });
  expect(runsOf(stableExamples(recording(1), extended))).toEqual([2, 1]);
});

test("a new operation gets its example, and a removed one loses it", () => {
  const committed = { ...recording(1), examples: { "c.read": { input: {}, output: 1 } } };
  expect(stableExamples(committed, recording(2))).toEqual(recording(2).examples);
});

test("an operation is renewed by its name", () => {
  expect(runsOf(stableExamples(recording(1), recording(2), ["b.read"]))).toEqual([1, 2]);
  expect(() => stableExamples(recording(1), recording(2), ["b.raed"])).toThrow("No operation is named b.raed");
});
