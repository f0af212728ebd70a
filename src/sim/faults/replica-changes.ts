import type { Prng } from "../../core/kernel/prng.ts";
import type { ReplicaCount } from "../../core/kernel/replica-count.ts";
import type { Scheduler } from "../scheduler.ts";
import type { Administrator } from "../workloads/administrator.ts";
import { FaultSchedule } from "./fault-schedule.ts";

const FRACTION_OF_RUNS = 0.3;
/**
 * The mean interval between changes. Replicas start to move a second after a change, so some changes interrupt the
 * previous one and others let it finish.
 */
const MEAN_MS = 2_000;
const COUNTS: readonly ReplicaCount[] = [3, 5, "all"];

/**
 * In some runs, makes the operator change the shard's replica count repeatedly, until the returned schedule is stopped.
 */
export function changeReplicas(
  scheduler: Scheduler,
  administrator: Administrator,
  random: Prng,
): FaultSchedule | undefined {
  if (!random.chance(FRACTION_OF_RUNS)) return undefined;
  const schedule = new FaultSchedule(scheduler, random);
  schedule.every(MEAN_MS, () => administrator.setReplicas(random.pick(COUNTS)));
  return schedule;
}
