/** Requests for a page of a built Next.js application. It needs npm's registry, and takes a minute to set up. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type * as Packages from "../../../../deploy/build/npm/packages.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import {
  type Application,
  buildNext,
  Database,
  installNext,
  NEW_PROJECT,
  Site,
} from "../../../../test/support/frameworks/next-site.ts";
import { repeat } from "../../clients/closed-loop.ts";
import type { Stage } from "../../rounds/stage.ts";
import type { Load } from "../../rounds/workload.ts";
import { loopbackUrl } from "../../servers/loopback.ts";
import { startMufakat, threeNodes } from "../../servers/mufakat.ts";

const PAGE = "/products/7";
/** With this handler, Next.js renders a page as it does for a cache, and nothing is kept. */
const NO_CACHE = {
  "handler.mjs": "export default class { async get() { return null; } async set() {} resetRequestCache() {} }",
  "next.config.mjs": "export default { cacheHandler: `${import.meta.dirname}/handler.mjs`, cacheMaxMemorySize: 0 };",
};

const WITH_CACHE = `import { withCache } from "mufakat/next"; export default withCache(${NEW_PROJECT});`;
/** Each build has an application, and the files that it replaces. */
const BUILDS = {
  cached: ["classic", {}],
  uncached: ["classic", NO_CACHE],
  shared: ["components", { "next.config.mjs": WITH_CACHE }],
  own: ["components", { "next.config.mjs": `export default ${NEW_PROJECT};` }],
} satisfies Record<string, [Application, Record<string, string>]>;

async function serve(stage: Stage, name: keyof typeof BUILDS, variables = {}): Promise<Site> {
  const [application, files] = BUILDS[name];
  const { project, database } = await stage.once("Next.js", async () => {
    const folder = stage.newDirectory();
    const { packClient } = (await import(join(stage.checkout, "deploy/build/npm/packages.ts"))) as typeof Packages;
    await installNext(folder, `mufakat@file:${await packClient(stage.newDirectory())}`);
    return { project: folder, database: stage.clients.use(new Database()) };
  });
  const prepare = (folder: string): void => {
    for (const [file, text] of Object.entries<string>(files)) writeFileSync(join(folder, file), text);
  };
  const built = await stage.once(`the build ${name}`, () =>
    buildNext(project, application, database, { name, prepare }),
  );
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
    const site = await serve(stage, "cached", { MUFAKAT_URL: cluster.ports.map(loopbackUrl).join() });
    await site.load(PAGE);
    for (const member of cluster.members) cluster.signal(member, signal);
    await site.load(PAGE);
    return site;
  });
}

export const withoutCache: Load = pages("without a cache", (stage) => serve(stage, "uncached"));

/** Waits until the site serves the whole page from its cache. */
async function warmed(site: Site): Promise<Site> {
  const isHit = async (): Promise<boolean> => {
    const reply = await site.server.fetch(PAGE);
    await reply.text();
    return reply.headers.get("x-nextjs-cache") === "HIT";
  };
  await eventually(isHit, { what: () => `a cached page: ${site.server.output}` });
  return site;
}

export function fromCluster(nearCacheMiB: number): Load {
  return pages(`with a near cache of ${nearCacheMiB} MiB`, async (stage) => {
    const { ports } = await threeNodes(stage);
    const variables = { MUFAKAT_URL: ports.map(loopbackUrl).join(), MUFAKAT_NEXT_NEAR_CACHE_MB: String(nearCacheMiB) };
    return warmed(await serve(stage, "shared", variables));
  });
}

export const fromOwnCache: Load = pages("with its own cache", async (stage) => warmed(await serve(stage, "own")));
