/** Requests to the job queues of the prefix `bull`, without BullMQ. */
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { jobCommands } from "../../../src/core/jobs/batch.ts";
import type { JobCommand } from "../../../src/core/jobs/commands.ts";
import type { NewJob } from "../../../src/core/jobs/fields.ts";
import { type JobQuery, jobQuery } from "../../../src/core/jobs/queries.ts";
import { encode } from "../../../src/core/machine/variants.ts";

export function add(queue: string, job: Partial<NewJob> = {}): JobCommand {
  const wallMs = Date.now();
  const empty = Buffer.from("{}");
  const plain = { queue, id: "", name: "", data: empty, options: empty, timestamp: wallMs, delayMs: 0, priority: 0 };
  return { type: "add", wallMs, jobs: [{ ...plain, lifo: false, waitsForChildren: false, ...job } as NewJob] };
}

export function setScheduler(queue: string): JobCommand {
  const wallMs = Date.now();
  const empty = Buffer.from("{}") as Uint8Array;
  const template = { name: "", data: empty, details: empty, options: empty, priority: 0, lifo: false };
  return { type: "setScheduler", queue, id: "s", wallMs, nextMs: wallMs, ...template } as JobCommand;
}

export function claim(queue: string, token = "t"): JobCommand {
  const unset = { worker: undefined, limiter: undefined, groups: undefined };
  return { type: "claim", queue, wallMs: Date.now(), claim: { tokens: [token], lockMs: 30_000, ...unset } };
}

/** Ends a job that {@link claim} has taken. */
export function finish(queue: string, id: string, state: "completed" | "failed", value = "null"): JobCommand {
  const end = { state, value: Buffer.from(value) as Uint8Array, attempts: 1, metricsPoints: 0 };
  return { type: "finish", queue, id, token: "t", wallMs: Date.now(), ...end } as JobCommand;
}

/** The input of `jobs.execute`. */
export function commands(...all: JobCommand[]): { key_prefix: string; commands: string } {
  return { key_prefix: "bull", commands: encode(jobCommands, all).toBase64() };
}

/** The input of `jobs.ask`. */
export function queryInput(asked: JobQuery): { key_prefix: string; question: string } {
  return { key_prefix: "bull", question: encode(jobQuery, asked).toBase64() };
}

/** Adds the first job of a queue, and fails it. */
export function failingJob(queue: string, name: string, reason: string): ReturnType<typeof commands> {
  return commands(add(queue, { name }), claim(queue), finish(queue, "1", "failed", reason));
}

export async function failJob(cluster: Cluster, queue: string, name: string, reason: string): Promise<void> {
  await cluster.call("jobs.execute", failingJob(queue, name, reason));
}
