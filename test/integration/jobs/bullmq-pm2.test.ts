/** Moves a NestJS application under pm2 from Redis, with the lines and commands of docs/guides/from-bullmq.md. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { packLauncher } from "../../../deploy/build/npm/packages.ts";
import { installShop } from "../../support/bullmq/nest-shop.ts";
import { Pm2Shop } from "../../support/bullmq/pm2-shop.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { readPage } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const START = "pm2 start ecosystem.config.cjs && pm2 save";
const NODE_OPTIONS = "--import mufakat/bullmq/register";
const WARNING = "pm2's cluster mode ignores";

setDefaultTimeout(600_000);

/** The first code block of a guide that contains this text. */
function blockWith(text: string, guide = "from-bullmq"): string {
  const blocks = readPage(`docs/guides/${guide}.md`).matchAll(/^```\w+\n(.*?)^```$/gms);
  return blocks.find(([block]) => block.includes(text))![1]!;
}

describe.if(has("registry", "redis-server"))("under pm2", () => {
  let folder: ReturnType<typeof temporaryDirectory>;
  let installed: string;
  let nodes: ProcessCluster;
  let redis: RedisServer;

  beforeAll(async () => {
    folder = temporaryDirectory();
    installed = join(folder.path, "shop");
    await installShop(installed, await packLauncher(folder.path), "pm2");
  });
  beforeEach(async () => {
    redis = await RedisServer.start();
    nodes = await ProcessCluster.start({ size: 1 });
    await nodes.featureLevelRaised();
  });
  afterEach(() => Promise.all([nodes[Symbol.asyncDispose](), redis[Symbol.asyncDispose]()]));
  afterAll(() => folder[Symbol.dispose]());

  function addAddress(shop: Pm2Shop): void {
    shop.append(".env", blockWith("MUFAKAT_URL").replace("localhost:8001", new URL(nodes.url("node1")).host));
  }

  /** Runs the guide's check during `work`. @returns what it prints after `OK` */
  async function checkDuring(work: () => Promise<unknown>): Promise<string> {
    const { stdout } = Bun.spawn(["sh", "-c", blockWith("monitor")], {
      env: { PATH: process.env["PATH"], REDIS_URL: redis.url },
      stderr: "ignore",
    });
    const chunks = stdout.pipeThrough(new TextDecoderStream()).values();
    expect((await chunks.next()).value).toBe("OK\n");
    await work();
    // The check ends when it loses its connection.
    await redis.ask("CLIENT", "KILL", "USER", "default");
    return (await Array.fromAsync(chunks)).join("");
  }

  async function moveByTheGuide(application: string): Promise<void> {
    await using shop = new Pm2Shop(application, redis.url);
    await shop.shell(START);
    await shop.addThroughApi();
    await shop.expectEachJobRanOnce();
    await shop.shell("pm2 stop worker");
    await shop.addThroughApi();
    await shop.shell("pm2 stop api");

    addAddress(shop);
    shop.prepend("dist/queues.js", blockWith('import "mufakat/bullmq/register"'));
    shop.prepend("dist/script.cjs", 'require("mufakat/bullmq/register");');
    shop.append("move.mjs", blockWith("moveJobs", "moving-jobs").replace(', "reports"', ""));
    expect(await shop.shell("node -r dotenv/config move.mjs")).toMatch(/mails: [1-9]\d* moved, 0 left/);

    const onRedis = await checkDuring(async () => {
      await shop.shell("pm2 restart all");
      await shop.addThroughApi();
      await shop.addThroughScript();
      await shop.resurrect();
      await shop.addThroughApi();
      await shop.expectEachJobRanOnce();
    });
    expect([onRedis, shop.read("errors.txt")]).toEqual(["", ""]);
  }

  test("the application moves, stays on mufakat after `pm2 resurrect`, and runs each job once", () =>
    moveByTheGuide(installed));

  test("`node_args` switches the unchanged application, also after `pm2 resurrect`", async () => {
    await using shop = new Pm2Shop(installed, redis.url);
    await shop.shell(`${START} && pm2 stop all`);
    addAddress(shop);
    shop.configure(blockWith("node_args"));
    const onRedis = await checkDuring(async () => {
      await shop.shell(blockWith("pm2 save"));
      await shop.addThroughApi();
      await shop.resurrect();
      await shop.addThroughApi();
      await shop.expectEachJobRanOnce();
    });
    expect([onRedis, shop.read("errors.txt")]).toEqual(["", ""]);
  });

  test("with NODE_OPTIONS in pm2's file, the worker warns, and the check finds both producers", async () => {
    await using shop = new Pm2Shop(installed, redis.url);
    addAddress(shop);
    shop.configure(`env: ${JSON.stringify({ NODE_OPTIONS })}`);
    const onRedis = await checkDuring(() => shop.shell(START).then(() => shop.addThroughApi()));
    expect(new Set(onRedis.match(/127\.0\.0\.1:\d+(?=\] "\w+" "bull:mails:meta")/g)).size).toBe(2);
    expect(shop.read("errors.txt")).toContain(WARNING);
  });

  test("with NODE_OPTIONS exported to the daemon, the jobs run, and each process warns", async () => {
    await using shop = new Pm2Shop(installed, redis.url);
    addAddress(shop);
    await shop.shell(`export NODE_OPTIONS="${NODE_OPTIONS}"; ${START}`);
    await shop.addThroughApi();
    await shop.expectEachJobRanOnce();
    expect(shop.read("errors.txt").match(new RegExp(WARNING, "g"))).toHaveLength(3);
  });
});
