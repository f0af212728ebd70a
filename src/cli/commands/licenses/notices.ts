/**
 * Collects the licences of everything in the executable. Bun runs this as a macro at build time, so the text is
 * embedded and the files are not needed at run time.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { libraries, type Library } from "./libraries.ts";

const root = join(import.meta.dir, "../../../..");
const NOTICE_FILE = /^(licen[cs]e|copying|notice)\b/i;
const RULE = `\n${"-".repeat(80)}\n\n`;

/** Returns the licences of mufakat, the runtime and all libraries. */
export function notices(): string {
  return [`mufakat\n\n${read("LICENSE")}`, read("src/cli/commands/licenses/runtime.txt"), noticesOf(libraries())].join(
    RULE,
  );
}

/** Libraries with identical texts are grouped. */
export function noticesOf(listed: readonly Library[]): string {
  const titleOf = ({ name, version, license }: Library): string => `${name} ${version} (${license})`;
  return [...Map.groupBy(listed, readLicenseText)]
    .map(([text, group]) => `${group.map(titleOf).join("\n")}\n\n${text}`)
    .join(RULE);
}

function readLicenseText({ path }: Library): string {
  const files = readdirSync(join(root, path)).filter((name) => NOTICE_FILE.test(name));
  return files.map((name) => read(join(path, name))).join("\n") || "These packages ship no licence text.\n";
}

function read(path: string): string {
  return `${readFileSync(join(root, path), "utf8").replaceAll("\r\n", "\n").trim()}\n`;
}
