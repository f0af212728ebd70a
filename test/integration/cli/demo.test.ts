import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { defaultProgram } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";

interface Claim {
  readonly claim: string;
  readonly holds: boolean;
}

const leftovers = () => readdirSync(tmpdir()).filter((name) => name.startsWith("mufakat-demo-"));

test("the demo verifies every claim, exits with 0 and removes its temporary files", async () => {
  const before = leftovers();
  const { code, stdout, stderr } = await runCommand([...defaultProgram(), "demo", "--json"], 240_000);
  const claims = JSON.parse(stdout) as Claim[];
  expect([claims.filter(({ holds }) => !holds), stderr]).toEqual([[], expect.any(String)]);
  expect(claims.length).toBeGreaterThanOrEqual(11);
  expect(code).toBe(0);
  expect(leftovers()).toEqual(before);
}, 260_000);
