/**
 * Compiles the code that ships in the library with the built-ins of Node, and without those of Bun.
 *
 * The compiler also follows `import type`, which leads into files that only the executable runs. The bundler knows
 * which files ship, so errors in the others are left out.
 */
import { normalize, relative } from "node:path";
import { root } from "../command.ts";
import { allEntries } from "./entries.ts";
import { sourcesOf } from "./library.ts";
import { TSC } from "./tools.ts";

/** @returns the compiler's errors, except those in source files whose code the entry points do not import */
export async function shippedErrors(project: string, entrypoints: string[]): Promise<string[]> {
  const { metafile } = await Bun.build({ entrypoints, metafile: true, target: "node", packages: "external" });
  if (metafile === undefined) throw new Error("The bundler did not list its inputs.");
  const shipped = new Set(Object.keys(metafile.inputs).map((path) => relative(root, path)));
  const command = [...TSC, "--pretty", "false", "-p", project];
  const { success, stdout } = Bun.spawnSync(command, { cwd: root, stderr: "inherit" });
  if (success) return [];
  // The further lines of an error are indented.
  const errors = (stdout.toString().trim() || "The compiler failed without a message.").split(/\n(?! )/);
  return errors.filter((error) => {
    const file = /^(.+?\.ts)\(\d+,\d+\): /.exec(error)?.[1];
    return file === undefined || shipped.has(normalize(file));
  });
}

if (import.meta.main) {
  const errors = await shippedErrors("src/tsconfig.library.json", Object.values(sourcesOf(allEntries)));
  if (errors.length > 0) {
    console.error(errors.join("\n"));
    console.error("This code ships in the library, so it must run on Node.");
    process.exitCode = 1;
  }
}
