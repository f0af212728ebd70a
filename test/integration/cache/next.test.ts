/** Two servers of each built Next.js application share the cache of three nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packClient } from "../../../deploy/build/npm/packages.ts";
import { connect } from "../../../src/library/client/index.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { codeBlocks, NEXT_PAGE, readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { runNesting, setSteps, settled } from "../../support/frameworks/next-nesting.ts";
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
import { variedSeeds } from "../../support/seed.ts";
import { launchBrowser } from "../../support/telemetry/browser.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const applications: readonly Application[] = ["classic", "components"];
const [guideConfig = "", guideRoute = ""] = codeBlocks(readPage(NEXT_PAGE), "js").map(({ code }) => code);
let products = 0;
const newProduct = (): string => `p${++products}`;

describe.if(has("registry")).each(["next", "next-oldest"])("%s", (packages) => {
  const folder = temporaryDirectory();
  const project = join(folder.path, "project");
  const database = new Database();
  beforeAll(async () => installNext(project, `mufakat@file:${await packClient(folder.path)}`, packages), 600_000);
  afterAll(async () => {
    await database[Symbol.asyncDispose]();
    folder[Symbol.dispose]();
  });

  // `withCache` refuses "use cache" on Next.js 16.4.
  describe.each(packages === "next" ? [...applications] : applications.slice(0, 1))(
    "the %s application",
    (application) => {
      // Next.js 16.4 cannot build an Edge route beside `cacheHandlers`, as the guide says.
      const hasEdge = application === "classic" && packages === "next";
      let nodes: ProcessCluster;
      let one: Site;
      let other: Site;
      let start: (more?: Record<string, string>) => Promise<Site>;
      const prepare = (path: string, config = guideConfig): void => {
        cpSync(join(path, "app/api/revalidate"), join(path, "app/api/webhook"), { recursive: true });
        writeFileSync(join(path, "app/api/webhook/route.js"), guideRoute);
        if (!hasEdge) rmSync(join(path, "app/edge"), { recursive: true, force: true });
        if (application === "components") writeFileSync(join(path, "next.config.ts"), config);
      };
      beforeAll(async () => {
        const built = await buildNext(project, application, database, { prepare });
        // The Edge runtime cannot read a CA's file.
        const secure = application === "components";
        nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS, secure });
        await nodes.featureLevelRaised();
        const variables = {
          DATABASE: database.url,
          MUFAKAT_URL: nodes.ids.map((id) => nodes.url(id)).join(),
          ...(secure && { MUFAKAT_CA: nodes.caFile, MUFAKAT_TOKEN: nodes.adminToken! }),
        };
        // The copy shows that the standalone build needs nothing of the project.
        const copy = join(folder.path, "standalone");
        if (!secure) cpSync(join(built, ".next/standalone"), copy, { recursive: true });
        start = (more) =>
          secure
            ? Site.withNextStart(built, { ...variables, ...more })
            : Site.start([join(copy, "classic/server.js")], { ...variables, ...more });
        one = await start();
        other = await start({ MUFAKAT_NEXT_NEAR_CACHE_MB: "16" });
      }, 300_000);
      afterAll(async () => {
        for (const part of [one, other, nodes]) await part?.[Symbol.asyncDispose]();
      });

      /** Waits until both servers show the result of the same query. Next.js may store an entry after its response. */
      const shared = (path: string, deadlineMs = 20_000) =>
        eventually(
          async () => {
            const [first, second] = [await one.load(path), await other.load(path)];
            return first.query === second.query && first;
          },
          { deadlineMs, what: () => `a shared ${path}:\n${one.server.output}${other.server.output}` },
        );
      const testIn = (wanted: Application, isPossible = true) =>
        application === wanted ? test.if(isPossible) : () => {};
      const routes = hasEdge ? ["products", "dynamic", "edge"] : ["products", "dynamic"];

      test.each(routes)("/%s is loaded once for both servers, until its tag is invalidated", async (route) => {
        const id = `${newProduct()},é`;
        const path = `/${route}/${encodeURIComponent(id)}`;
        const { query } = await shared(path);
        await one.revalidate({ awaited: "another" });
        expect((await other.load(path)).query).toBe(query);
        for (const how of ["awaited", "tag"]) {
          // The routes pass the parameter on as they get it, which is encoded for a page.
          const tags = [`product:${id}`, `product:${encodeURIComponent(id)}`];
          const version = database.change(id);
          for (const tag of tags) await one.revalidate({ [how]: tag });
          expect((await one.load(path)).version).toBe(version);
          if (how === "awaited") expect((await other.load(path)).version).toBe(version);
          expect((await shared(path)).version).toBe(version);
        }
        expect(other.server.output).not.toContain("the near cache is off");
      });

      test.each(routes)("revalidatePath reaches the data of /%s", async (route) => {
        const id = newProduct();
        const path = `/${route}/${id}`;
        await shared(path);
        const version = database.change(id);
        await one.revalidate({ path });
        await eventually(async () => (await other.load(path)).version === version, { what: "the new version" });
      });

      test.each(routes)('with the profile "max", /%s is served stale while it is loaded again', async (route) => {
        const id = newProduct();
        const path = `/${route}/${id}`;
        await shared(path);
        // Next.js stores a static page after its response. Without that page, the next request would wait for the held query.
        const isStored = async () => (await other.server.fetch(path)).headers.get("x-nextjs-cache") === "HIT";
        if (application === "classic" && route === "products") await eventually(isStored, { what: "a stored page" });
        const version = database.change(id);
        const held = database.holdNextQuery(id);
        let isLoading = false;
        void held.started.then(() => (isLoading = true));
        await one.revalidate({ tag: `product:${id}`, profile: "max" });
        await eventually(async () => (await other.load(path)).version === 0 && isLoading, { what: "a load" });
        held.release();
        await eventually(async () => (await shared(path)).version === version, { what: "the new version" });
      });

      test.each(routes)("a render of /%s that began before an invalidation is not stored", async (route) => {
        const id = newProduct();
        const path = `/${route}/${id}`;
        const held = database.holdNextQuery(id);
        const slow = other.load(path);
        await held.started;
        const version = database.change(id);
        await one.server.fetch("/api/webhook", { method: "POST", body: JSON.stringify({ id }) });
        held.release();
        await slow;
        expect([(await one.load(path)).version, (await shared(path)).version]).toEqual([version, version]);
      });

      test("a page of several megabytes is shared", async () => {
        const id = newProduct();
        const text = "😀é€ ".repeat(300_000);
        database.texts.set(id, text);
        // On a busy machine, each try takes seconds, and a read that takes over one counts as a miss.
        expect((await shared(`/products/${id}`, 120_000)).text.includes(text)).toBe(true);
      }, 180_000);

      test("a program outside of Next.js can invalidate a tag", async () => {
        const id = newProduct();
        await shared(`/products/${id}`);
        const version = database.change(id);
        await using cluster = connect(nodes.url("node1"), application === "components" ? nodes.credentials : {});
        await cluster.cacheNamespace("next").invalidate(`product:${id}`);
        expect((await other.load(`/products/${id}`)).version).toBe(version);
      });

      testIn("classic")("a page is rendered again after its time, and stays if that fails", async () => {
        const id = newProduct();
        const path = `/timed/${id}`;
        await shared(path);
        const version = database.change(id);
        await eventually(async () => (await other.load(path)).version === version, { what: "the new version" });
        let failures = 0;
        database.onQuery.set(id, () => Promise.reject(new Error(String(++failures))));
        await eventually(async () => (await one.load(path)).version === version && failures > 0, { what: "a failure" });
        expect((await other.load(path)).version).toBe(version);
      });

      const onDemand = async (path: string): Promise<void> =>
        expect((await one.server.fetch(`/api/on-demand?path=${path}`)).status).toBe(200);

      test("res.revalidate replaces a page and its data on both servers", async () => {
        for (const route of application === "classic" ? ["old", "products"] : ["products"]) {
          const id = newProduct();
          const path = `/${route}/${id}`;
          await shared(path);
          const version = database.change(id);
          await other.revalidate({ awaited: "another" });
          await onDemand(path);
          await eventually(async () => (await other.load(path)).version === version, { deadlineMs: 5_000, what: path });
        }
      });

      testIn("classic")(
        "res.revalidate stops a render that began before it, and a visitor cannot imitate it",
        async () => {
          const id = newProduct();
          const path = `/old/${id}`;
          const held = database.holdNextQuery(id);
          const slow = other.load(path);
          await held.started;
          const version = database.change(id);
          await onDemand(path);
          held.release();
          await slow;
          const { query } = await shared(path);
          await one.server.fetch(path, { headers: { "x-prerender-revalidate": "guess" } });
          expect(await other.load(path)).toMatchObject({ version, query });
        },
      );

      testIn("classic")(
        "res.revalidate stores its page before it returns, unless a second one has joined it",
        async () => {
          const id = newProduct();
          const path = `/old/${id}`;
          await onDemand(path);
          database.onQuery.set(id, () => Promise.reject(new Error("down")));
          expect((await other.load(path)).version).toBe(0);

          const held = database.holdNextQuery(id);
          const first = onDemand(path);
          await held.started;
          const version = database.change(id);
          const second = onDemand(path);
          // The server has taken the second request once it has served a few later ones.
          for (let left = 5; left > 0; left--) await one.load("/old-fixed/listed");
          held.release();
          await Promise.all([first, second]);
          expect((await other.load(path)).version).toBe(version);
        },
      );

      testIn("classic")("a wrong variable leaves the site up, and fails its revalidations", async () => {
        await using site = await start({ MUFAKAT_NEXT_NEAR_CACHE_MB: "64MB" });
        expect([(await site.load("/products/any")).version, await site.revalidate({ awaited: "x" })]).toEqual([
          0,
          false,
        ]);
        expect(site.server.output).toContain("MUFAKAT_NEXT_NEAR_CACHE_MB must be");
      });

      testIn("classic")("routes with a fixed list of paths serve them, and no others", async () => {
        for (const route of ["fixed", "old-fixed"]) {
          await shared(`/${route}/listed`);
          expect((await one.server.fetch(`/${route}/other`)).status).toBe(404);
        }
        const version = database.change("listed");
        await one.revalidate({ awaited: "product:listed" });
        expect((await other.load("/fixed/listed")).version).toBe(version);
      });

      testIn("classic")("the 404 of the build does not hide a page that exists by now", async () => {
        const version = database.change("unborn");
        database.onQuery.set("unborn", () => Promise.reject(new Error("down")));
        expect((await one.server.fetch("/old/unborn")).status).toBe(500);
        database.onQuery.delete("unborn");
        expect((await one.load("/old/unborn")).version).toBe(version);
        await onDemand("/old/unborn");
        expect((await other.load("/old/unborn")).version).toBe(version);
        await using cluster = connect(nodes.url("node1"));
        await cluster.cacheNamespace("next").clear();
        expect((await other.load("/old/unborn")).version).toBe(version);
      });

      const webhook = async (site: Site, id: string): Promise<number> => {
        const version = database.change(id);
        expect((await site.server.fetch("/api/webhook", { method: "POST", body: JSON.stringify({ id }) })).ok).toBe(
          true,
        );
        return version;
      };

      testIn("components")("a prerendered page with an empty shell is served, and never from the build", async () => {
        expect(guideConfig).toContain(NEW_PROJECT);
        const version = database.change("built");
        expect((await one.load("/products/built")).version).toBe(version);
        await one.revalidate({ awaited: "_N_T_/layout" });
        expect((await other.load("/products/built")).version).toBe(version);
        const prefetch = { "next-router-prefetch": "1", "next-router-segment-prefetch": "/_tree" };
        for (const headers of [{ rsc: "1" }, { rsc: "1", ...prefetch }]) {
          expect((await one.server.fetch(`/products/${newProduct()}`, { headers })).status).toBe(200);
        }
        const id = newProduct();
        database.onQuery.set(id, () => Promise.reject(new Error("down")));
        expect((await one.server.fetch(`/products/${id}`)).status).toBe(500);
        database.onQuery.delete(id);
        await shared(`/products/${id}`);
      });

      testIn("components")(
        "a page with an empty shell uses cached functions, and is named if it cannot use its data",
        async () => {
          const id = newProduct();
          const { query } = await shared(`/dynamic/${id}`);
          expect((await one.load(`/products/${id}`)).query).toBe(query);
          for (let left = 2; left > 0; left--) await one.server.fetch(`/wrapped/${newProduct()}`);
          const warnings = await eventually(() => one.server.output.match(/mufakat: \/\S+/g) ?? undefined, {
            what: "a warning",
          });
          expect(warnings).toEqual(["mufakat: /wrapped/[id]"]);
        },
      );

      for (const how of ["call", "wrap"]) {
        testIn("components")(
          `revalidatePath reaches old data that another path has put into a function (${how})`,
          async () => {
            const [page, neighbour, card, id] = [newProduct(), newProduct(), newProduct(), newProduct()];
            setSteps(database, neighbour, [{ call: id }]);
            await settled(database, [one, other], `/nested/${neighbour}`);
            database.change(id);
            await one.revalidate({ awaited: `_N_T_/nested/${page}` });
            setSteps(database, card, [how === "call" ? { call: id } : { wrap: id, tags: [`product:${id}`] }]);
            for (const each of [page, neighbour]) setSteps(database, each, [{ call: card }]);
            expect((await one.load(`/nested/${neighbour}`)).text).toContain(`${id} has version 0`);
            for (const site of [one, other])
              expect((await site.load(`/nested/${page}`)).text).toContain(`${id} has version 1`);
            await settled(database, [one, other], `/nested/${page}`);
          },
        );
      }

      testIn("components")("a revalidated path gets no old hit by sharing a call with another path", async () => {
        const [page, neighbour, card, id] = [newProduct(), newProduct(), newProduct(), newProduct()];
        setSteps(database, card, [{ call: id }]);
        const [first, second] = [newProduct(), newProduct()];
        setSteps(database, page, [{ wait: second }, { call: card }]);
        for (let round = 0; round < 10; round++) {
          // In every other round, the neighbour has the old product before it calls the card.
          setSteps(database, neighbour, [...(round % 2 ? [{ call: id }] : []), { wait: first }, { call: card }]);
          await settled(database, [one, other], `/nested/${neighbour}`);
          const version = database.change(id);
          await other.revalidate({ awaited: `_N_T_/nested/${page}` });
          // Both requests call the function once their own queries have ended.
          const queries = [first, second].map((each) => database.holdNextQuery(each));
          const answers = Promise.all([one.load(`/nested/${neighbour}`), one.load(`/nested/${page}`)]);
          for (const { started } of queries) await started;
          for (const { release } of queries) release();
          expect((await answers)[1].text).toContain(`${id} has version ${version} `);
        }
      });

      testIn("components")("the 404 of a Route Handler does not outlast an invalidation", async () => {
        const id = newProduct();
        const path = `/feed/${id}`;
        for (const site of [one, one, other]) expect((await site.server.fetch(path)).status).toBe(404);
        const version = await webhook(one, id);
        expect([(await other.load(path)).version, (await shared(path)).version]).toEqual([version, version]);
      });

      for (const outer of ["use cache", "unstable_cache"]) {
        testIn("components")(`an old result that a request reuses within ${outer} is not stored as new`, async () => {
          const [page, card, id, pause] = [newProduct(), newProduct(), newProduct(), newProduct()];
          const [path, tag] = [`/nested/${page}`, `product:${id}`];
          setSteps(database, card, [{ call: id }]);
          setSteps(database, page, [
            { call: id },
            { wait: pause },
            outer === "use cache" ? { call: card } : { wrap: id, tags: [tag] },
          ]);
          await settled(database, [one, other], path);
          database.change(id);
          await one.revalidate({ tag, profile: "max" });
          await one.load(path);
          await settled(database, [one, other], path);

          const held = database.holdNextQuery(pause);
          const slow = one.load(path);
          await held.started;
          await webhook(other, id);
          held.release();
          await slow;
          for (const site of [one, other]) expect((await site.load(path)).text).not.toContain(`${id} has version 1`);
        });
      }

      testIn("components")("a page is not stored if its unstable_cache has joined an old call", async () => {
        const [page, id, pause] = [newProduct(), newProduct(), newProduct()];
        setSteps(database, page, [{ wrap: id, tags: [`product:${id}`] }]);
        setSteps(database, pause, [{ call: id }]);
        const held = database.holdNextQuery(id);
        const first = one.load(`/nested/${pause}`);
        await held.started;
        await webhook(other, id);
        const steps = database.holdNextQuery(page);
        const second = one.load(`/wrapped/${page}`);
        await steps.started;
        steps.release();
        // The second request has joined the call once the server has served a few later ones.
        for (let left = 5; left > 0; left--) await one.load("/dynamic/any");
        held.release();
        expect([(await first).version, (await second).version]).toEqual([0, 0]);
        for (const site of [one, other]) expect((await site.load(`/wrapped/${page}`)).version).toBe(1);
        await settled(database, [one, other], `/wrapped/${page}`);
      });

      testIn("components")("unstable_cache does not store the resume data of an invalidated page", async () => {
        const id = newProduct();
        const path = `/resumed/${id}`;
        await settled(database, [one, other], path);
        database.change(id);
        const held = database.holdNextQuery(id);
        let isLoading = false;
        void held.started.then(() => (isLoading = true));
        await one.revalidate({ tag: `product:${id}`, profile: "max" });
        await eventually(async () => (await one.load(path)).version === 0 && isLoading, { what: "a load" });
        // The server goes on serving the stale page until its render has ended.
        await webhook(other, id);
        for (let left = 4; left > 0; left--) expect((await one.load(path)).version).toBe(0);
        held.release();
        await settled(database, [one, other], path);
      });

      testIn("components")("an old result is not stored as new after it has passed through six requests", async () => {
        const id = newProduct();
        const requests = [];
        let [inner, path] = ["", ""];
        let release = (): void => {};
        for (let level = 0; level < 6; level++) {
          const [page, outer, pause] = [newProduct(), level === 0 ? id : newProduct(), newProduct()];
          setSteps(database, outer, [...(level === 0 ? [] : [{ start: inner }]), { wait: pause }]);
          setSteps(database, page, [{ call: outer }]);
          const held = database.holdNextQuery(pause);
          [inner, path] = [outer, `/nested/${page}`];
          requests.push(one.load(path));
          await held.started;
          if (level === 0) await webhook(other, id);
          release();
          await requests.at(-2);
          release = held.release;
        }
        release();
        expect((await requests.at(-1))?.text).toContain(`${id} has version 0`);
        for (const site of [one, other]) expect((await site.load(path)).text).toContain(`${id} has version 1`);
      });

      testIn("components")(
        "drawn functions and invalidations end as with Next.js's own cache",
        async () => {
          const startOwn = async (): Promise<Site> => {
            const own = await buildNext(project, application, database, {
              name: "own",
              prepare: (path) => prepare(path, `export default ${NEW_PROJECT};`),
            });
            return Site.withNextStart(own, { DATABASE: database.url });
          };
          // The comparison costs a build, so only one version makes it.
          await using reference = await startOwn();
          for (const seed of variedSeeds(1, 4)) await runNesting(seed, database, [one, other], reference);
        },
        600_000,
      );

      testIn("components")("next start uses the cluster, whatever NODE_ENV says", async () => {
        await using site = await start({ NODE_ENV: "development" });
        const id = newProduct();
        await site.load(`/dynamic/${id}`);
        const version = await webhook(one, id);
        expect((await site.load(`/dynamic/${id}`)).version).toBe(version);
      });

      testIn("components", has("chromium"))("a Server Action in Chromium updates both", async () => {
        const id = newProduct();
        await shared(`/products/${id}`);
        await using browser = await launchBrowser();
        const page = await browser.newPage();
        const errors: unknown[] = [];
        page.on("pageerror", (error) => errors.push(error));
        await page.goto(`${one.server.url}/products/${id}`, { waitUntil: "networkidle" });
        await page.getByRole("button", { name: "Change" }).click();
        await page.getByRole("heading", { name: /version 1/ }).waitFor();
        await page.goto(`${other.server.url}/products/${id}`);
        expect([await page.getByRole("heading").textContent(), errors]).toEqual([
          expect.stringMatching(/^version 1/),
          [],
        ]);
      });

      test("no page is older than the last invalidation, while nodes are killed and paused", async () => {
        const ids = Array.from({ length: 4 }, newProduct);
        const counts = { invalidations: 0, failures: 0, pages: 0, hits: 0 };
        const old: string[] = [];
        let isRunning = true;
        const loop = async (id: string, at: number): Promise<void> => {
          const [writer, reader] = at % 2 === 0 ? [one, other] : [other, one];
          const path = `/${at < 2 ? "products" : "dynamic"}/${id}`;
          for (let confirmed = 0, lastQuery = 0; isRunning;) {
            const version = database.change(id);
            if (await writer.revalidate({ awaited: `product:${id}` })) {
              confirmed = version;
              counts.invalidations++;
            } else counts.failures++;
            for (const site of [reader, writer, reader]) {
              const shown = await site.load(path);
              if (shown.version < confirmed) old.push(`${path} showed ${shown.version} after ${confirmed}`);
              counts.pages++;
              if (shown.query === lastQuery) counts.hits++;
              lastQuery = shown.query;
            }
          }
        };
        const loops = Promise.all(ids.map(loop));
        const progress = (): Promise<boolean> => {
          const goal = counts.invalidations + 12;
          return eventually(() => counts.invalidations >= goal, { what: "more invalidations" });
        };
        try {
          for (const id of nodes.ids) {
            await progress();
            await nodes.kill(id);
            await progress();
            nodes.startNode(id);
            await nodes.ready(id);
            await progress();
            const paused = nodes.others(id)[0]!;
            nodes.signal(paused, "SIGSTOP");
            await progress().finally(() => nodes.signal(paused, "SIGCONT"));
          }
          await progress();
        } finally {
          isRunning = false;
          await loops;
        }
        console.log(`${application}: ${JSON.stringify(counts)}`);
        expect(old).toEqual([]);
        expect(counts.hits).toBeGreaterThan(counts.pages / 10);
      }, 180_000);

      test("while the cluster is paused, pages are served, and a failed invalidation is reported and retried", async () => {
        const id = newProduct();
        const path = `/products/${id}`;
        await shared(path);
        const version = database.change(id);
        for (const node of nodes.ids) nodes.signal(node, "SIGSTOP");
        try {
          expect((await one.load(path)).version).toBe(version);
          expect(await one.revalidate({ awaited: `product:${id}` })).toBe(false);
          expect(one.server.output).toContain("Next.js goes on without its cache");
          expect(one.server.output).toContain("has failed, and will be retried");
        } finally {
          for (const node of nodes.ids) nodes.signal(node, "SIGCONT");
        }
        await eventually(() => one.server.output.includes("have now succeeded"), { what: "the retry" });
        expect((await shared(path)).version).toBe(version);
      }, 90_000);

      test("no check of Next.js has failed", async () => {
        expect((await one.server.fetch("/missing")).status).toBe(404);
        expect(one.server.output + other.server.output).not.toMatch(/caches nothing|Invalid revalidate/);
      });

      testIn("classic")(
        "two applications with one deploymentId share no entries",
        async () => {
          await using stack = new AsyncDisposableStack();
          const id = newProduct();
          const sites: Site[] = [];
          for (const name of ["first", "second"]) {
            const withId = (path: string): void => {
              prepare(path);
              writeFileSync(join(path, "next.config.mjs"), configOf('{ deploymentId: "one" }', false));
            };
            const built = await buildNext(project, application, database, { name, prepare: withId });
            const variables = { DATABASE: database.url, MUFAKAT_URL: nodes.ids.map((node) => nodes.url(node)).join() };
            sites.push(stack.use(await Site.withNextStart(built, variables)));
          }
          for (const route of routes) {
            const path = `/${route}/${id}-${route}`;
            const [first, second] = sites as [Site, Site];
            const isCached = async () => (await first.load(path)).query === (await first.load(path)).query;
            await eventually(isCached, { what: `a cached ${path}` });
            const version = database.change(`${id}-${route}`);
            expect([path, (await second.load(path)).version]).toEqual([path, version]);
          }
        },
        600_000,
      );

      // This comes last, because it replaces the build. Only the same folder gives the functions the same keys.
      testIn("components")(
        "two deployments share their invalidations, and no entries",
        async () => {
          const id = newProduct();
          const paths = [`/dynamic/${id}`, `/products/${id}`];
          const expectOn = async (sites: readonly Site[], version: number): Promise<void> => {
            for (const path of paths) {
              for (const site of sites) expect([path, (await site.load(path)).version]).toEqual([path, version]);
            }
          };
          for (const path of paths) await shared(path);
          await expectOn([other, one], await webhook(one, id));
          for (const path of paths) await shared(path);
          // The old servers have loaded all the files that they need.
          await buildNext(project, application, database, { prepare });
          await using first = await start();
          await using second = await start();
          await expectOn([first, second], database.change(id));
          for (const site of [one, first]) {
            await expectOn([second, other, first, one], await webhook(site, id));
            for (const path of paths) {
              await shared(path);
              await eventually(async () => (await first.load(path)).query === (await second.load(path)).query, {
                what: path,
              });
            }
          }
        },
        600_000,
      );
    },
  );
});
