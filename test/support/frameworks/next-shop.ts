/** Visits and changes the shops of the application `storefront`, and counts what their users would notice. */
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../eventually.ts";
import { buildNext, configOf, type Database, NEW_PROJECT, type Site } from "./next-site.ts";

/** The version of each item on a page, by a name such as `price 7`, which leaves out the shop. Undefined if the request has failed. */
type Versions = ReadonlyMap<string, number> | undefined;

export interface Outcome {
  readonly queries: number;
  /** What each request has shown, in the order of the answers. */
  readonly pages: readonly Versions[];
  /** The items that were older than an immediate invalidation that had returned before their request. */
  readonly invalidated: readonly string[];
}

export interface Revalidation {
  readonly tag?: string;
  readonly path?: string;
}

export interface StorefrontOptions {
  readonly hasFunctions: boolean;
  readonly usesOwnCache: boolean;
}

/** @returns the folder of the build */
export function buildStorefront(project: string, database: Database, options: StorefrontOptions): Promise<string> {
  const { hasFunctions, usesOwnCache } = options;
  const prepare = (folder: string): void => {
    writeFileSync(join(folder, "next.config.mjs"), configOf(hasFunctions ? NEW_PROJECT : "{}", usesOwnCache));
    if (!hasFunctions) renameSync(join(folder, "without-functions.js"), join(folder, "functions.js"));
  };
  const name = `${usesOwnCache ? "own" : "shared"}-${hasFunctions ? "functions" : "data"}`;
  return buildNext(project, "storefront", database, { name, prepare });
}

/** The clients of some servers. They know which versions an immediate invalidation has ruled out. */
export class Shop {
  readonly pages: Versions[] = [];
  private readonly invalidated = new Set<string>();
  private earlierQueries = 0;
  /** The oldest version that a product may have, by its id or by its id and a path. */
  private readonly oldestVersions = new Map<string, number>();
  private readonly actionIds = new Map<Site, string>();

  constructor(
    readonly database: Database,
    readonly sites: readonly Site[],
  ) {}

  /** Waits until every server serves a page of each kind without a query. Otherwise a test could pass without a cache. */
  async requireHits(name: string): Promise<void> {
    for (const site of this.sites) {
      await site.idle();
      const isHit = async (): Promise<boolean> => {
        for (const route of ["products", "search"]) await this.visit(site, `/${route}/${name}-0`);
        await site.idle();
        const { queries, pages } = this.takeOutcome();
        return queries === 0 && !pages.includes(undefined);
      };
      await eventually(isHit, { what: () => `a hit:\n${site.server.output}` });
      const form = await (await site.server.fetch(`/cart/${name}-0`)).text();
      this.actionIds.set(site, /\$ACTION_ID_(\w+)/.exec(form)![1]!);
      await site.idle();
    }
  }

  /** @returns what has happened since the last call */
  takeOutcome(): Outcome {
    const queries = this.database.queries - this.earlierQueries;
    const outcome = { queries, pages: this.pages.splice(0), invalidated: [...this.invalidated] };
    this.earlierQueries += queries;
    this.invalidated.clear();
    return outcome;
  }

  async visit(site: Site, path: string): Promise<void> {
    const oldest = new Map(this.oldestVersions);
    this.record(path, oldest, await answerOf(site.server.fetch(path)));
  }

  /** Revalidates in a Route Handler, as a webhook does. Only the server's log tells whether that has failed. */
  async callRoute(site: Site, how: Revalidation & { profile?: string }, ids: readonly string[]): Promise<void> {
    const versions = this.versionsOf(how, ids);
    const logged = site.server.output.length;
    if (!(await site.revalidate(how))) throw new Error(`A revalidation has failed:\n${site.server.output}`);
    await site.idle();
    if (how.profile === undefined && !site.server.output.includes("will be retried", logged)) this.confirm(versions);
  }

  /** Revalidates in the Server Action of a cart, whose response shows the cart again. */
  async callAction(site: Site, cart: string, how: Revalidation, ids: readonly string[]): Promise<void> {
    const versions = this.versionsOf(how, ids);
    const oldest = new Map([...this.oldestVersions, ...versions]);
    const headers = { "next-action": this.actionIds.get(site)!, origin: site.server.url };
    const text = await answerOf(site.server.fetch(cart, { method: "POST", headers, body: JSON.stringify([how]) }));
    this.record(cart, oldest, text);
    if (text !== undefined) this.confirm(versions);
  }

  private versionsOf({ path }: Revalidation, ids: readonly string[]): [string, number][] {
    return ids.map((id) => [path === undefined ? id : `${id} ${path}`, this.database.versionOf(id)]);
  }

  private confirm(versions: readonly [string, number][]): void {
    for (const [key, version] of versions) {
      this.oldestVersions.set(key, Math.max(version, this.oldestVersions.get(key) ?? 0));
    }
  }

  private record(path: string, oldest: ReadonlyMap<string, number>, text: string = ""): void {
    const versions = new Map<string, number>();
    const parts = [...text.matchAll(/\(part (\d+) of (\d+): (.*?)\)/g)];
    const items = parts.flatMap((part) => [...part[3]!.matchAll(/(\w+) (\w+-(\w+))=(\d+)/g)]);
    for (const [item, kind, id = "", product, shown] of items) {
      const name = `${kind} ${product}`;
      const version = Number(shown);
      const least = Math.max(oldest.get(id) ?? 0, oldest.get(`${id} ${path}`) ?? 0);
      if (version < least) this.invalidated.add(`request ${this.pages.length}: ${path} shows ${item}, not ${least}`);
      versions.set(name, Math.min(version, versions.get(name) ?? Infinity));
    }
    const isWhole = new Set(parts.map(([, at]) => at)).size === Number(parts[0]?.[2]);
    this.pages.push(isWhole ? versions : undefined);
  }
}

/** @returns undefined unless the request has succeeded */
async function answerOf(request: Promise<Response>): Promise<string | undefined> {
  const reply = await request;
  const text = await reply.text().catch(() => undefined);
  return reply.ok ? text : undefined;
}
