/** BullMQ's own Queue and Worker. The contenders differ only in the backend. */
import { structuredBody } from "../clients/body.ts";
import { latencyOf, rateOf, type Tally } from "../clients/closed-loop.ts";
import { driven, type DriverName } from "../clients/driven.ts";
import type { JobSetup, JobStore } from "../drivers/jobs.ts";
import { startPostgres } from "../peers/postgres.ts";
import { redisPorts } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Sample, warmedBy, type Workload } from "../rounds/workload.ts";
import { ourPorts } from "../servers/mufakat.ts";

const data = structuredBody(100);

const PORTS: Record<JobStore, (stage: Stage) => Promise<number[]>> = {
  mufakat: ourPorts,
  redis: (stage) => redisPorts(stage, "always"),
  postgres: async (stage) => [await stage.once("PostgreSQL", () => startPostgres(stage))],
};

/** The rate of work that was timed as a whole, and so has no latencies. */
export function wholeRate(tallies: readonly Tally[]): Sample {
  const { value, operations } = rateOf(tallies);
  return { value, operations };
}

export function wholeMs(tallies: readonly Tally[]): Sample {
  const { value, operations } = rateOf(tallies);
  return { value: (1000 * operations) / value, operations };
}

function contenders(
  driver: DriverName,
  countOn: (stage: Stage) => number,
  sample: (tallies: readonly Tally[]) => Sample,
): Contender[] {
  const loadOn = (store: JobStore): Load => {
    const setup = async (stage: Stage): Promise<JobSetup> => ({
      store,
      data,
      count: countOn(stage),
      ports: await PORTS[store](stage),
    });
    return driven({ driver, variant: store, setup, sample });
  };
  return [
    ours("", loadOn("mufakat")),
    peer("Redis, appendfsync always", loadOn("redis"), { needs: ["redis-server"] }),
    peer("PostgreSQL, synchronous_commit", loadOn("postgres"), { needs: ["postgres"] }),
  ];
}

const oneWorker = contenders("jobs.circulate", () => 1, rateOf);

function workload(name: string, title: string, unit: Workload["unit"], all: readonly Contender[]): Workload {
  return { name, title, unit, warmOperations: 100_000, contenders: warmedBy(oneWorker, all) };
}

export const jobWorkloads: readonly Workload[] = [
  workload("jobs", "64 jobs circulating", "/s", oneWorker),
  workload(
    "job-workers",
    "64 jobs circulating, four Workers",
    "/s",
    contenders("jobs.circulate", () => 4, rateOf),
  ),
  workload(
    "job-backlog",
    "draining 5,000 jobs",
    "/s",
    contenders("jobs.drain", (stage) => stage.sized(5_000), wholeRate),
  ),
  workload(
    "job-burst",
    "starting 300 jobs in 300 free slots",
    "ms",
    contenders("jobs.burst", (stage) => stage.sized(300), wholeMs),
  ),
  workload(
    "job-latency",
    "from add to start, at 20 jobs a second",
    "ms",
    contenders("jobs.trickle", () => 20, latencyOf),
  ),
];
