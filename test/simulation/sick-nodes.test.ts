/** One node or one client of a simulated cluster misbehaves. The other clients must keep their service. */
import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { describe, expect, test } from "bun:test";
import { lowerMedian } from "../../src/node/engine/sync-times.ts";
import { success } from "../support/cluster/node-client.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { add, commands } from "../support/jobs/sample-jobs.ts";
import { NO_SKEW } from "../support/preloads/skewed-clock.ts";
import { variedSeed } from "../support/seed.ts";
import { bothWays, Topology } from "../support/simulated/topology.ts";

const QUEUES = Array.from({ length: 16 }, (_, at) => `orders-${at}`);
const FLAGS = ["--heartbeat-ms", "100", "--election-timeout-ms", "500"];
const PACE_MS = 200;
const HOUR_MS = 3_600_000;

interface Service {
  readonly errors: string[];
  /** The median latency of the slowest queue or lock. */
  readonly medianMs: number;
}

/** Publishes to every shard and takes a lock, through each of the nodes in turn. It lasts `ms` of virtual time. */
async function use(cluster: ProcessCluster, ids: readonly string[], ms: number): Promise<Service> {
  const errors: string[] = [];
  const latencies = new Map<string, number[]>();
  const calls: Promise<void>[] = [];
  const call = async (id: string, subject: string, path: string, body?: object): Promise<void> => {
    const startMs = performance.now();
    const { status } = await cluster.client(id).call("POST", path, { body });
    if (status !== 200) errors.push(`${status} from ${id} for ${path}`);
    latencies.set(subject, [...(latencies.get(subject) ?? []), performance.now() - startMs]);
  };
  for (let round = 0; round < ms / PACE_MS; round++) {
    const queue = QUEUES[round % QUEUES.length]!;
    for (const id of ids) calls.push(call(id, queue, `/queue/${queue}`, { round }));
    const id = ids[round % ids.length]!;
    calls.push(call(id, "lock", `/lock/${crypto.randomUUID()}?ttl=1`));
    await Bun.sleep(PACE_MS);
  }
  await Promise.all(calls);
  return { errors, medianMs: Math.max(...[...latencies.values()].map(lowerMedian)) };
}

async function statusOf(cluster: ProcessCluster, id: string) {
  type Status = { unfit_to_lead?: { reason: string; message: string }; groups: { leader: string; term: number }[] };
  const status = success(await cluster.client(id).call<Status>("GET", "/cluster?detail=all&consistency=local"));
  return {
    ...status,
    leaders: new Set(status.groups.map(({ leader }) => leader)),
    terms: status.groups.map(({ term }) => term),
  };
}

test("a node with a slow disk leads nothing until it has recovered", () =>
  simulate(variedSeed(1), async () => {
    const launcher = simulatedLauncher();
    await using cluster = await ProcessCluster.start({ size: 3, launcher, flags: FLAGS });
    const sick = await cluster.leader();
    const others = cluster.others(sick);
    await use(cluster, others, 8_000);
    const healthy = await use(cluster, others, 10_000);

    launcher.slowDisk(sick, 40);
    expect((await use(cluster, others, 10_000)).errors).toEqual([]);
    const { terms } = await statusOf(cluster, sick);
    const degraded = await use(cluster, others, 20_000);
    expect(degraded.errors).toEqual([]);
    expect(degraded.medianMs / healthy.medianMs).toBeLessThan(1.5);
    const status = await statusOf(cluster, sick);
    expect(status.terms).toEqual(terms);
    expect(status.unfit_to_lead).toEqual({
      reason: "slow_disk",
      message: expect.stringMatching(/takes 4\d ms to sync/),
    });
    expect(await cluster.client(sick).metrics()).toContain('mufakat_unfit_to_lead{reason="slow_disk"} 1\n');

    launcher.slowDisk(sick, 0);
    await use(cluster, others, 10_000);
    expect((await statusOf(cluster, sick)).leaders).not.toContain(sick);
    await use(cluster, others, 12_000);
    expect((await statusOf(cluster, sick)).leaders).toContain(sick);
  }));

