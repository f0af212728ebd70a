import { hash } from "node:crypto";
import { assert } from "../../../../core/kernel/assert.ts";

/** Defined in the executable and in the npm bundle. */
declare const MUFAKAT_COMMIT: string | undefined;

/** One document with its script and style inside, so that a load balancer cannot mix the files of two releases. */
export interface DashboardPage {
  readonly html: string;
  readonly gzipped: Uint8Array<ArrayBuffer>;
  /** The Content-Security-Policy, without `connect-src`. */
  readonly policy: string;
}

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24" fill="#5b5bd6"><circle cx="12" cy="6" r="5"/><circle cx="5" cy="18" r="5"/><circle cx="19" cy="18" r="5"/></svg>`;
// A built release embeds the page through a macro, which from source would block the event loop. It is loaded at once,
// because an update of the npm package removes this version's files while the node still runs.
const embedded = typeof MUFAKAT_COMMIT === "string" ? import("./embedded.ts") : undefined;
let page: Promise<DashboardPage> | undefined;

/** Built on first use. */
export function dashboardPage(): Promise<DashboardPage> {
  return (page ??= buildPage().catch((error: unknown) => {
    page = undefined;
    throw error;
  }));
}

async function buildPage(): Promise<DashboardPage> {
  const { script, style } = await ((await embedded)?.embeddedPage ?? (await import("./bundle.ts")).bundlePage());
  assert(!/<\/(script|style)|<!--/i.test(script + style), "inline code must not end its element");
  const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>mufakat</title>
<link rel="icon" href="data:image/svg+xml,${encodeURIComponent(ICON)}">
<style>${style}</style>
<body>
<noscript>The dashboard needs JavaScript. "mufakat status" shows the cluster in a terminal.</noscript>
<div id="app"></div>
<script type="module">${script}</script>
`;
  const policy = [
    "default-src 'none'",
    `script-src 'sha256-${hash("sha256", script, "base64")}'`,
    `style-src 'sha256-${hash("sha256", style, "base64")}'`,
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join("; ");
  return { html, gzipped: Bun.gzipSync(html), policy };
}
