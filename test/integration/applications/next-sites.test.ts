/** Two Next.js sites on an ordinary day. With MUFAKAT_TEST_NEXT_CACHE=own, they use Next.js's own cache. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../support/eventually.ts";
import {
  type Application,
  buildNext,
  configOf,
  Database,
  installNext,
  NEW_PROJECT,
  Site,
} from "../../support/frameworks/next-site.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { expectWithin, packageOf, source, startNode } from "./subject.ts";

const usesOwnCache = process.env["MUFAKAT_TEST_NEXT_CACHE"] === "own";

describe.if(has("registry"))("Next.js", () => {
  const folder = temporaryDirectory();
  const project = join(folder.path, "project");
  const database = new Database();
  beforeAll(async () => installNext(project, await packageOf(source, folder.path)), 600_000);
  afterAll(async () => {
    await database[Symbol.asyncDispose]();
    folder[Symbol.dispose]();
  });

  /** @returns a function that starts one more server */
  async function deploy(
    stack: AsyncDisposableStack,
    application: Application,
    settings: string,
  ): Promise<() => Promise<Site>> {
    const config = configOf(settings, usesOwnCache);
    const prepare = (path: string): void => writeFileSync(join(path, "next.config.mjs"), config);
    const built = await buildNext(project, application, database, { prepare });
    const variables = { DATABASE: database.url, MUFAKAT_URL: stack.use(await startNode()).url("node1") };
    return async () => {
      const site = stack.use(await Site.withNextStart(built, variables));
      await site.idle();
      return site;
    };
  }

  async function queriesOf(work: () => Promise<unknown>): Promise<number> {
    const before = database.queries;
    await work();
    return database.queries - before;
  }

  /** Visits a page that shows the product `id`, and counts what goes wrong. */
  function visitor(site: Site) {
    const faults = { failedCalls: 0, staleAnswers: 0 };
    const visit = async (path: string, id: string): Promise<void> => {
      const shown = await site.load(path).catch(() => undefined);
      if (shown === undefined) faults.failedCalls++;
      else if (shown.version !== database.versionOf(id)) faults.staleAnswers++;
    };
    return { faults, visit };
  }

  test("a shop keeps its products cached while carts and other tags are revalidated", async () => {
    await using stack = new AsyncDisposableStack();
    const site = await (await deploy(stack, "shop", NEW_PROJECT))();
    const { faults, visit } = visitor(site);
    const browse = async (): Promise<void> => {
      for (let id = 0; id < 10; id++) await visit(`/products/${id}`, String(id));
    };
    const browsingQueries = await queriesOf(async () => {
      for (let round = 0; round < 6; round++) {
        await browse();
        await revalidate(site, { path: "/cart", tag: "orders" });
      }
    });
    const editQueries = await queriesOf(async () => {
      for (const id of ["3", "4"]) database.change(id);
      await revalidate(site, { path: "/products/3", tag: "product:4" });
      for (let round = 0; round < 2; round++) await browse();
    });
    const newUrlQueries = await queriesOf(async () => {
      for (let brand = 0; brand < 10; brand++) await visit(`/brands/${brand}`, "offer");
    });
    expectWithin(
      "a Next.js shop",
      { browsingQueries, editQueries, newUrlQueries, ...faults },
      { browsingQueries: 10, editQueries: 2, newUrlQueries: 1, failedCalls: 0, staleAnswers: 0 },
    );
  }, 300_000);

  test("a price list loads its exchange rate once after a revalidation, and outlasts its database", async () => {
    await using stack = new AsyncDisposableStack();
    const start = await deploy(stack, "prices", "{}");
    const site = await start();
    // Next.js's own cache does not reach a second server.
    const other = usesOwnCache ? site : await start();
    const { faults, visit } = visitor(site);
    const list = async (): Promise<void> => {
      for (let left = 5; left > 0; left--) await visit("/api/prices", "rate");
    };
    const queriesAfterChange = async (server: Site): Promise<number> => {
      database.change("rate");
      await revalidate(server, { tag: "rate" });
      return queriesOf(list);
    };
    const startQueries = await queriesOf(list);
    const revalidationQueries = await queriesAfterChange(site);
    const remoteRevalidationQueries = await queriesAfterChange(other);

    database.onQuery.set("rate", () => Promise.reject(new Error("down")));
    await revalidate(site, { tag: "rate", profile: "max" });
    const outageQueries = await queriesOf(list);
    const version = database.change("rate");
    database.onQuery.delete("rate");
    await eventually(async () => (await site.load("/api/prices")).version === version, { what: "the new rate" });
    const laterQueries = await queriesOf(list);
    expectWithin(
      "a Next.js API route",
      { startQueries, revalidationQueries, remoteRevalidationQueries, outageQueries, laterQueries, ...faults },
      {
        startQueries: 1,
        revalidationQueries: 1,
        // A server cannot tell whether a revalidation on another came just before its request, or just after it.
        remoteRevalidationQueries: 2,
        outageQueries: 5,
        laterQueries: 0,
        failedCalls: 0,
        staleAnswers: 0,
      },
    );
  }, 300_000);
});

/** Next.js answers while it revalidates. */
async function revalidate(site: Site, how: Parameters<Site["revalidate"]>[0]): Promise<void> {
  expect(await site.revalidate(how)).toBe(true);
  await site.idle();
}
