import { resolve } from "node:path";
import script from "swagger-ui-dist/swagger-ui-bundle.js" with { type: "file" };
import style from "swagger-ui-dist/swagger-ui.css" with { type: "file" };

const paths = new Map([
  ["swagger-ui-bundle.js", script],
  ["swagger-ui.css", style],
]);

/** Returns a static file embedded in the executable. */
export function pageAsset(name: string): Blob | undefined {
  const path = paths.get(name);
  // Asset paths in a bundle are relative to the bundle's directory.
  return path === undefined ? undefined : Bun.file(resolve(import.meta.dir, path));
}
