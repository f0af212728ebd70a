/** Installs, builds and serves the Next.js applications in test/consumers/next. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { installLocked, runIn } from "../consumer-projects.ts";
import { eventually } from "../eventually.ts";
import { Server } from "../runtimes/runtimes.ts";
import { projectRoot } from "../source-files.ts";

/** Set MUFAKAT_TEST_NEXT to try another version than the locked one. */
const OTHER_NEXT = process.env["MUFAKAT_TEST_NEXT"];
const QUIET = { NEXT_TELEMETRY_DISABLED: "1" };

/** `classic` has `fetch`, the Pages Router and the Edge runtime. `components` has `"use cache"`. The others are typical applications. */
export type Application = "classic" | "components" | "shop" | "prices" | "storefront";

/** The settings that create-next-app writes, as far as they concern caching. */
export const NEW_PROJECT = "{ cacheComponents: true, partialPrefetching: true }";

/** @returns the text of next.config.mjs */
export function configOf(settings: string, usesOwnCache: boolean): string {
  if (usesOwnCache) return `export default ${settings};`;
  return `import { withCache } from "mufakat/next"; export default withCache(${settings});`;
}

/** What a page shows. */
export interface Shown {
  readonly version: number;
  /** Tells the queries of the database apart. */
  readonly query: number;
  readonly text: string;
}

/** The applications' database. A GET reads a product, and a POST changes it. */
export class Database implements AsyncDisposable {
  readonly url: string;
  /** Runs after a query has read its version, and before it answers. If it throws, the query fails. */
  readonly onQuery = new Map<string, () => unknown>();
  readonly texts = new Map<string, string>();
  queries = 0;
  /** While this is set, every query fails. */
  isDown = false;
  private readonly versions = new Map<string, number>();
  private readonly server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    fetch: (request) => this.answer(request),
  });

  constructor() {
    this.url = `http://127.0.0.1:${this.server.port}`;
  }

  versionOf(id: string): number {
    return this.versions.get(id) ?? 0;
  }

  /** @returns the new version */
  change(id: string): number {
    const version = this.versionOf(id) + 1;
    this.versions.set(id, version);
    return version;
  }

  /** Holds the product's next query, which has read its version, until `release` is called. */
  holdNextQuery(id: string): { readonly started: Promise<void>; readonly release: () => void } {
    const started = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    this.onQuery.set(id, () => {
      this.onQuery.delete(id);
      started.resolve();
      return released.promise;
    });
    return { started: started.promise, release: released.resolve };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.server.stop(true);
  }

  private async answer({ url, method }: Request): Promise<Response> {
    const id = decodeURIComponent(new URL(url).pathname.slice(1));
    if (method === "POST") return Response.json(this.change(id));
    const row = { version: this.versionOf(id), query: ++this.queries, text: this.texts.get(id) ?? "" };
    try {
      if (this.isDown) throw new Error("down");
      await this.onQuery.get(id)?.();
      return Response.json(row);
    } catch {
      return new Response("broken", { status: 500 });
    }
  }
}

/**
 * Installs Next.js and the tarball of `mufakat`. The applications are folders within the project.
 *
 * @param packages a folder in test/consumers/packages
 */
export async function installNext(project: string, tarball: string, packages: string = "next"): Promise<void> {
  await installLocked(project, packages, "--ignore-scripts", tarball);
  if (OTHER_NEXT && packages === "next")
    await runIn(project, "npm", "install", "--prefer-offline", "--ignore-scripts", `next@${OTHER_NEXT}`);
}

/**
 * Builds an application, without a cluster.
 *
 * @param prepare may change the files first
 * @returns its folder
 */
export async function buildNext(
  project: string,
  application: Application,
  database: Database,
  { name = application as string, prepare = (_folder: string): void => {} } = {},
): Promise<string> {
  const folder = join(project, name);
  for (const part of ["shared", application]) {
    cpSync(join(projectRoot, "test/consumers/next", part), folder, { recursive: true });
  }
  prepare(folder);
  const variables = { ...QUIET, NODE_ENV: "production", DATABASE: database.url, MUFAKAT_URL: "127.0.0.1:1" };
  const settings = Object.entries(variables).map(([variable, value]) => `${variable}=${value}`);
  const output = await runIn(folder, "env", ...settings, "../node_modules/.bin/next", "build");
  if (/mufakat|partialPrefetching`/.test(output)) throw new Error(`The build has complained:\n${output}`);
  return folder;
}

/** One running server of a built application. */
export class Site implements AsyncDisposable {
  private constructor(readonly server: Server) {}

  /** @param command what Node runs */
  static async start(command: readonly string[], variables: Record<string, string>): Promise<Site> {
    const node = Bun.which("node") ?? "node";
    const settings = { ...QUIET, NODE_ENV: "production", HOSTNAME: "127.0.0.1", ...variables };
    return new Site(await Server.start((port) => ["env", `PORT=${port}`, node, ...command], settings));
  }

  static withNextStart(folder: string, variables: Record<string, string>): Promise<Site> {
    const next = join(folder, "../node_modules/next/dist/bin/next");
    return Site.start([next, "start", "--hostname", "127.0.0.1", folder], variables);
  }

  async load(path: string): Promise<Shown> {
    const reply = await this.server.fetch(path);
    const text = await reply.text();
    const [, version, query] = /version (\d+) of query (\d+)/.exec(text) ?? [];
    if (!reply.ok || version === undefined) throw new Error(`${path} answered ${reply.status}:\n${this.server.output}`);
    return { version: Number(version), query: Number(query), text };
  }

  /** @param how see app/api/revalidate/route.js @returns whether the route has succeeded */
  async revalidate(how: { awaited?: string; tag?: string; profile?: string; path?: string }): Promise<boolean> {
    return (await this.server.fetch("/api/revalidate", { method: "POST", body: JSON.stringify(how) })).ok;
  }

  /** Waits for the refreshes, writes and revalidations that the server has begun since the first call of this method. */
  async idle(): Promise<void> {
    const isIdle = async (): Promise<boolean> =>
      (await (await this.server.fetch("/api/idle", { method: "POST" })).json()) === true;
    await eventually(isIdle, { intervalMs: 2, what: () => `an idle server:\n${this.server.output.slice(-2_000)}` });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.server[Symbol.asyncDispose]();
  }
}
