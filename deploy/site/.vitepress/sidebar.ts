import { join } from "node:path/posix";
import type { DefaultTheme } from "vitepress";
import { pageOf } from "./pages.ts";

/** Builds the navigation from docs/README.md, so that there is one list of pages. Each heading with links is a group. */
export function sidebarOf(index: string): DefaultTheme.SidebarItem[] {
  const [, ...sections] = index.split(/^#{2,3} /m);
  return sections
    .map((section, position) => ({
      text: section.slice(0, section.indexOf("\n")),
      collapsed: position > 1,
      items: [...section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, text = "", link = ""]) => ({
        text,
        link: `/${pageOf(join("docs", link)).replace(/\.md$/, "")}`,
      })),
    }))
    .filter(({ items }) => items.length > 0);
}
