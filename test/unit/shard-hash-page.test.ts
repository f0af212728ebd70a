import { expect, test } from "bun:test";
import { shardOf } from "../../src/core/ring/shard-of.ts";
import { codeBlocks, readPage } from "../support/docs/manual.ts";

test("docs/reference/own-client.md has the shard hash and its test vectors", async () => {
  const page = readPage("docs/reference/own-client.md");
  const source = new Blob([`export ${codeBlocks(page, "js")[0]!.code}`], { type: "text/javascript" });
  const { hash } = await import(URL.createObjectURL(source));
  const vectors = [...page.matchAll(/^\| `(.+)` \| (\d+) \| (\d+) \|$/gm)];
  expect(vectors).toHaveLength(3);
  for (const [, name = "", value, group] of vectors) {
    expect([hash(name), shardOf(name, 2 ** 53), 1 + shardOf(name, 8)]).toEqual([value, value, group].map(Number));
  }
  expect(hash("x".repeat(512))).toBe(shardOf("x".repeat(512), 2 ** 53));
});
