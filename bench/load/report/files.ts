import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { projectRoot } from "../../../test/support/source-files.ts";

const END = "<!-- end of what was measured -->";

/** Replaces the text between a command's two markers. @throws if the page lacks them */
export function withMeasured(page: string, command: string, measured: string): string {
  const marker = `<!-- measured by \`npm run bench:load -- ${command} --write\` -->`;
  const begin = page.indexOf(marker);
  const end = page.indexOf(END, begin);
  if (begin < 0 || end < 0) throw new Error(`the page lacks the markers ${marker} and ${END}`);
  return `${page.slice(0, begin)}${marker}\n\n${measured}\n\n${page.slice(end)}`;
}

/** @param page a path under docs/ */
export function writeMeasured(page: string, command: string, measured: string): void {
  const path = join(projectRoot, "docs", page);
  writeFileSync(path, withMeasured(readFileSync(path, "utf8"), command, measured));
}

export function writePicture(name: string, svg: string): void {
  writeFileSync(join(projectRoot, "docs/pictures", `${name}.svg`), svg);
}

export function writeJson(path: string, value: unknown): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${JSON.stringify(value, null, 2)}\n`);
}
