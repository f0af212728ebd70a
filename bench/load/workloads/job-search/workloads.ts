/** A text search through jobs against Redis with a filter in the client, and what a search costs a busy Worker. */
import type { SearchedJobs } from "../../drivers/job-search.ts";
import { figure } from "../../report/markdown.ts";
import { ours, peer, type Workload } from "../../rounds/workload.ts";
import { busyWorker, searchOnMufakat } from "./mufakat.ts";
import { searchOnRedis } from "./redis.ts";

const JOBS = 300_000;
const waiting: SearchedJobs = { state: "waiting", count: JOBS };

function search(name: string, jobs: SearchedJobs): Workload {
  const needs = ["redis-server"] as const;
  const kind = jobs.state === "delayed" ? "randomly delayed" : jobs.state;
  return {
    name,
    title: `a text search through ${figure(jobs.count)} ${kind} jobs of 1 kB`,
    unit: "ms",
    // Both sizes warm up alike, so that their times can be compared.
    warmOperations: JOBS,
    details: ["riseMiB", "totalRiseMiB"],
    contenders: [
      ours("", searchOnMufakat(jobs)),
      peer("Redis, getJobs and a filter", searchOnRedis("getJobs", jobs), { needs }),
      peer("Redis, ids and pipelined HGET", searchOnRedis("ids", jobs), { needs }),
    ],
  };
}

/** @param backlog enough for several requests of the search, which take up to a second each */
function worker(concurrency: number, backlog: number): Workload {
  const during = ours("during a search", busyWorker(waiting, concurrency, backlog, true));
  const options = { against: during.name };
  return {
    name: `job-search-worker-${concurrency}`,
    title: `a busy Worker with concurrency ${concurrency}, beside ${figure(JOBS)} searched jobs`,
    unit: "/s",
    details: ["searchRate"],
    contenders: [during, ours("without a search", busyWorker(waiting, concurrency, backlog, false), options)],
  };
}

/** Each group fills its own servers. */
export const jobSearchGroups: readonly (readonly Workload[])[] = [
  [search("job-search", waiting), worker(1, 3_000), worker(50, 40_000)],
  [search("job-search-delayed", { state: "delayed", count: JOBS })],
  [search("job-search-tenth", { state: "waiting", count: JOBS / 10 })],
  [search("job-search-delayed-tenth", { state: "delayed", count: JOBS / 10 })],
];
