import { describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readSeed, seedCache } from "../../../src/cli/commands/up/seed-cache.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

describe("--cache-seed", () => {
  test("accepts a file written on Windows and preserves its values", () => {
    using directory = temporaryDirectory();
    const path = join(directory.path, "seed.json");
    writeFileSync(path, '\ufeff{\r\n  "a": 12345678901234567890,\r\n  "ü": [1.0]\r\n}\r\n');
    expect([...readSeed({ text: path, source: "--cache-seed" })]).toEqual([
      ["a", bytes("12345678901234567890")],
      ["ü", bytes("[1.0]")],
    ]);
  });

  test.each<[string, string | Uint8Array, string]>([
    ["text in Windows-1252", Buffer.from('{"a": "caf\u00e9"}', "latin1"), "is not UTF-8 text: save it as UTF-8"],
    ["an empty key", '{"a": 1, "": 2}', 'has "": a key must be text of 1 to 512 bytes of UTF-8.'],
    ["a key that no URL can hold", '{"..": 2}', 'has "..": a key cannot be ".."'],
    [
      "a value over 1 MiB",
      `{"a": 1, "b": "${"x".repeat(2 ** 20)}"}`,
      'has "b" with 1048578 bytes: a value has at most 1048576.',
    ],
    ["a list", "[1]", "is JSON, but not an object with a value for each key."],
    ["a trailing comma", '{\n"a": 1,\n}', "is not JSON: line 3, column 1: "],
  ])("refuses %s by name, before anything starts", async (_what, content, reason) => {
    using directory = temporaryDirectory();
    const path = join(directory.path, "seed.json");
    writeFileSync(path, content);
    const { code, stderr } = await cli(["up", "--cache-seed", path, "--data", directory.path]);
    expect([code, stderr]).toEqual([78, expect.stringContaining(`--cache-seed names ${path}, which ${reason}`)]);
  });

  test("reports the key at which seeding stopped", async () => {
    const written: string[] = [];
    const server = fakeNode(({ url }) => {
      const key = /(\w)\?if_version=none$/.exec(url)?.[1] ?? url;
      written.push(key);
      if (key === "a")
        return Response.json({ error: { code: "version_mismatch", message: "It exists." } }, { status: 412 });
      if (key === "b") return Response.json({});
      return Response.json({ error: { code: "forbidden", message: "Not this one." } }, { status: 403 });
    });
    try {
      const seed = new Map(["a", "b", "c", "d"].map((key) => [key, bytes("1")]));
      const said = await seedCache(server.port ?? 0, seed, new AbortController().signal);
      expect(said).toBe('Cache seeding stopped at "c": Not this one.');
      expect(written).toEqual(["a", "b", "c"]);
    } finally {
      await server.stop(true);
    }
  });
});
