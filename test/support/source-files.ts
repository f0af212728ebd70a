import { readdirSync, readFileSync, existsSync } from "node:fs";
import { join, sep } from "node:path";

export const projectRoot = join(import.meta.dir, "..", "..");

/** Writes a path of this system with forward slashes, as the tests' lists and the manual do. */
export function withSlashes(path: string): string {
  return path.replaceAll(sep, "/");
}

/** Lists the project's files that match a glob, as sorted relative paths with forward slashes. */
export function projectFiles(glob: string): string[] {
  return [...new Bun.Glob(glob).scanSync(projectRoot)].map(withSlashes).toSorted();
}

export interface SourceFile {
  /** The path relative to the project root, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

/** Whether the documentation site's installation or build has made this path. */
export function isSiteOutput(path: string): boolean {
  return /(^|\/)deploy\/site\/(node_modules|pages|dist|\.vitepress\/(cache|\.temp))(\/|$)/.test(withSlashes(path));
}

/** Returns every TypeScript file under the folders. Skips missing folders. */
export function sourceFiles(...folders: readonly string[]): SourceFile[] {
  return folders
    .filter((folder) => existsSync(join(projectRoot, folder)))
    .flatMap((folder) =>
      readdirSync(join(projectRoot, folder), { recursive: true, encoding: "utf8" })
        .filter((name) => /\.tsx?$/.test(name))
        .map((name) => `${folder}/${withSlashes(name)}`),
    )
    .filter((path) => !isSiteOutput(path))
    .sort()
    .map((path) => ({ path, text: readFileSync(join(projectRoot, path), "utf8") }));
}

/**
 * Removes comments and empties strings and the literal parts of templates, so that a search finds only code. Comments
 * keep their line breaks. A quote inside a regular expression can make it remove too much.
 */
export function codeOnly(text: string): string {
  const token = /\/\*[\s\S]*?\*\/|\/\/[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`/g;
  return text.replace(token, (match) => {
    if (match.startsWith("`")) return [...match.matchAll(/\$\{([^}]*)\}/g)].map(([, code]) => ` ${code} `).join("");
    return match.startsWith("/") ? match.replaceAll(/[^\n]/g, "") : '""';
  });
}
