/**
 * Copies the pages into one folder for VitePress, at their paths in the repository.
 *
 * The pages are written for GitHub, where a link may lead to any file or folder. So this follows the links from the
 * README, and gives each such target a page that shows it. The site then needs no access to the repository.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, extname, join, relative } from "node:path/posix";

/** Matches code, which stays as it is, or the target of a relative link. */
const CODE_OR_LINK = /^ *```[^]*?^ *```$|`[^`\n]*`|(?<=\]\()(?![a-z]+:)([^)#\s]+)/gm;
const PICTURE = /\.(png|svg)$/;
/** These are served unchanged, because programs read them and they are too large to show. */
const DOWNLOAD = /\.json$/;
const LANGUAGES = new Set(["ts", "mjs", "yaml", "toml", "sql", "go"]);
export const FILES_FOLDER = "files";
/** Matches a JavaScript example that uses `cluster`. */
const EXAMPLE = /^```js\n(?:(?!```)[^])*\bcluster\b[^]*?^```$/m;
const EXAMPLE_HINT = "Most examples leave out the lines that [connect and close `cluster`](/docs/).";

/**
 * @param repositoryUrl where readers can clone the repository, if that is known
 * @throws if a link leads to a file that does not exist
 */
export function stagePages(repository: string, folder: string, repositoryUrl: string | undefined): void {
  rmSync(folder, { recursive: true, force: true });
  const paths = new Set(["README.md"]);
  const isFolder = (path: string): boolean => statSync(join(repository, path)).isDirectory();
  const copy = (path: string, to: string): void => cpSync(join(repository, path), join(folder, to));

  function follow(from: string, link: string, isImage: boolean): string {
    const path = join(dirname(from), link).replace(/\/$/, "");
    if (path.startsWith("../") || !existsSync(join(repository, path))) {
      throw new Error(`${from} has a dead link: ${link}`);
    }
    if (isImage) {
      copy(path, path);
      return `./${link}`;
    }
    if (PICTURE.test(path) || DOWNLOAD.test(path)) {
      copy(path, join("public", path));
      return `/${path}`;
    }
    paths.add(path);
    return `./${relative(dirname(pageOf(from)), pageOf(path))}`;
  }

  function markdownOf(path: string): string {
    if (isFolder(path)) {
      // A folder may also hold a user's own files, such as `.env`.
      const names = readdirSync(join(repository, path)).filter((name) => !name.startsWith("."));
      const items = names.map((name) =>
        isFolder(join(path, name)) ? `- \`${name}/\`\n` : `- [\`${name}\`](${basename(path)}/${name})\n`,
      );
      return `# \`${path}/\`\n\n${items.join("")}`;
    }
    const text = readFileSync(join(repository, path), "utf8");
    if (path.endsWith(".md")) return text;
    const extension = extname(path).slice(1);
    return `# \`${path}\`\n\n\`\`\`\`${LANGUAGES.has(extension) ? extension : "text"}\n${text}\`\`\`\`\n`;
  }

  // The loop also visits the paths that `follow` adds.
  for (const path of paths) {
    const markdown = markdownOf(path);
    const linked = (all: string, link: string | undefined, at: number): string =>
      link === undefined ? all : follow(path, link, /!\[[^\]]*\]\($/.test(markdown.slice(0, at)));
    const page = join(folder, pageOf(path));
    mkdirSync(dirname(page), { recursive: true });
    const text = path.endsWith(".md") || isFolder(path) ? markdown.replace(CODE_OR_LINK, linked) : markdown;
    writeFileSync(page, path.endsWith(".md") ? withContext(path, text, repositoryUrl) : text);
  }
}

/** Adds what a reader who arrives by search has not seen: the repository, and the conventions in the manual's index. */
function withContext(path: string, markdown: string, repositoryUrl: string | undefined): string {
  const text = /^docs\/(guides|concepts)\//.test(path)
    ? markdown.replace(EXAMPLE, (example) => `${example}\n\n> ${EXAMPLE_HINT}`)
    : markdown;
  return repositoryUrl === undefined ? text : text.replaceAll("this repository", `[$&](${repositoryUrl})`);
}

/** Returns the page that shows a path of the repository. */
export function pageOf(path: string): string {
  if (path.endsWith(".md")) return path.replace(/(?<=^|\/)README\.md$/, "index.md");
  // VitePress would take a name with a dot for a download or a hidden file.
  return `${FILES_FOLDER}/${path.replaceAll(".", "-")}.md`;
}
