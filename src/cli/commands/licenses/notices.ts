/**
 * Collects the licences of everything in the executable. Bun runs this as a macro at build time, so the text is
 * embedded and the files are not needed at run time.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface LockedPackage {
  readonly version?: string;
  readonly license?: string;
  readonly dev?: boolean;
}

const root = join(import.meta.dir, "../../../..");
const NOTICE_FILE = /^(licen[cs]e|copying|notice)\b/i;
const RULE = `\n${"-".repeat(80)}\n\n`;

/** Returns the licences of mufakat, the runtime and all libraries. Libraries with identical texts are grouped. */
export function notices(): string {
  const own = `mufakat\n\n${read("LICENSE")}`;
  const texts = new Map<string, string[]>();
  for (const { title, text } of libraries()) texts.set(text, [...(texts.get(text) ?? []), title]);
  const theirs = [...texts].map(([text, titles]) => `${titles.join("\n")}\n\n${text}`);
  return [own, read("src/cli/commands/licenses/runtime.txt"), ...theirs].join(RULE);
}

/** Lists the packages that `npm ci --omit=dev` installs, except the runtime, which runtime.txt covers. */
function libraries(): { readonly title: string; readonly text: string }[] {
  const lock = JSON.parse(read("package-lock.json")) as { readonly packages: Record<string, LockedPackage> };
  return Object.entries(lock.packages)
    .filter(([path, { dev }]) => path !== "" && dev !== true && !path.startsWith("node_modules/@oven/"))
    .map(([path, { version = "", license = "" }]) => {
      const title = `${path.slice(path.lastIndexOf("node_modules/") + "node_modules/".length)} ${version} (${license})`;
      const files = readdirSync(join(root, path)).filter((name) => NOTICE_FILE.test(name));
      const text = files.map((name) => read(join(path, name))).join("\n");
      return { title, text: text === "" ? "These packages ship no licence text.\n" : text };
    });
}

function read(path: string): string {
  return `${readFileSync(join(root, path), "utf8").replaceAll("\r\n", "\n").trim()}\n`;
}
