import type { Workload } from "../rounds/workload.ts";
import { cacheWorkloads } from "./cache/workloads.ts";
import { failoverWorkloads } from "./failover/workloads.ts";
import { idlePushWorkload, idleWorkloads } from "./idle.ts";
import { jobFillWorkloads } from "./job-fill.ts";
import { jobWorkloads } from "./jobs.ts";
import { ledgerWorkloads } from "./ledger.ts";
import { lockWorkloads } from "./locks.ts";
import { messageWorkloads, redisStoreWorkloads, sqsWorkloads } from "./messages/workloads.ts";
import { mixedWorkloads } from "./mixed/crowd.ts";
import { nodeWorkloads } from "./on-node.ts";
import { pythonWorkload } from "./python.ts";
import { serverlessWorkloads } from "./serverless.ts";
import { tagWorkloads } from "./tags/workloads.ts";

/** The workloads of a group share their servers, which stop before the next group starts. */
const GROUPS: readonly (readonly Workload[])[] = [
  lockWorkloads,
  [...messageWorkloads, ...sqsWorkloads],
  jobWorkloads,
  jobFillWorkloads,
  serverlessWorkloads,
  [...nodeWorkloads, pythonWorkload],
  redisStoreWorkloads,
  [...cacheWorkloads, ...mixedWorkloads],
  tagWorkloads,
  ledgerWorkloads,
  idleWorkloads,
  [idlePushWorkload],
  failoverWorkloads,
];

export const WORKLOAD_NAMES: readonly string[] = GROUPS.flat().map(({ name }) => name);

/** The named workloads, in their groups. */
export function workloadGroups(names: readonly string[]): Workload[][] {
  return GROUPS.map((group) => group.filter(({ name }) => names.includes(name))).filter((group) => group.length > 0);
}