test.each(["a leader's link", "the link between two followers", "one direction of a link"])(
  "requests through every node succeed while %s is cut",
  (what) =>
    simulate(variedSeed(2), async () => {
      await using cluster = await ProcessCluster.start({ size: 3, launcher: simulatedLauncher(), flags: FLAGS });
      const leader = await cluster.leader();
      const [one = "", other = "", third = ""] = what.includes("followers")
        ? [...cluster.others(leader), leader]
        : [leader, ...cluster.others(leader)];
      await use(cluster, cluster.ids, 8_000);
      const healthy = await use(cluster, cluster.ids, 7_000);

      cluster.blockOneWay(one, other);
      if (!what.includes("direction")) cluster.blockOneWay(other, one);
      expect((await use(cluster, cluster.ids, 10_000)).errors).toEqual([]);
      const degraded = await use(cluster, cluster.ids, 10_000);
      expect(degraded.errors).toEqual([]);
      expect(degraded.medianMs / healthy.medianMs).toBeLessThan(1.5);
      expect((await statusOf(cluster, third)).leaders).toEqual(new Set([third]));
      expect((await statusOf(cluster, other)).unfit_to_lead?.message).toBe(`its link to ${one} is cut`);
    }),
);

const blamedIn = (status: string) => status.match(/^\S+(?= is unhealthy and avoids leading)/gm) ?? [];

// Rule R10.
test.each([
  ["paused", 2_000, 8_000],
  ["cut off", 2_000, 8_000],
  ["cut off", 1_500, 25_000],
  ["paused", 9_000, 20_000],
])("a node that is %s for %d ms in every %d gets no shard back until that has ended", (how, lapseMs, everyMs) =>
  simulate(variedSeed(4), async () => {
    await using topology = await Topology.start(3);
    const { cluster } = topology;
    const lapse = async (): Promise<void> => {
      if (how === "paused") cluster.signal("node2", "SIGSTOP");
      else cluster.partition(["node2"], ["node1", "node3"]);
      await Bun.sleep(lapseMs);
      cluster.signal("node2", "SIGCONT");
      cluster.heal();
      await Bun.sleep(everyMs - lapseMs);
    };
    for (let count = 0; count < 2; count++) await lapse();
    const { terms } = await statusOf(cluster, "node1");
    for (let count = 0; count < 10; count++) await lapse();
    expect((await statusOf(cluster, "node1")).terms).toEqual(terms);
    expect(blamedIn(await topology.status())).toEqual(["node2"]);

    await Bun.sleep(80_000);
    expect((await statusOf(cluster, "node1")).leaders).toContain("node2");
  }),
);

test.each([
  [2_000, 8_000],
  [5_000, 25_000],
])("a link that is cut for %d ms in every %d keeps the leadership away from both its ends", (lapseMs, everyMs) =>
  simulate(variedSeed(7), async () => {
    await using topology = await Topology.start(3);
    const { cluster } = topology;
    for (let count = 0; count < 12; count++) {
      await topology.cut(bothWays(["node1", "node2"]), lapseMs);
      cluster.heal();
      await Bun.sleep(everyMs - lapseMs);
      if (count >= 5) expect((await statusOf(cluster, "node3")).leaders).toEqual(new Set(["node3"]));
    }
  }),
);

