import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { output } from "../../../deploy/build/command.ts";
import { projectRoot } from "../source-files.ts";

/** Copies the project as the least convenient download has it: no .git, no executable bits, and CRLF line endings. */
export function writeDownload(folder: string): void {
  for (const name of output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")) {
    if (name === "" || !existsSync(join(projectRoot, name))) continue;
    const bytes = readFileSync(join(projectRoot, name), "latin1");
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), bytes.includes("\0") ? bytes : bytes.replaceAll(/\r?\n/g, "\r\n"), "latin1");
  }
}
