// Sends a flow that exceeds one command (rule J9).
import { randomUUID } from "node:crypto";
import { messageOf, MufakatError } from "../client/errors.ts";
import type { JobCommand } from "../../core/jobs/commands.ts";
import type { NewJob } from "../../core/jobs/fields.ts";
import type { JobResult, ResultOf } from "../../core/jobs/results.ts";
import { limits } from "../../core/kernel/limits.ts";
import { expected } from "./remote-queue.ts";
import { forBullmq, isUnsupported, overLimit } from "./errors.ts";

/**
 * All commands join the link at once, so the flow keeps its place among the producer's calls. After a failed part, the
 * shard refuses the later ones, and the first `collect` drops the earlier ones.
 */
export async function addInParts(
  execute: (command: JobCommand) => Promise<JobResult>,
  parts: readonly (readonly NewJob[])[],
): Promise<ResultOf<"added">["jobs"]> {
  const all = parts.flat();
  if (all.length > limits.maxLargeFlowJobs) throw overLimit("maxLargeFlowJobs");
  const bytes = all.reduce((sum, { name, data, options }) => sum + name.length + data.length + options.length, 0);
  if (bytes > limits.maxLargeFlowBytes) throw overLimit("maxLargeFlowBytes");

  const key = { queue: all[0]?.queue ?? "", flow: randomUUID() };
  const wallMs = Date.now();
  const attempt = { command: "addJob" };
  const staging = Promise.allSettled(
    parts.map(async (jobs, index) => {
      const isLast = index === parts.length - 1;
      expected("count", await execute({ type: "stage", ...key, index, isLast, wallMs, jobs }), attempt);
    }),
  );
  const results = parts.map(async (_, index) =>
    expected("added", await execute({ type: "collect", ...key, index }), attempt),
  );
  try {
    return (await Promise.all(results)).flatMap(({ jobs }) => jobs);
  } catch (cause) {
    const errors = (await staging).flatMap((part) => (part.status === "rejected" ? [part.reason as MufakatError] : []));
    const error = errors.find(({ outcome }) => outcome === "unknown") ?? errors[0];
    if (isUnsupported(error)) throw overLimit(all.length > limits.maxFlowJobs ? "maxFlowJobs" : "maxJobRequestBytes");
    const message = `The cluster has accepted the flow, but its results did not arrive. ${messageOf(cause)}`;
    throw error ?? forBullmq(new MufakatError("outcome_unknown", message, { cause, outcome: "unknown" }), false);
  }
}
