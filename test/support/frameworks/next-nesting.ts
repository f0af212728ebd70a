/** Runs nested cached functions and invalidations on servers of the application `components`. */
import { Prng } from "../../../src/core/kernel/prng.ts";
import { eventually } from "../eventually.ts";
import type { Database, Site } from "./next-site.ts";

/** What a product's function does after its own query. */
export type Step =
  /** Awaits another product's function. */
  | { readonly call: string }
  /** Calls one, and awaits it only at the end. */
  | { readonly start: string }
  /** Makes a query whose result it does not show. */
  | { readonly wait: string }
  /** Calls one through `unstable_cache`. */
  | { readonly wrap: string; readonly tags: readonly string[] };

const FUNCTIONS = 6;
const ROUNDS = 3;

export function setSteps(database: Database, id: string, steps: readonly Step[]): void {
  database.texts.set(id, JSON.stringify(steps));
}

/** @returns an item such as "a has version 1 of query 7" for each product on the page */
async function itemsOf(site: Site, path: string): Promise<string[]> {
  return /<output>(.*?)<\/output>/.exec((await site.load(path)).text)![1]!.split(", ");
}

function oldItems(database: Database, items: readonly string[]): string[] {
  return items.filter((item) => !item.includes(` version ${database.versionOf(item.split(" ")[0]!)} `));
}

/** Waits until the sites show only current versions, from the same queries. @returns those versions */
export async function settled(database: Database, sites: readonly Site[], path: string): Promise<string> {
  let pages: string[][] = [];
  const isSettled = async (): Promise<boolean> => {
    pages = await Promise.all(sites.map((site) => itemsOf(site, path)));
    // The first item of a dynamic page is not cached.
    const cached = pages.map((items) => items.slice(path.startsWith("/nested/") ? 1 : 0).join());
    return oldItems(database, pages.flat()).length === 0 && new Set(cached).size === 1;
  };
  const what = (): string => `a current, shared ${path}; old: ${oldItems(database, pages.flat()).join()}`;
  await eventually(isSettled, { what });
  return pages[0]!.join().replaceAll(/ of query \d+/g, "");
}

/** A function calls only those before it, so there is no cycle. @returns the paths of pages that use the functions */
function drawPages(random: Prng, database: Database, ids: readonly string[], pause: string): string[] {
  const draw = (callees: readonly string[], count: number): Step[] =>
    Array.from({ length: count }, (): Step[] => [
      random.chance(0.7) ? { call: random.pick(callees) } : { start: random.pick(callees) },
      ...(random.chance(0.5) ? [{ wait: pause }] : []),
    ]).flat();
  const tags = ids.map((id) => `product:${id}`);
  const wrap = (callees: readonly string[]): Step => ({ wrap: random.pick(callees), tags });
  ids.forEach((id, at) => {
    const callees = ids.slice(0, at).slice(-3);
    const steps = draw(callees, Math.min(at, random.pick([1, 2])));
    setSteps(database, id, at > 0 && random.chance(0.4) ? [...steps, wrap(callees)] : steps);
  });
  return ["nested", "nested", "nested-static", "streamed", "wrapped"].map((route, at) => {
    const wrapped = at === 0 ? [wrap(ids)] : [];
    setSteps(database, `${pause}-${at}`, route === "wrapped" ? [wrap(ids)] : [...draw(ids, 3), ...wrapped]);
    return `/${route}/${pause}-${at}`;
  });
}

/**
 * Products change during the queries of concurrent requests. Afterwards no old value may stay, and caching must resume.
 * The seed fixes the functions and the changes, but not the order in which the servers make their queries.
 */
export async function runNesting(
  seed: number,
  database: Database,
  sites: readonly Site[],
  /** Has Next.js's own cache. It learns of the changes between its requests, because it dates a page by the end of its render. */
  reference: Site,
): Promise<void> {
  const random = new Prng(seed);
  const pause = `s${seed}`;
  const ids = Array.from({ length: FUNCTIONS }, (_, at) => `${pause}f${at}`);
  const paths = drawPages(random, database, ids, pause);
  for (let round = 0; round < ROUNDS; round++) {
    const changes = Array.from({ length: 3 }, (_, at) => ({
      id: random.pick(ids),
      site: random.pick(sites),
      isLazy: round > 0 && random.chance(0.5),
      atQuery: at === 0 ? 0 : 1 + random.int(24),
    }));
    const running: Promise<void>[] = [];
    const change = async ({ id, site, isLazy }: (typeof changes)[number]): Promise<void> => {
      database.change(id);
      const tag = `product:${id}`;
      if (!(await site.revalidate(isLazy ? { tag, profile: "max" } : { awaited: tag })))
        throw new Error(site.server.output);
    };
    let queries = 0;
    const onQuery = (): Promise<unknown> => {
      const due = changes.filter(({ atQuery }) => atQuery === queries).map(change);
      queries++;
      running.push(...due);
      return Promise.all(due);
    };
    await onQuery();
    for (const id of [...ids, pause]) database.onQuery.set(id, onQuery);
    await Promise.all(paths.flatMap((path) => sites.map((site) => site.load(path))));
    for (const id of [...ids, pause]) database.onQuery.delete(id);
    await Promise.all(running);
    for (const { id } of changes) await reference.revalidate({ tag: `product:${id}` });
    for (const path of paths) {
      const ours = await settled(database, sites, path);
      const theirs = await settled(database, [reference], path);
      if (ours !== theirs) throw new Error(`${path} shows ${ours}, and with Next.js's own cache ${theirs}.`);
    }
  }
}
