import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { jsonDocuments } from "../../../../src/api/text/json-stream.ts";

const encode = (text: string) => new TextEncoder().encode(text);

async function documentsOf(chunks: readonly Uint8Array[], maxBytes = 1_000) {
  const found: { text: string; line: number }[] = [];
  async function* stream() {
    yield* chunks;
  }
  for await (const { bytes, line } of jsonDocuments(stream(), maxBytes)) {
    found.push({ text: new TextDecoder().decode(bytes), line });
  }
  return found;
}

test("documents are split correctly for any layout and chunk boundaries", async () => {
  const values = fc.array(fc.oneof(fc.object(), fc.array(fc.json())), { maxLength: 4 });
  await fc.assert(
    fc.property(
      values,
      fc.constantFrom("", "\n", "\r\n \n"),
      fc.boolean(),
      fc.nat(40),
      async (list, space, pretty, size) => {
        const bytes = encode(list.map((value) => JSON.stringify(value, undefined, pretty ? 2 : 0)).join(space));
        const chunks: Uint8Array[] = [];
        for (let at = 0; at < bytes.length; at += size + 1) chunks.push(bytes.slice(at, at + size + 1));
        const found = await documentsOf(chunks, 1_000_000);
        expect(found.map(({ text }) => JSON.parse(text))).toEqual(JSON.parse(JSON.stringify(list)));
      },
    ),
    { numRuns: 300 },
  );
});

test("a document reports its first line, and an unterminated one ends with the stream", async () => {
  expect(await documentsOf([encode('{"a":\n1}\n\n[2]\n{"b"')])).toEqual([
    { text: '{"a":\n1}', line: 1 },
    { text: "\n\n[2]", line: 2 },
    { text: '\n{"b"', line: 4 },
  ]);
});

test("endless input is rejected early", async () => {
  const zeros = Array.from({ length: 100 }, () => new Uint8Array(1_000));
  expect((await documentsOf(zeros)).length).toBeGreaterThan(0);
  const text = documentsOf([encode('{"a":"'), ...Array.from({ length: 20 }, () => encode("x".repeat(100)))]);
  await expect(text).rejects.toThrow("has a JSON document of more than 1000 bytes");
});
