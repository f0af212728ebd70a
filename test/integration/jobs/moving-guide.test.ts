/** The script of docs/guides/moving-jobs.md, under Node with the built library, against Redis and real nodes. */
import { expect, test } from "bun:test";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as bullmq from "bullmq";
import { buildLibrary } from "../../../deploy/build/npm/library.ts";
import { connect } from "../../../src/library/client/index.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { readPage } from "../../support/docs/manual.ts";
import { addStartedFlow, namesIn } from "../../support/jobs/moving/backlog.ts";
import { Sites } from "../../support/jobs/moving/sites.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const [, SCRIPT = ""] = /```mjs\n(.*?)```/s.exec(readPage("docs/guides/moving-jobs.md")) ?? [];

test.if(has("redis-server"))("the guide's script is killed, and then moves the rest without one node", async () => {
  using folder = temporaryDirectory();
  cpSync(join(projectRoot, "package.json"), join(folder.path, "package.json"));
  symlinkSync(join(projectRoot, "node_modules"), join(folder.path, "node_modules"));
  await buildLibrary(folder.path);
  const path = join(folder.path, "move.mjs");
  writeFileSync(path, SCRIPT.replace('"mails", "reports"', '"a", "b"').replace('"bull"', '"shop"'));

  await using nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  const urls = nodes.ids.map((id) => nodes.url(id));
  await using sites = await Sites.start(connect(urls));
  await using source = sites.open(bullmq, "redis", "shop");
  await using target = sites.open(bullmq, "mufakat", "shop");
  const names = Array.from({ length: 2_000 }, (_, at) => `job ${at}`);
  await addStartedFlow(source);
  await source.a.addBulk(names.map((name) => ({ name, data: {} })));

  const command = ["env", `MUFAKAT_URL=${urls.join(",")}`, `REDIS_URL=${sites.server.url}`, "node", path];
  await using first = Bun.spawn(command);
  await first.stdout.getReader().read();
  first.kill("SIGKILL");
  await Promise.all([first.exited, nodes.kill("node1")]);
  const { code, stdout, stderr } = await runCommand(command);
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/^shop:a: \d+ moved, 0 left$/m);
  expect(await namesIn(target.a)).toEqual(names);
  await (await target.take("b")).moveToCompleted(1, "t", false);
  expect(Object.values(await (await target.take()).getChildrenValues())).toContainEqual({ sum: 7 });
});
