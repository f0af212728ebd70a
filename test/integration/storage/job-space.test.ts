/** BullMQ applications fill the small disks of real nodes. */
import { describe, expect, test } from "bun:test";
import { connect, type MufakatError } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { SmallDisks } from "../../support/cluster/small-disk.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp } from "../../support/jobs/bullmq-app.ts";
import { has } from "../../support/needs.ts";

const awaiting = (what: string | (() => string)) => ({ deadlineMs: 180_000, what });
const LARGE = "x".repeat(500_000);

async function smallCluster(size: number, sizeMib: number) {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(await ProcessCluster.start({ size, startOnly: [] }));
  stack.use(new SmallDisks(cluster, sizeMib));
  for (const id of cluster.ids) cluster.startNode(id);
  for (const id of cluster.ids) await cluster.ready(id);
  await cluster.featureLevelRaised();
  const newClient = () =>
    connect(
      cluster.ids.map((id) => cluster.url(id)),
      { timeoutMs: 5_000 },
    );
  return {
    cluster,
    client: stack.use(newClient()),
    app: stack.use(new BullmqApp(newClient())),
    run: async (line: string) => (await cli([...line.split(" "), "--url", cluster.url("node1")])).stdout,
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

/** Adds jobs until one is refused. */
async function runAway(app: BullmqApp): Promise<MufakatError> {
  const queue = app.queue("runaway");
  for (;;) {
    const refusal = await queue.add("job", { LARGE }).then(
      () => {},
      (error: MufakatError) => error,
    );
    if (refusal !== undefined) return refusal;
  }
}

/** Repeats the call until it is disposed of, and collects its errors. */
function steadily(call: () => Promise<unknown>) {
  const load = { calls: 0, errors: [] as string[], isOver: false };
  const ended = (async () => {
    for (; !load.isOver; load.calls++) {
      await call().catch((error: unknown) => load.errors.push(String(error)));
      await Bun.sleep(20);
    }
  })();
  return Object.assign(load, { [Symbol.asyncDispose]: () => ((load.isOver = true), ended) });
}

describe.if(has("tmpfs"))("on small disks", () => {
  // Rule D12.
  test("a runaway producer stops no lock, and `status` gives the command that frees its space", async () => {
    await using stage = await smallCluster(3, 400);
    const { client, app, run } = stage;
    let locks = 0;
    await using load = steadily(() => client.withLock(`lock-${locks++}`, () => {}));
    const status = await eventually(async () => {
      expect((await runAway(app)).code).toBe("disk_full");
      const text = await run("status");
      return text.includes("hold the most space") && text;
    }, awaiting("a status with the largest queues"));
    const { calls } = load;
    await eventually(() => load.calls > calls + 20, { what: "further locks" });
    const [, command = ""] = /bull:runaway: \d+ MiB, mostly waiting jobs.*: mufakat (.*)/.exec(status) ?? [];
    expect(await run(command)).toMatch(/deleted \d{2,} waiting jobs/);
    await eventually(
      () =>
        client
          .queue("orders")
          .publish(1)
          .catch(() => false),
      awaiting("a publish"),
    );
    expect(load.errors).toEqual([]);
  }, 400_000);

  // Rule J10.
  test("a bound stops a runaway producer, and nothing else", async () => {
    await using stage = await smallCluster(1, 400);
    const { cluster, client, app, run } = stage;
    await run("jobs bound --max-bytes 20000000");
    await cluster.kill("node1");
    cluster.startNode("node1");
    await cluster.ready("node1");
    expect(await run("jobs bound")).toContain("20000000 bytes");
    const mail = app.queue("mail");
    await using load = steadily(() => Promise.all([client.queue("orders").publish(1), mail.add("job", {})]));
    expect(await runAway(app)).toMatchObject({ code: "limit", message: expect.stringContaining("mufakat jobs bound") });
    expect(await app.queue("runaway").count()).toBe(40);
    expect(await run("status")).toMatch(/Full: job queue bull:runaway: New jobs are refused.*\n.*mufakat jobs bound/);
    expect(await run("jobs purge runaway --events")).toBe("deleted 80 events from bull:runaway\n");
    const { calls } = load;
    await eventually(() => load.calls > calls + 5, { what: "further publishes" });
    expect(load.errors).toEqual([]);
  }, 120_000);

  test("a drain with large results finishes, and their events do not keep the disk full", async () => {
    await using stage = await smallCluster(1, 400);
    const { cluster, client, app } = stage;
    const count = 1_000;
    const queue = app.queue();
    await queue.addBulk(
      Array.from({ length: count }, () => ({ name: "job", data: {}, opts: { removeOnComplete: true } })),
    );
    let completed = 0;
    app.worker(async () => LARGE, { concurrency: 4 }).on("completed", () => completed++);
    await eventually(() => cluster.outputs().includes("oldest events are dropped"), awaiting("the warning"));
    await eventually(
      () => completed === count,
      awaiting(
        () => `the drain, after ${completed} jobs: ${String(app.errors.at(-1))}\n${cluster.outputs().slice(-4_000)}`,
      ),
    );
    await eventually(
      () =>
        client
          .queue("orders")
          .publish(1)
          .catch(() => false),
      awaiting("a publish"),
    );
    expect(app.errors).toEqual([]);
  }, 400_000);
});
