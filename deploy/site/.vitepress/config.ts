/** The documentation site. docs/internals/releasing.md says how to build and publish it. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { slug } from "github-slugger";
import { defineConfig, type MarkdownRenderer } from "vitepress";
import llmstxt from "vitepress-plugin-llms";
import { deadAnchors } from "./anchors.ts";
import { FILES_FOLDER, pageOf, stagePages } from "./pages.ts";
import { sidebarOf } from "./sidebar.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const read = (path: string): string => readFileSync(pathOf(path), "utf8");
const { version, description } = JSON.parse(read("../../../package.json")) as { version: string; description: string };
const { SITE_URL, GITHUB_SERVER_URL, GITHUB_REPOSITORY } = process.env;
const repositoryUrl = GITHUB_REPOSITORY ? `${GITHUB_SERVER_URL}/${GITHUB_REPOSITORY}` : undefined;
const address = SITE_URL ? new URL(SITE_URL) : undefined;
const base = (address?.pathname ?? "").replace(/\/?$/, "/");
/** What the search and llms.txt leave out. The manual's index repeats the title of every page. */
const UNLISTED = [`${FILES_FOLDER}/`, pageOf("docs/README.md"), "README.id.md"];

stagePages(pathOf("../../.."), pathOf("../pages"), repositoryUrl);

function extendMarkdown(markdown: MarkdownRenderer): void {
  const { fence, code_inline: inlineCode } = markdown.renderer.rules;
  if (fence === undefined || inlineCode === undefined) throw new Error("markdown-it has no rules for code");
  markdown.renderer.rules.fence = (tokens, index, ...rest) => {
    const token = tokens[index];
    if (token?.info !== "mermaid") return fence(tokens, index, ...rest);
    return `<Diagram source="${markdown.utils.escapeHtml(token.content)}" />`;
  };
  // Vue would evaluate `{{ … }}` in inline code.
  markdown.renderer.rules.code_inline = (...inputs) => inlineCode(...inputs).replace("<code", "<code v-pre");
}

export default defineConfig({
  title: "mufakat",
  description,
  base,
  srcDir: "pages",
  outDir: "dist",
  // The examples link to the reader's own cluster.
  ignoreDeadLinks: "localhostLinks",
  markdown: {
    anchor: { slugify: slug },
    config: extendMarkdown,
    languageAlias: { mjs: "js", cjs: "js", haproxy: "ini", promql: "ini" },
  },
  themeConfig: {
    nav: [
      { text: "Manual", link: "/docs/" },
      { text: "FAQ", link: "/docs/concepts/faq" },
      { text: version, link: "/CHANGELOG" },
    ],
    sidebar: sidebarOf(read("../../../docs/README.md")),
    socialLinks: repositoryUrl === undefined ? [] : [{ icon: "github", link: repositoryUrl }],
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        detailedView: true,
        _render: (text, page, markdown) =>
          UNLISTED.some((path) => page.relativePath.startsWith(path)) ? "" : markdown.render(text, page),
        miniSearch: {
          searchOptions: {
            combineWith: "AND",
            // Guides come first, then the reference, then the pages for contributors. This runs in the browser, and can use no import.
            boostDocument: (id: string) =>
              id.includes("/docs/reference/") ? 0.5 : /\/docs\/(?!internals\/)/.test(id) ? 1 : 0.2,
          },
        },
      },
    },
  },
  vite: {
    plugins: [
      llmstxt({
        title: "mufakat",
        description,
        ...(address && { domain: address.origin }),
        ignoreFiles: UNLISTED.map((path) => path.replace(/\/$/, "/**")),
        injectLLMHint: false,
      }),
    ],
    // Mermaid and the search index are large, but load only when a reader needs them.
    build: { chunkSizeWarningLimit: 2_000 },
    optimizeDeps: { include: ["mermaid"] },
  },
  buildEnd: ({ outDir }) => {
    const dead = deadAnchors(outDir, base);
    if (dead.length > 0) throw new Error(`These are dead links to headings:\n${dead.join("\n")}`);
  },
});
