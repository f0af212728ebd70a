import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Lists the built site's links to missing headings. VitePress checks only that a link's page exists. */
export function deadAnchors(folder: string, base: string): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".html"));
  const pages = new Map(
    names.map((name) => [base + name.replaceAll("\\", "/"), readFileSync(join(folder, name), "utf8")]),
  );
  return [...pages].flatMap(([path, html]) =>
    [...html.matchAll(/<a [^>]*href="(?![a-z]+:)([^"#]*#[^"]+)"/g)].flatMap(([, link = ""]) => {
      const { pathname, hash } = new URL(link, `file://${path}`);
      const target = pages.get(pathname.replace(/\/$/, "/index.html"));
      return target?.includes(` id="${decodeURIComponent(hash.slice(1))}"`) ? [] : [`${path}: ${link}`];
    }),
  );
}
