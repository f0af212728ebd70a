/** Programs that were written for the last release, and the handles that it gave them, work with this version. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { ApiDocument, tourOf } from "../support/api-tour.ts";
import { cli } from "../support/cli-context.ts";
import { executableOf, sourceOf, hasHistory, releases } from "../support/releases.ts";
import { freePorts } from "../support/free-ports.ts";
import { success } from "../support/node-client.ts";
import { defaultProgram, ProcessCluster } from "../support/process-cluster.ts";
import { hasRedisServer, RedisServer } from "../support/redis-server.ts";
import { runCommand } from "../support/run-command.ts";

/** Lists the fields of `earlier` that `now` lacks or has with another type. Null and empty lists match any type. */
function brokenFields(earlier: unknown, now: unknown, path: string): string[] {
  if (now === undefined) return [path];
  if (earlier === null || now === null) return [];
  if (typeof earlier !== typeof now || Array.isArray(earlier) !== Array.isArray(now)) return [path];
  if (typeof earlier !== "object") return [];
  if (Array.isArray(earlier)) return brokenFields(earlier[0] ?? null, (now as unknown[])[0] ?? null, `${path}[0]`);
  return Object.entries(earlier).flatMap(([name, value]) =>
    brokenFields(value, (now as Record<string, unknown>)[name], `${path}.${name}`),
  );
}

async function metricNames(cluster: ProcessCluster): Promise<string[]> {
  const text = await (await fetch(`${cluster.url("node2")}/metrics`)).text();
  return text.split("\n").filter((line) => line.startsWith("# TYPE "));
}

/** Fills a cluster of the last release, replaces its nodes one by one, and uses the old handles. */
async function upgradeWithHandles(flags: readonly string[]): Promise<void> {
  await using cluster = await ProcessCluster.start({
    size: 3,
    program: [executableOf(releases[0]!)],
    ledger: true,
    flags,
  });
  for (const id of cluster.ids) await cluster.ready(id);
  const node = cluster.client("node1");
  const call = async <Body>(method: string, path: string, body?: unknown) =>
    success(await node.call<Body>(method, path, { body }));
  const receive = () => call<{ ack_token: string; data: unknown }>("GET", "/queue/q?wait=10&visibility=600");
  const keyed = { headers: { "Idempotency-Key": "once" } };

  const { session } = success(await node.openSession(600));
  const held = success(await node.acquire("held", { session }));
  const anonymous = success(await node.acquire("keyed", { ttl: 600 }, keyed));
  for (const data of ["first", "second", "third"]) await call("POST", `/queue/q?group=g&dedupe_id=${data}`, data);
  await call("POST", "/queue/q?delay=600", "delayed");
  await call("PUT", "/queue/q/schedules/yearly", { cron: "0 0 29 2 *", data: "report" });
  const { ack_token } = await receive();
  await call("POST", "/pbft/request", { operation: "before" });

  cluster.program = defaultProgram();
  for (const id of cluster.ids) {
    await cluster.stop(id);
    cluster.startNode(id);
    await cluster.ready(id);
    success(await cluster.client(id).keepalive(session));
    success(await cluster.client(id).call("POST", "/queue/extend", { body: { ack_token, visibility: 600 } }));
  }

  success(await node.release("held", { session, fencing_token: held.fencing_token }));
  expect(success(await node.acquire("keyed", { ttl: 600 }, keyed)).session).toBe(anonymous.session);
  expect(await call("POST", "/queue/q?group=g&dedupe_id=third", "third")).toMatchObject({ duplicate: true });
  await call("POST", `/queue/ack/${ack_token}`);
  for (const data of ["second", "third"]) {
    const message = await receive();
    expect(message.data).toBe(data);
    await call("POST", `/queue/ack/${message.ack_token}`);
  }
  expect(await call("GET", "/queue/q/stats")).toMatchObject({ ready: 0, delayed: 1, in_flight: 0 });
  expect(await call("GET", "/queue/q/schedules")).toMatchObject({ schedules: [{ cron: "0 0 29 2 *" }] });
  expect(await call("POST", "/pbft/request", { operation: "after" })).toMatchObject({ sequence: 2 });
}

