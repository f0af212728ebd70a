import { describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cli } from "../../support/cli/cli-context.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { simRoutes, tabulate } from "../../planted/command.ts";
import { replayPlanted } from "../../planted/find-planted.ts";
import { ruleBroken } from "../../planted/plant.ts";
import { plants } from "../../planted/plants.ts";
import { lineOf, readTable, TABLE_PAGE, writeTable } from "../../planted/table.ts";

const sim = (...inputs: readonly string[]) => cli(["sim", ...inputs], {}, simRoutes);

describe("npm run sim", () => {
  test("finds a planted fault and prints the check and the replay command", async () => {
    const { code, stdout } = await sim("--plant", "lying-disk");
    expect(code).toBe(0);
    const [replay = ""] = /^replay: npm run sim -- .*$/m.exec(stdout) ?? [];
    expect(replay).toMatch(/--seed \d+ --plant lying-disk$/);
    const again = await sim(...replay.slice("replay: npm run sim -- ".length).split(" "));
    const rule = (text: string) => /FAILED (.*)$/m.exec(text)?.[1];
    expect(rule(again.stdout)).toBe(rule(stdout)!);
  });

  test("fails if the planted fault is not found", async () => {
    const { code, stdout } = await sim("--plant", "lying-disk", "--seeds", "1", "--events", "1");
    expect({ code, stdout }).toEqual({ code: 1, stdout: expect.stringContaining("no check failed") });
  });

  test("with --table replaces an outdated seed, whose replay names that command", () => {
    const name = "lying-disk";
    const plant = plants[name]!;
    let outdated = 1;
    while (ruleBroken(outdated, name, plant) === plant.check) outdated++;
    for (const seed of [outdated, undefined]) {
      expect(() => replayPlanted(name, plant, seed)).toThrow("Run `npm run sim -- --table`");
    }

    using folder = temporaryDirectory();
    const page = join(folder.path, "README.md");
    const rows = new Map([[name, lineOf(name, plant, outdated)]]);
    writeFileSync(page, writeTable(readFileSync(TABLE_PAGE, "utf8"), rows, plants));
    expect(tabulate({ [name]: plant }, () => {}, page)).toBe(true);
    replayPlanted(name, plant, readTable(readFileSync(page, "utf8")).get(name)?.seeds);
  });

  test("prints the same hash for the same seeds", async () => {
    const hashes = [7, 7, 9].map(async (seed) => {
      const { stdout } = await sim("--seed", String(seed), "--seeds", "2", "--events", "300");
      return stdout.trimEnd().split("\n").at(-1);
    });
    const [first, again, other] = await Promise.all(hashes);
    expect(first).toMatch(/^hash [0-9a-f]{14}$/);
    expect(again).toBe(first!);
    expect(other).not.toBe(first!);
  });

  test("lists the planted faults as text or JSON", async () => {
    expect((await sim("--list")).stdout).toContain("lying-disk");
    const listed = JSON.parse((await sim("--list", "--json")).stdout) as { plants: object[] };
    expect(listed.plants).toContainEqual({
      name: "lying-disk",
      rules: ["D5"],
      breaks: "a sync returns before the disk has the bytes",
      harmless: false,
    });
  });

  test("rejects an unknown fault name", async () => {
    const { code, stderr } = await sim("--plant", "no-such-fault");
    expect(code).toBe(64);
    expect(stderr).toContain('Unknown planted fault "no-such-fault". Use --list to print the names.');
  });
});
