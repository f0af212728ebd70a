import { BenchCluster } from "../clusters/bench-cluster.ts";
import { drivePairs } from "../clusters/pairs.ts";
import type { System } from "../clusters/system.ts";
import { OUR_TIMES } from "../compare/contenders.ts";
import { failOver } from "../compare/failovers.ts";
import type { Run } from "../drive.ts";
import { HttpConnection } from "../http-connection.ts";
import { idleUsage } from "../idle.ts";
import { cpuSecondsOf, untilQuiet } from "../machine.ts";
import { bodyOf } from "../queue/contender.ts";
import { alternate, type Rounds } from "../rounds.ts";
import { ratioByRound, type Summary, summarize } from "../samples.ts";
import { finalRate, rateBySecond, secondsToFullSpeed } from "./cold-start.ts";
import { driveInside } from "./inside.ts";

export type Both<Value> = readonly [before: Value, after: Value];

export interface VersionsEffort extends Rounds {
  readonly outstanding: readonly number[];
  /** The number of fail-overs and cold starts. */
  readonly samples: number;
  readonly coldSeconds: number;
  readonly queues: number;
}

/** One figure of both versions. */
export interface Change {
  readonly what: string;
  readonly before: Summary;
  readonly after: Summary;
  /** After divided by before, sample by sample. */
  readonly ratio: Summary;
}

/** Idle nodes rest for this many turns' time, and are then watched for as long. */
const IDLE_TURNS = 4;

function changeOf<Sample>(what: string, samples: Both<readonly Sample[]>, read: (sample: Sample) => number): Change {
  const [before, after] = [samples[0].map(read), samples[1].map(read)];
  return { what, before: summarize(before), after: summarize(after), ratio: ratioByRound(after, before) };
}

function runChanges(what: string, runs: Both<Run[]>): Change[] {
  return [
    changeOf(`${what}: pairs/s`, runs, (run) => run.perSecond),
    changeOf(`${what}: p99 ms`, runs, (run) => run.p99Ms),
  ];
}

async function start(systems: Both<System>, stack: AsyncDisposableStack): Promise<Both<BenchCluster>> {
  return [stack.use(await BenchCluster.start(systems[0], 3)), stack.use(await BenchCluster.start(systems[1], 3))];
}

async function turns<Version, Result>(
  [before, after]: Both<Version>,
  effort: Rounds,
  load: (version: Version, seconds: number) => Promise<Result>,
): Promise<Both<Result[]>> {
  const rivals = {
    before: (seconds: number) => load(before, seconds),
    after: (seconds: number) => load(after, seconds),
  };
  const results = await alternate(rivals, effort);
  return [results.get("before") ?? [], results.get("after") ?? []];
}

export async function insideChanges(systems: Both<System>, effort: Rounds): Promise<Change[]> {
  await using stack = new AsyncDisposableStack();
  const runs = await turns(await start(systems, stack), effort, async (cluster, seconds) => {
    const run = await driveInside(cluster, seconds);
    await untilQuiet(cluster.pids, effort.seconds);
    return run;
  });
  return runChanges("inside the leader, 64 outstanding", runs);
}

/** Each sample starts a new cluster, which has the machine to itself. */
export async function coldChanges(systems: Both<System>, { samples, coldSeconds }: VersionsEffort): Promise<Change[]> {
  const starts = await turns(systems, { warmSeconds: 0, rounds: samples, seconds: coldSeconds }, async (system) => {
    await using cluster = await BenchCluster.start(system, 3);
    const rates = await rateBySecond(cluster, coldSeconds);
    console.log(`  ${system === systems[0] ? "before" : "after"}, pairs by second: ${rates.join(" ")}`);
    return rates;
  });
  return [
    changeOf("cold start: final pairs/s", starts, finalRate),
    changeOf("cold start: seconds to 90 % of that", starts, secondsToFullSpeed),
  ];
}

export async function httpChanges(systems: Both<System>, effort: VersionsEffort): Promise<Change[]> {
  await using stack = new AsyncDisposableStack();
  const clusters = await start(systems, stack);
  const changes: Change[] = [];
  for (const outstanding of effort.outstanding) {
    const warmSeconds = changes.length === 0 ? effort.warmSeconds : 0;
    const runs = await turns(clusters, { ...effort, warmSeconds }, async (cluster, seconds) => {
      const cpuBefore = await cpuSecondsOf(cluster.pids);
      let requests = 0;
      const run = await drivePairs(cluster, "all nodes", outstanding, seconds, () => (requests += 2));
      // A snapshot that outlasts the turn counts towards its processor time.
      await untilQuiet(cluster.pids, seconds);
      return { ...run, cpuMicros: (1e6 * ((await cpuSecondsOf(cluster.pids)) - cpuBefore)) / requests };
    });
    const what = `HTTP, ${outstanding} outstanding`;
    changes.push(
      ...runChanges(what, runs),
      changeOf(`${what}: CPU µs per request, all nodes`, runs, (run) => run.cpuMicros),
    );
  }
  return changes;
}

/** Watches both versions at once. The samples are the three nodes, the leader first. */
export async function idleChanges(systems: Both<System>, effort: VersionsEffort): Promise<Change[]> {
  await using stack = new AsyncDisposableStack();
  const clusters = await start(systems, stack);
  const seconds = IDLE_TURNS * effort.seconds;
  const watch = async (cluster: BenchCluster): ReturnType<typeof idleUsage> => {
    const leader = await cluster.leader();
    await Bun.sleep(seconds * 1000);
    return idleUsage([...cluster.pids.slice(leader), ...cluster.pids.slice(0, leader)], seconds);
  };
  const changes: Change[] = [];
  for (const queues of [0, effort.queues]) {
    await Promise.all(clusters.map((cluster) => fillQueues(cluster, queues)));
    const nodes = await Promise.all([watch(clusters[0]), watch(clusters[1])]);
    const what = `idle node, ${queues.toLocaleString("en-US")} queues`;
    changes.push(
      changeOf(`${what}: % of a core`, nodes, (node) => node.cpuPercent),
      changeOf(`${what}: resident MiB`, nodes, (node) => node.residentMiB),
      changeOf(`${what}: private MiB`, nodes, (node) => node.privateMiB),
    );
  }
  return changes;
}

/** Publishes one message to each of `count` queues. */
async function fillQueues(cluster: BenchCluster, count: number): Promise<void> {
  let next = 0;
  const publish = async (client: number): Promise<void> => {
    const { host, clientPort } = cluster.place(client % cluster.places.length);
    const connection = await HttpConnection.open(host, clientPort);
    while (next < count) {
      const reply = await connection.request("POST", `/queue/idle-${next++}`, bodyOf(100));
      if (reply.status !== 200) throw new Error(`publish: ${reply.status} ${reply.body}`);
    }
    connection.close();
  };
  await Promise.all(Array.from({ length: Math.min(count, 64) }, (_, client) => publish(client)));
}

export async function failoverChanges(systems: Both<System>, { samples }: VersionsEffort): Promise<Change[]> {
  await using stack = new AsyncDisposableStack();
  let sample = 0;
  const gaps = await turns(await start(systems, stack), { warmSeconds: 0, rounds: samples, seconds: 0 }, (cluster) =>
    failOver(cluster, OUR_TIMES.electionMs, "kill -9", sample++),
  );
  return [changeOf("fail-over after kill -9: ms", gaps, (gapMs) => gapMs)];
}
