import { expect, test } from "bun:test";
import { join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { defaultProgram, ProcessCluster, type Program } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { QueueLoad } from "../../support/queues/queue-load.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { replicated } from "../../support/redis/redis-topologies.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";

test.if(has("history", "redis-server"))(
  "a cluster of 0.7.0 on a stock Redis with a replica is told each refusal beforehand, and upgrades under load without loss",
  async () => {
    const earlier = [executableOf(lastRelease)];
    const present = defaultProgram();
    await using redis = await RedisServer.start("--repl-diskless-sync-delay", "0");
    await using _replica = await RedisServer.start("--replicaof", "127.0.0.1", String(redis.port));
    const flags = ["--queue-store", "redis", "--cache-store", "redis", "--redis", redis.url];
    await using cluster = await ProcessCluster.start({ size: 3, program: earlier, checksRedis: true, flags });
    await replicated(redis, 1);
    const urls = cluster.ids.map((id) => cluster.url(id));
    const load = new QueueLoad({ urls, queue: "load", producers: 3, consumers: 3, pauseMs: 5 });
    await using _ending = { [Symbol.asyncDispose]: () => load.stop(0) };
    const flows = (): Promise<boolean> => {
      const before = load.deliveredAtMs.length;
      return eventually(() => load.deliveredAtMs.length > before + 100, { what: () => `a flow\n${cluster.outputs()}` });
    };
    const backUp = async (program: Program, ...variables: string[]): Promise<number> => {
      const inputs = ["backup", join(cluster.directory, "nightly.backup"), "--force", "--url", urls.join()];
      return (await runCommand(["env", ...variables, ...program, ...inputs])).code;
    };
    const accepted = "MUFAKAT_BACKUP_WITHOUT_REDIS=true";
    const waiting = { "--redis-wait": "1" };
    await flows();

    cluster.program = present;
    const refused = await runCommand([...cluster.command("node1"), "--check"]);
    expect(refused.code).toBe(78);
    for (const remedy of ["CONFIG SET appendonly yes", "--redis-wait", accepted])
      expect(refused.stderr).toContain(remedy);
    expect(await backUp(present)).toBe(1);
    expect(await backUp(present, accepted)).toBe(0);
    await using staging = await ProcessCluster.start({
      size: 1,
      startOnly: [],
      flags: [...flags, "--redis-allow-loss"],
    });
    expect((await runCommand([...staging.command("node1"), "--check"])).stderr).toContain("another cluster");

    await redis.ask("CONFIG", "SET", "appendonly", "yes");
    for (const id of cluster.ids) {
      expect((await runCommand([...cluster.command(id, waiting), "--check"])).code).toBe(0);
      await cluster.stop(id);
      cluster.startNode(id, waiting);
      await cluster.ready(id);
      expect((await cluster.client(id).call("POST", "/queue/other", { body: 1 })).status).toBe(200);
      await flows();
    }
    expect(await backUp(earlier, accepted)).toBe(0);

    await load.stop(40_000);
    console.log(`    ${load.published.size} messages confirmed`);
    expect(load.surprises).toEqual([]);
    expect(load.missing).toEqual([]);
    expect(load.repeated).toEqual([]);
  },
  400_000,
);
