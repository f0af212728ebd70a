import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isSiteOutput, projectRoot, type SourceFile, withSlashes } from "./source-files.ts";

const FOLDERS = ["src", "routes", "test", "bench", "deploy", "docs"];
const TEXT = /(\.(ts|js|lua|md|sh|toml|ya?ml|service)|Dockerfile)$/;

/** The project's code, documentation and deployment files: all that can refer to a rule or another file. */
export function textFiles(): SourceFile[] {
  const nested = FOLDERS.flatMap((folder) =>
    readdirSync(join(projectRoot, folder), { recursive: true, encoding: "utf8" }).map(
      (name) => `${folder}/${withSlashes(name)}`,
    ),
  );
  return [...readdirSync(projectRoot), ...nested]
    .filter((path) => TEXT.test(path) && !isSiteOutput(path))
    .sort()
    .map((path) => ({ path, text: readFileSync(join(projectRoot, path), "utf8") }));
}
