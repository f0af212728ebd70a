/** Two processes of a NestJS service share their cache, with the module of the guide. */
import { expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packClient } from "../../../deploy/build/npm/packages.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { installLocked, runIn, writeJson } from "../../support/consumer-projects.ts";
import { readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { Server } from "../../support/runtimes/runtimes.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

async function build(project: string): Promise<void> {
  const tarball = `mufakat@file:${await packClient(project)}`;
  await installLocked(project, "nest-cache", "--ignore-scripts", tarball);
  cpSync(join(projectRoot, "test/consumers/nest-cache"), join(project, "src"), { recursive: true });
  const [, example = ""] = /```ts\n(.*?)```/s.exec(readPage("docs/guides/keyv.md")) ?? [];
  writeFileSync(join(project, "src/shared-cache.ts"), example);
  const checks = { strict: true, target: "es2022", module: "nodenext", skipLibCheck: true, types: ["node"] };
  const compilerOptions = { ...checks, experimentalDecorators: true, rootDir: "src", outDir: "dist" };
  writeJson(project, "tsconfig.json", { compilerOptions });
  await runIn(project, join(projectRoot, "node_modules/.bin/tsc"));
}

test.if(has("registry"))(
  "NestJS shares and deletes a response, ends by itself, and survives the cluster",
  async () => {
    using folder = temporaryDirectory();
    await build(folder.path);
    await using nodes = await ProcessCluster.start({ size: 1 });
    await nodes.featureLevelRaised();
    const start = () =>
      Server.start((port) => ["node", join(folder.path, "dist/main.js"), String(port)], {
        MUFAKAT_URL: nodes.url("node1"),
      });
    await using one = await start();
    await using other = await start();
    const price = async (server: Server): Promise<number> => Number(await (await server.fetch("/price")).text());

    const first = await price(one);
    // The interceptor stores a response after it has sent it, and a read of the same process waits for that.
    expect([await price(one), await price(other)]).toEqual([first, first]);
    await other.fetch("/price", { method: "DELETE" });
    expect(await price(one)).not.toBe(first);
    other.child.kill("SIGTERM");
    expect([await other.child.exited, other.output]).toEqual([0, ""]);

    await nodes.kill("node1");
    expect(await price(one)).toBeWithin(0, 1);
    await eventually(() => one.output.includes("a read or write of Keyv has failed"), { what: "a warning" });
    expect((await one.fetch("/price", { method: "PUT" })).status).toBe(500);
  },
  300_000,
);
