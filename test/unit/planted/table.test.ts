import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { classics, rules, unplantedClassics, unplantedRules } from "../../planted/coverage.ts";
import { PLANT_SEEDS } from "../../planted/find-planted.ts";
import { plants } from "../../planted/plants.ts";
import { lineOf, readTable, TABLE_PAGE, writeTable } from "../../planted/table.ts";

const page = readFileSync(TABLE_PAGE, "utf8");
const table = readTable(page);

describe("planted faults", () => {
  test("cover every rule and classic bug that has no stated exemption", () => {
    const broken = new Set(Object.values(plants).flatMap((plant) => plant.rules));
    expect(rules.filter((rule) => broken.has(rule) === Object.hasOwn(unplantedRules, rule))).toEqual([]);
    const planted = new Set(Object.values(plants).map(({ classic }) => classic));
    expect(classics.filter((bug) => planted.has(bug) === Object.hasOwn(unplantedClassics, bug))).toEqual([]);
  });

  test("name the check that must find them, unless they are harmless", () => {
    const wrong = Object.entries(plants).filter(
      ([, { check, harmless }]) => (check === undefined) !== (harmless === true),
    );
    expect(wrong.map(([name]) => name)).toEqual([]);
  });

  test("match the rows of test/planted/README.md and are found within the seed budget", () => {
    expect([...table.keys()]).toEqual(Object.keys(plants));
    for (const [name, plant] of Object.entries(plants)) {
      const seeds = table.get(name)?.seeds;
      expect(table.get(name)).toEqual(lineOf(name, plant, seeds));
      if (plant.harmless !== true) expect(seeds).toBeLessThanOrEqual(PLANT_SEEDS);
    }
  });

  test("have their exemptions explained in test/planted/README.md", () => {
    const reasons = { ...unplantedRules, ...unplantedClassics };
    expect(Object.entries(reasons).filter(([what, why]) => !page.includes(`| ${what} | ${why} |`))).toEqual([]);
  });
});

describe("the table of planted faults", () => {
  const empty =
    "before\n\n| planted fault | rules | what it breaks | found by | seed |\n| --- | --- | --- | --- | --- |\n\nafter\n";
  const few = {
    "lost-vote": { rules: ["D1"], breaks: "a vote is lost", check: "one vote per term" },
    "odd-look": { rules: ["R1", "R2"], breaks: "it looks odd", harmless: true },
    "rare-one": { rules: ["R2"], breaks: "it is rare", check: "election safety", classic: classics[0] },
  } as const;
  const lines = [lineOf("lost-vote", few["lost-vote"], 7), lineOf("odd-look", few["odd-look"], undefined)];
  lines.push(lineOf("rare-one", few["rare-one"], undefined));

  test("round-trips, in the order of the faults", () => {
    const written = writeTable(empty, new Map(lines.toReversed().map((line) => [line.name, line])), few);
    expect([...readTable(written).values()]).toEqual(lines);
    expect(written).toStartWith("before\n\n| planted fault ");
    expect(written).toEndWith("|\n\nafter\n");
    expect(written).toContain("| not within 2000 |");
  });

  test("drops the rows of removed faults", () => {
    const all = writeTable(empty, new Map(lines.map((line) => [line.name, line])), few);
    const { "odd-look": kept } = few;
    expect([...readTable(writeTable(all, readTable(all), { "odd-look": kept })).keys()]).toEqual(["odd-look"]);
  });
});
