import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { lineTable } from "../../../../src/core/cache/line-table.ts";
import { withProtocol } from "../../../model/protocol-page.ts";

describe("docs/internals/cache-protocol.md", () => {
  const page = readFileSync(join(import.meta.dir, "../../../../docs/internals/cache-protocol.md"), "utf8");

  test("matches the protocol tables (regenerate with: npm run model -- --document)", () => {
    expect(withProtocol(page)).toBe(page);
  });

  test("changes when a transition changes", () => {
    const transitions = lineTable.S as Record<string, unknown>;
    const { share } = transitions;
    delete transitions["share"];
    expect(withProtocol(page)).not.toBe(page);
    transitions["share"] = share;
    // Restoring the property changes the row order, so the whole page cannot be compared.
    expect(withProtocol(page)).toContain("another node reads");
  });
});