test("the comparison of replies finds missing and changed fields, and allows new ones", () => {
  const earlier = { kept: 1, gone: null, list: [{ id: "a" }] };
  expect(brokenFields(earlier, { kept: 2, added: 3, list: [{ id: 1 }] }, "r")).toEqual(["r.gone", "r.list[0].id"]);
});

describe.skipIf(!hasHistory())("the last release", () => {
  test("has an API tour that still gets every field, status and metric from this version", async () => {
    const script = (await import(join(sourceOf(releases[0]!), "test/support/api-tour.ts"))) as {
      tourOf: typeof tourOf;
    };
    const document = JSON.parse(readFileSync(join(sourceOf(releases[0]!), "docs/openapi.json"), "utf8")) as ApiDocument;
    const runOn = async (program: readonly string[]) => {
      await using cluster = await ProcessCluster.start({ size: 3, program, ledger: true, flags: ["--chaos"] });
      return { replies: await script.tourOf(cluster.url("node2"), document), metrics: await metricNames(cluster) };
    };
    const earlier = await runOn([executableOf(releases[0]!)]);
    const now = await runOn(defaultProgram());
    const statuses = ({ replies }: typeof now) =>
      Object.entries(replies).map(([name, { output }]) => [name, (output as { status?: string }).status]);
    expect(Object.keys(earlier.replies).length).toBeGreaterThanOrEqual(40);
    expect(brokenFields(earlier.replies, now.replies, "replies")).toEqual([]);
    expect(statuses(now)).toEqual(statuses(earlier));
    expect(earlier.metrics.filter((name) => !now.metrics.includes(name))).toEqual([]);
  });

  test("has a CLI that works against this version", async () => {
    await using cluster = await ProcessCluster.start({ size: 1 });
    await cluster.ready("node1");
    success(await cluster.client("node1").acquire("held", { owner: "a" }));
    for (const command of [
      "status",
      "lock ls",
      "lock release held --owner a",
      "session ls",
      "queue publish q 1",
      "queue peek q",
      "queue receive q --ack",
      "queue stats q",
      "cache set k 1",
      "cache get k",
      "cache stats",
    ]) {
      const run = await runCommand([executableOf(releases[0]!), ...command.split(" "), "--url", cluster.url("node1")]);
      expect(run.code, `${command}: ${run.stderr}`).toBe(0);
    }
  });

  test("serves the CLI of this version", async () => {
    await using cluster = await ProcessCluster.start({ size: 1, program: [executableOf(releases[0]!)], ledger: true });
    await cluster.ready("node1");
    const environment = { PATH: process.env["PATH"], MUFAKAT_URL: cluster.url("node1") };
    for (const command of [
      "status",
      "lock run held -- true",
      "lock ls",
      "queue settings q --visibility 1.5",
      "queue publish q 1",
      "queue peek q",
      "queue receive q --ack",
      "queue schedule set q s 1 --cron @daily",
      "queue purge q",
      "cache set k 1",
      "cache get k",
      'ledger submit {"a":1}',
      "ledger tail",
      "cluster transfer node1",
      `cluster add node2 127.0.0.1:${freePorts(1)[0]}`,
    ]) {
      const { code, stderr } = await cli(command.split(" "), { environment });
      expect(code, `${command}: ${stderr}`).toBe(0);
    }
  });

  test("issues sessions, ack tokens and idempotent results that survive a rolling upgrade", () =>
    upgradeWithHandles([]));

  test.skipIf(!hasRedisServer("queues of the last release in Redis"))(
    "leaves queues in Redis that work after a rolling upgrade",
    async () => {
      await using redis = await RedisServer.start();
      await upgradeWithHandles(["--queue-store", "redis", "--redis", redis.url]);
    },
  );
});
