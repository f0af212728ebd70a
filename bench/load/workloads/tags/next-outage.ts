/** Requests for a page of a built Next.js application. It needs npm's registry, and takes a minute to set up. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { packClient } from "../../../../deploy/build/npm/packages.ts";
import { buildNext, Database, installNext, Site } from "../../../../test/support/frameworks/next-site.ts";
import { repeat } from "../../clients/closed-loop.ts";
import type { Stage } from "../../rounds/stage.ts";
import type { Load } from "../../rounds/workload.ts";
import { loopbackUrl } from "../../servers/cluster.ts";
import { startMufakat } from "../../servers/mufakat.ts";

const PAGE = "/products/7";
/** With this handler, Next.js renders a page as it does for a cache, and nothing is kept. */
const NO_CACHE = {
  "handler.mjs": "export default class { async get() { return null; } async set() {} resetRequestCache() {} }",
  "next.config.mjs": "export default { cacheHandler: `${import.meta.dirname}/handler.mjs`, cacheMaxMemorySize: 0 };",
};

async function serve(stage: Stage, name: string, files: Record<string, string>, variables = {}): Promise<Site> {
  const { project, database } = await stage.once("Next.js", async () => {
    const folder = stage.newDirectory();
    await installNext(folder, `mufakat@file:${await packClient(stage.newDirectory())}`);
    return { project: folder, database: stage.clients.use(new Database()) };
  });
  const prepare = (folder: string): void => {
    for (const [file, text] of Object.entries(files)) writeFileSync(join(folder, file), text);
  };
  const built = await stage.once(`the build ${name}`, () => buildNext(project, "classic", database, { name, prepare }));
  return stage.clients.use(await Site.withNextStart(built, { DATABASE: database.url, ...variables }));
}

function pages(name: string, open: (stage: Stage) => Promise<Site>): Load {
  return async (stage, seconds) => {
    const site = await stage.once(`the site ${name}`, () => open(stage));
    const rate = await repeat(1, seconds, () => site.load(PAGE));
    return { ...rate, value: rate.p50Ms };
  };
}

/** The site has used the cluster before. The first request of the outage is not measured. */
export function withClusterDown(signal: "SIGKILL" | "SIGSTOP"): Load {
  return pages(signal, async (stage) => {
    const cluster = await startMufakat(stage, 3);
    const site = await serve(stage, "cached", {}, { MUFAKAT_URL: cluster.ports.map(loopbackUrl).join() });
    await site.load(PAGE);
    for (const member of cluster.members) cluster.signal(member, signal);
    await site.load(PAGE);
    return site;
  });
}

export const withoutCache: Load = pages("without a cache", (stage) => serve(stage, "uncached", NO_CACHE));
