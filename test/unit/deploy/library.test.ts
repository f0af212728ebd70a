import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { clientFiles } from "../../../deploy/build/describe-client.ts";

test("src/library/client/api is what `npm run openapi` generates", () => {
  for (const [path, text] of clientFiles()) expect(readFileSync(path, "utf8"), path).toBe(text);
});
