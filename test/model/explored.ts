import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sourceFiles } from "../support/source-files.ts";

const RECORD = join(import.meta.dir, "explored.txt");
/** The files that determine the state space. */
const DECIDES =
  /^(src\/cache\/|src\/control\/roster\.ts|test\/model\/(cache-model|near-model|configurations|explore|clone|state-key)\.ts)/;

/** Hashes the transpiled code, so that comments and types can change without a new run. */
function digest(): string {
  const transpiler = new Bun.Transpiler({ loader: "ts", minifyWhitespace: true });
  const hash = createHash("sha256");
  for (const { path, text } of sourceFiles("src/cache", "src/control", "test/model")) {
    if (DECIDES.test(path)) hash.update(`${path}\n${transpiler.transformSync(text)}`);
  }
  return `${hash.digest("hex")}\n`;
}

/** Whether `npm run model` has fully explored every configuration with the current code. */
export function isExplored(): boolean {
  return existsSync(RECORD) && readFileSync(RECORD, "utf8") === digest();
}

export function recordExplored(): void {
  writeFileSync(RECORD, digest());
}