test.each([1, 2, 3, 4, 5])("packet loss at one node is blamed on it, and it leads nothing (seed %d)", (seed) =>
  simulate(variedSeed(seed), async ({ random }) => {
    await using topology = await Topology.start(3);
    const { cluster, launcher } = topology;
    let isOver = false;
    // TCP sends a lost segment again after 200 ms, and doubles that wait for each further loss of it or its ack.
    const lose = async (from: string, to: string): Promise<void> => {
      while (!isOver) {
        await Bun.sleep(random.int(500));
        const lift = launcher.stall(from, to);
        let waitMs = 200;
        do await Bun.sleep(waitMs);
        while (random.chance(0.36) && (waitMs *= 2) < 3_000);
        lift();
      }
    };
    const losses = ["node1", "node3"].flatMap((other) => [lose("node2", other), lose(other, "node2")]);
    // The first losses may cut one link for seconds and spare the other, and then that link is blamed.
    await Bun.sleep(30_000);
    const blamed = new Set<string>();
    for (let second = 0; second < 120; second++) {
      await Bun.sleep(1_000);
      for (const id of cluster.ids) if ((await statusOf(cluster, id)).unfit_to_lead) blamed.add(id);
    }
    const { leaders } = await statusOf(cluster, "node1");
    isOver = true;
    await Promise.all(losses);
    expect(blamed).toEqual(new Set(["node2"]));
    expect(leaders).toEqual(new Set(["node1", "node3"]));
  }),
);

test.each([
  [3, "SIGTERM"],
  [3, "SIGKILL"],
  [5, "SIGTERM"],
  [5, "SIGSTOP"],
] as const)(
  "when %d nodes go down in turn by %s, no other turns unready, and each gets its shards back",
  (size, signal) =>
    simulate(variedSeed(5), async () => {
      await using topology = await Topology.start(size);
      const { cluster } = topology;
      const leaders = new Set((await statusOf(cluster, "node1")).groups.slice(1).map(({ leader }) => leader));
      for (const id of [...cluster.ids, ...cluster.ids]) {
        const load = use(cluster, cluster.others(id), 6_000);
        cluster.signal(id, signal);
        await load;
        await cluster.kill(id);
        cluster.startNode(id);
        await cluster.ready(id);
        await Bun.sleep(8_000);
        if (leaders.has(id)) expect((await statusOf(cluster, id)).leaders).toContain(id);
      }
      expect(cluster.nodes.map(({ output }) => output).join()).not.toMatch(/is not ready|avoids leading/);
    }),
);

test("a wrong clock is named in the status, the log and a metric until it is corrected", () =>
  simulate(variedSeed(6), async () => {
    await using topology = await Topology.start(3);
    const { cluster, launcher } = topology;
    const skewOf = async (id: string) =>
      Number(/^mufakat_clock_skew_seconds (.*)$/m.exec(await cluster.client(id).metrics())?.[1]);
    launcher.clockOf("node2").set({ ...NO_SKEW, wallMs: 600_000 });
    await Bun.sleep(11_000);
    expect((await topology.status()).match(/^.* clock is [^:]*/gm)).toEqual([
      "node2's clock is 600 s ahead of the other nodes'",
    ]);
    expect(cluster.node("node2").output).toContain("clock is 600 s ahead");
    expect(await skewOf("node2")).toBeCloseTo(600, 1);
    expect(await skewOf("node1")).toBeCloseTo(0, 1);

    launcher.clockOf("node2").set(NO_SKEW);
    await Bun.sleep(6_000);
    expect(await topology.status()).not.toContain("clock");
  }));

