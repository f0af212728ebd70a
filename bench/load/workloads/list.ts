import type { Workload } from "../rounds/workload.ts";
import { batchWorkloads } from "./batches.ts";
import { cacheWorkloads } from "./cache/workloads.ts";
import { sickNodeWorkloads } from "./failover/sick-node.ts";
import { failoverWorkloads } from "./failover/workloads.ts";
import { idleWorkloads } from "./idle.ts";
import { jobFillWorkloads } from "./job-fill.ts";
import { jobSearchGroups } from "./job-search/workloads.ts";
import { jobWorkloads } from "./jobs.ts";
import { ledgerWorkloads } from "./ledger.ts";
import { lockGroups } from "./locks.ts";
import { fillWorkloads } from "./messages/fills.ts";
import { replicaChangeWorkload } from "./messages/replica-change.ts";
import { messageWorkloads, redisStoreWorkloads, sqsWorkloads } from "./messages/workloads.ts";
import { mixedWorkloads } from "./mixed/crowd.ts";
import { serverlessWorkloads } from "./serverless.ts";
import { storeGrowthWorkloads } from "./stores/growth.ts";
import { storeWorkloads } from "./stores/workloads.ts";
import { tagWorkloads } from "./tags/workloads.ts";
import { topicWorkloads } from "./topics.ts";

function eachAlone(workloads: readonly Workload[]): Workload[][] {
  return workloads.map((workload) => [workload]);
}

/** The workloads of a group share their servers, which stop before the next group starts. */
const GROUPS: readonly (readonly Workload[])[] = [
  ...lockGroups,
  ...eachAlone(messageWorkloads),
  sqsWorkloads,
  fillWorkloads,
  [replicaChangeWorkload],
  ...eachAlone(topicWorkloads),
  storeWorkloads,
  storeGrowthWorkloads,
  jobWorkloads,
  ...eachAlone(jobFillWorkloads),
  batchWorkloads,
  ...jobSearchGroups,
  serverlessWorkloads,
  redisStoreWorkloads,
  ...eachAlone(cacheWorkloads),
  mixedWorkloads,
  tagWorkloads,
  ...eachAlone(ledgerWorkloads),
  idleWorkloads,
  failoverWorkloads,
  ...eachAlone(sickNodeWorkloads),
];

export const WORKLOAD_NAMES: readonly string[] = GROUPS.flat().map(({ name }) => name);

/** The named workloads, in their groups. */
export function workloadGroups(names: readonly string[]): Workload[][] {
  return GROUPS.map((group) => group.filter(({ name }) => names.includes(name))).filter((group) => group.length > 0);
}
