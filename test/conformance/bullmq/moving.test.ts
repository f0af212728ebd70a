import { expect, test } from "bun:test";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type BackendFactory, createRedisBackend, FlowProducer, type Job, Queue } from "bullmq";
import { codeBlocks, readPage } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { startStores } from "./stores.ts";

test.if(has("redis-server"))("the guide's function moves a queue to mufakat and back", async () => {
  using folder = temporaryDirectory();
  symlinkSync(join(projectRoot, "node_modules"), join(folder.path, "node_modules"));
  const [{ code } = { code: "" }] = codeBlocks(readPage("docs/guides/from-bullmq.md"), "js");
  writeFileSync(join(folder.path, "move.mjs"), `${code}\nexport { moveQueue };`);
  const { moveQueue } = (await import(join(folder.path, "move.mjs"))) as Record<
    string,
    (...inputs: unknown[]) => Promise<void>
  >;

  await using stores = await startStores();
  const { connection } = stores.redis;
  const [redis, ours] = [createRedisBackend, stores.ours.factory] as [BackendFactory, BackendFactory];
  const schedule = { pattern: "0 9 1 1 *", tz: "Asia/Jakarta" };
  const template = { data: { to: "all" }, opts: { attempts: 2 } };
  for (const [from, to] of [
    [redis, ours],
    [ours, redis],
  ] as const) {
    const [old, current] = [new Queue("mails", { connection }, from), new Queue("mails", { connection }, to)];
    const flows = new FlowProducer({ connection }, from);
    if (from === redis) await old.upsertJobScheduler("yearly", schedule, { name: "greeting", ...template });
    await old.add("delayed", {}, { delay: 50 });
    await flows.add({ name: "parent", queueName: "mails", children: [{ name: "child", queueName: "mails" }] });

    const done: string[] = [];
    await moveQueue!("mails", async (job: Job) => done.push(job.name), connection, from, to);
    expect(done.toSorted()).toEqual(["child", "delayed", "parent"]);
    expect(await old.getJobSchedulers()).toEqual([]);
    expect(await current.getJobSchedulers()).toMatchObject([
      { key: "yearly", name: "greeting", ...schedule, template },
    ]);
    expect(await current.getDelayed()).toMatchObject([{ name: "greeting", data: template.data }]);
    await Promise.all([old.close(), current.close(), flows.close()]);
  }
});