describe.each([
  ["ahead", 2 * HOUR_MS],
  ["behind", -2 * HOUR_MS],
])("a node whose clock is two hours %s", (_, wallMs) => {
  async function startWithWrongClock(): Promise<Topology> {
    const topology = await Topology.start(3);
    topology.launcher.clockOf("node2").set({ ...NO_SKEW, wallMs });
    await Bun.sleep(1_000);
    return topology;
  }

  async function post<Body>({ cluster }: Topology, id: string, path: string, body: object = {}): Promise<Body> {
    return success(await cluster.client(id).call<Body>("POST", path, { body }));
  }

  const claim = async (topology: Topology, id: string, wait = 0) =>
    (await post<{ jobs: { name: string }[] }>(topology, id, "/job-queue/mail/claim", { wait, max: 9 })).jobs.map(
      ({ name }) => name,
    );

  test.each([
    ["node1", "node2"],
    ["node2", "node1"],
  ])("keeps the delay of a job that is added through %s and claimed through %s", (adder, claimer) =>
    simulate(variedSeed(7), async () => {
      await using topology = await startWithWrongClock();
      await post(topology, adder, "/job-queue/mail/jobs", { name: "in an hour", delay: 3_600 });
      await post(topology, adder, "/job-queue/mail/jobs", { name: "soon", delay: 5 });
      expect(await claim(topology, claimer)).toEqual([]);
      expect(await claim(topology, claimer, 10)).toEqual(["soon"]);
    }),
  );

  test("keeps the majority's time while another node is down", () =>
    simulate(variedSeed(8), async () => {
      await using topology = await startWithWrongClock();
      await topology.cluster.kill("node3");
      await Bun.sleep(70_000);
      const times = [];
      for (const id of ["node1", "node2"]) {
        const { id: job } = await post<{ id: string }>(topology, id, "/job-queue/mail/jobs");
        const read = topology.cluster.client(id).call<{ added_at_ms: number }>("GET", `/job-queue/mail/jobs/${job}`);
        times.push(success(await read).added_at_ms);
      }
      for (const atMs of times) expect(Math.abs(atMs - Date.now())).toBeLessThan(5_000);
    }));

  test("fires no schedule early", () =>
    simulate(variedSeed(9), async () => {
      await using topology = await Topology.start(3);
      const client = topology.cluster.client("node1");
      const schedule = (queue: string, cron: string) =>
        client.call("PUT", `/queue/${queue}/schedules/s`, { body: { cron, data: 1 } });
      const inAnHour = new Date(Date.now() + HOUR_MS);
      for (const queue of QUEUES)
        success(await schedule(queue, `${inAnHour.getUTCMinutes()} ${inAnHour.getUTCHours()} * * *`));
      topology.launcher.clockOf("node2").set({ ...NO_SKEW, wallMs });
      await Bun.sleep(10_000);
      for (const queue of QUEUES) {
        expect(success(await client.call<{ ready: number }>("GET", `/queue/${queue}/stats`)).ready).toBe(0);
      }
    }));
});

/** Sends the request from several loops without a pause, until the result is disposed of. */
function flood(cluster: ProcessCluster, path: string, body: object) {
  let isOver = false;
  const loops = Array.from({ length: 6 }, async (_, at) => {
    const client = cluster.client(cluster.ids[at % cluster.ids.length]!);
    while (!isOver) await client.call("POST", path, { body });
  });
  return { [Symbol.asyncDispose]: async () => void (await Promise.all([(isOver = true), ...loops])) };
}

test("a client that floods a queue and a job queue meets their bounds, and the others go on", () =>
  simulate(variedSeed(3), async () => {
    await using cluster = await ProcessCluster.start({ size: 3, launcher: simulatedLauncher(), flags: FLAGS });
    const operator = cluster.client("node1");
    const bound = { max_bytes: 200_000 };
    for (const path of ["/queues/defaults", "/job-bound"]) success(await operator.call("PUT", path, { body: bound }));
    await use(cluster, cluster.ids, 8_000);
    const healthy = await use(cluster, cluster.ids, 4_000);

    const data = "x".repeat(2_000);
    await using _messages = flood(cluster, "/queue/runaway", { data });
    await using _jobs = flood(cluster, "/jobs/execute", commands(add("runaway", { data: Buffer.from(data) })));
    const flooded = await use(cluster, cluster.ids, 4_000);
    expect(flooded.errors).toEqual([]);
    // Every write now waits for a sync of the flood, besides its own.
    expect(flooded.medianMs / healthy.medianMs).toBeLessThan(2);
    const { queues } = success(await operator.call<{ queues: { bytes: number }[] }>("GET", "/queues/largest"));
    expect(queues.slice(0, 2)).toMatchObject([{ queue: "bull:runaway" }, { queue: "runaway" }]);
    expect(queues[0]!.bytes).toBeLessThan(1.1 * bound.max_bytes);
  }));
