import type { Prng } from "../../../src/core/kernel/prng.ts";
import { cachedValues } from "./cached-values.ts";
import { campaigns } from "./campaigns.ts";
import { deadlocks } from "./deadlocks.ts";
import { fences } from "./fences.ts";
import { holds } from "./holds.ts";
import type { WorkloadKind } from "./kind.ts";
import { leases } from "./leases.ts";
import { caretakers } from "./messages/caretakers.ts";
import { consumers } from "./messages/consumers.ts";
import { publishers } from "./messages/publishers.ts";
import { multiLocks } from "./multi-locks.ts";
import { permitCycles } from "./permit-cycles.ts";
import { queues } from "./queues.ts";
import { reads } from "./reads.ts";
import { retries } from "./retries.ts";
import { permits } from "./semaphores.ts";
import { sessions } from "./sessions.ts";
import { sqsConsumers, sqsSenders } from "./sqs/scenarios.ts";

/** The subsystems that clients can exercise. */
export const loads = [
  "locks",
  "queues",
  "jobs",
  "cache",
  "sqs",
  "pipelines",
  "push",
  "drain",
  "rate-limits",
  "tags",
  "topics",
  "stores",
  "python",
] as const;
export type Load = (typeof loads)[number];

const kinds: Readonly<Record<Load, readonly WorkloadKind[]>> = {
  locks: [
    ...[holds, sessions, leases, fences, retries, deadlocks, queues, reads],
    ...[multiLocks, permits, permitCycles, campaigns],
  ],
  queues: [publishers, consumers, caretakers],
  // BullMQ drives these: see jobs.ts and bursts/bursts.ts.
  jobs: [],
  cache: [cachedValues],
  sqs: [sqsSenders, sqsConsumers],
  // These have their own clients, which a restore replaces: see pipelines/pipelines.ts.
  pipelines: [],
  // See services.ts for these five.
  topics: [],
  stores: [],
  push: [],
  drain: [],
  "rate-limits": [],
  // See tags.ts.
  tags: [],
  // See libraries.ts.
  python: [],
};

/**
 * Draws a load, and then one of its scenarios by weight. In a single draw, the many scenarios of locks would crowd out the
 * two of SQS.
 *
 * @returns undefined if none of the loads has scenarios
 */
export function drawScenario(chosen: readonly Load[], prng: Prng): WorkloadKind | undefined {
  const candidates = chosen.map((load) => kinds[load]).filter((scenarios) => scenarios.length > 0);
  if (candidates.length === 0) return undefined;
  return prng.pick(prng.pick(candidates).flatMap((kind) => Array.from({ length: kind.weight }, () => kind)));
}
