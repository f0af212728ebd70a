import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { digestOf } from "../../../model/explored.ts";
import { projectRoot } from "../../../support/source-files.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const HELPER = "export const step = (state) => state + 1;";
const LIMITS = { maxLoans: 1, maxLocks: 1 };

/** The digest of a model that imports a helper and names one limit. Each call uses another folder. */
async function digest(helper: string, values: object = LIMITS): Promise<string> {
  using folder = temporaryDirectory();
  const entry = join(folder.path, "model.ts");
  writeFileSync(join(folder.path, "helper.ts"), helper);
  writeFileSync(
    entry,
    `import { limits } from ${JSON.stringify(join(projectRoot, "src/core/kernel/limits.ts"))};
    import { step } from "./helper.ts";
    export const next = () => step(limits.maxLoans);`,
  );
  return await digestOf([entry], values);
}

test("the model's record is outdated by imported code and by a limit that the code names", async () => {
  const recorded = await digest(HELPER);
  expect(await digest(HELPER.replace("+ 1", "+ 2"))).not.toBe(recorded);
  expect(await digest(HELPER, { ...LIMITS, maxLoans: 2 })).not.toBe(recorded);
});

test("the model's record outlasts comments, types, unused exports and other limits", async () => {
  const edited = `/** A comment. */ ${HELPER.replace("(state)", "(state: number)")} export function unused() {}`;
  expect(await digest(edited, { ...LIMITS, maxLocks: 2 })).toBe(await digest(HELPER));
});
