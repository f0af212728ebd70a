// Converts between BullMQ's jobs and options and those of the job table.
import { Buffer } from "node:buffer";
import type { JobJson, JobsOptions, ParentKeys, RateLimiterOptions } from "bullmq";
import {
  type GroupLimits,
  type JobKey,
  type JobView,
  type NewJob,
  type ParentLink,
  type RateLimit,
} from "../jobs/fields.ts";
import { limits } from "../kernel/limits.ts";
import { acrossPrefixes, overLimit, refusal } from "./errors.ts";
import { effectiveDelay, isOn, parseOptions, stringifyOptions } from "./job-options.ts";
import { toThreshold, whole } from "./numbers.ts";
import type { GroupOptions } from "./options.ts";

const MAX_PRIORITY = 2 ** 31;
const FAILURE_FLAGS = { fail: "fpof", continue: "cpof", ignore: "idof", remove: "rdof" } as const;
const ON_FAILURE = ["fail", "continue", "ignore", "remove"] as const;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export function priorityOf(value: number | undefined): number {
  return whole(value, MAX_PRIORITY);
}

/** @throws {MufakatError} if the text is too large for a job */
export function bytesOf(text: string): Uint8Array {
  const bytes = Buffer.from(text);
  if (bytes.length > limits.maxJobBytes) throw overLimit("maxJobBytes");
  return bytes;
}

export function jsonOf(value: unknown): Uint8Array {
  return bytesOf(JSON.stringify(value) ?? "null");
}

export function textOf(bytes: Uint8Array): string;
export function textOf(bytes: Uint8Array | undefined): string | undefined;
export function textOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes && decoder.decode(bytes);
}

export function rateOf(limiter: RateLimiterOptions | undefined): RateLimit | undefined {
  const max = toThreshold(limiter?.max);
  // A window opens with its first job, so a `max` of 0 admits one.
  return max === undefined ? undefined : { max: max || 1, durationMs: whole(Math.abs(limiter?.duration ?? 0)) };
}

export function groupLimitsOf(group: GroupOptions | undefined): GroupLimits | undefined {
  const concurrency = whole(group?.concurrency) || undefined;
  // Groups do not exist on Redis. Their limits round down, and 0 is no limit.
  const rate = group?.limit?.max ? rateOf({ ...group.limit, max: whole(group.limit.max) }) : undefined;
  return (concurrency ?? rate) === undefined ? undefined : { concurrency, rate };
}

export function groupOf({ group }: JobsOptions): NewJob["group"] {
  return group ? { id: String(group.id ?? ""), limits: groupLimitsOf(group) } : undefined;
}

/**
 * @param queueKey `PREFIX:QUEUE`
 * @throws if the queue has another prefix, or none
 */
export function relativeOf(prefix: string, queueKey: string, id: string | undefined): JobKey {
  const colon = String(queueKey).lastIndexOf(":");
  if (colon < 0) throw refusal("missingParent", { command: "addJob", parentKey: `${queueKey}:${id}` });
  if (queueKey.slice(0, colon) !== prefix) throw acrossPrefixes(prefix, queueKey.slice(0, colon));
  return { queue: queueKey.slice(colon + 1), id: String(id) };
}

export function keyOf(prefix: string, { queue, id }: JobKey): string {
  return `${prefix}:${queue}:${id}`;
}

export function newJobOf(prefix: string, queue: string, job: JobJson, waitsForChildren = false): NewJob {
  const { opts, parent } = job;
  const { deduplication } = opts;
  const name = String(job.name ?? "");
  const data = bytesOf(job.data);
  const options = bytesOf(stringifyOptions(opts));
  if (Buffer.byteLength(name) + data.length + options.length > limits.maxJobBytes) throw overLimit("maxJobBytes");
  return {
    queue,
    id: job.id || "",
    name,
    data,
    options,
    timestamp: whole(job.timestamp),
    delayMs: whole(effectiveDelay(opts, waitsForChildren)),
    priority: priorityOf(opts.priority),
    lifo: isOn(opts.lifo),
    waitsForChildren,
    parent: parent && {
      ...relativeOf(prefix, parent.queueKey, parent.id),
      onFailure: ON_FAILURE.find((kind) => parent[FAILURE_FLAGS[kind]]) ?? "wait",
    },
    group: groupOf(opts),
    scheduler: job.repeatJobKey ? String(job.repeatJobKey) : undefined,
    deduplication: deduplication
      ? {
          id: String(deduplication.id),
          ttlMs: whole(deduplication.ttl),
          extend: isOn(deduplication.extend),
          replace: isOn(deduplication.replace),
          reschedule: isOn(deduplication.reschedule),
          keepLastIfActive: isOn(deduplication.keepLastIfActive),
        }
      : undefined,
  };
}

/** An upper bound on the job's encoding. A UTF-16 unit has at most three bytes. */
export function sizeOf({ queue, id, name, data, options, parent, group, scheduler, deduplication }: NewJob): number {
  const texts = [queue, id, parent?.queue, parent?.id, group?.id, scheduler, deduplication?.id];
  const units = texts.reduce((sum, text) => sum + (text?.length ?? 0), 0);
  return Buffer.byteLength(name) + data.length + options.length + 3 * units + 100;
}

export function jobJsonOf(prefix: string, view: JobView): JobJson {
  const { id, parent, timestamp } = view;
  const opts = parseOptions(textOf(view.options));
  if (view.scheduler !== undefined && "repeat" in opts) {
    // The table chose the due time, which ends the id, after the options were written.
    opts.jobId = id;
    opts.delay = whole(Number(id.slice(id.lastIndexOf(":") + 1)) - timestamp);
  }
  const json: { [Name in keyof JobJson]: JobJson[Name] | undefined } = {
    id,
    name: view.name,
    data: textOf(view.data),
    opts,
    progress: view.progress === undefined ? 0 : (JSON.parse(textOf(view.progress)) as JobJson["progress"]),
    delay: view.delayMs,
    priority: view.priority,
    timestamp,
    attemptsStarted: view.attemptsStarted,
    attemptsMade: view.attemptsMade,
    stalledCounter: view.stalls,
    processedOn: view.processedOn,
    finishedOn: view.finishedOn,
    processedBy: view.processedBy,
    repeatJobKey: view.scheduler,
    deduplicationId: view.deduplicationId,
    returnvalue: textOf(view.returnValue),
    failedReason: textOf(view.failedReason),
    stacktrace: textOf(view.stacktrace),
    deferredFailure: view.deferredFailure,
    parentKey: parent && keyOf(prefix, parent),
    parent: parent && parentKeysOf(prefix, parent),
  };
  return json as JobJson;
}

function parentKeysOf(prefix: string, { queue, id, onFailure }: ParentLink): ParentKeys {
  const keys: ParentKeys = { id, queueKey: `${prefix}:${queue}` };
  if (onFailure !== "wait") keys[FAILURE_FLAGS[onFailure]] = true;
  return keys;
}

export interface Failure {
  readonly failedReason: Uint8Array | undefined;
  readonly stacktrace: Uint8Array | undefined;
}

/** Cuts the reason and keeps the latest stack traces. Otherwise a job with a huge error could not fail. */
export function failureOf(fields: { failedReason?: unknown; stacktrace?: string } | undefined): Failure {
  if (fields === undefined) return { failedReason: undefined, stacktrace: undefined };
  // JSON has at most six bytes for a character.
  const max = Math.floor(limits.maxJobNoteBytes / 7);
  let { stacktrace } = fields;
  if (stacktrace !== undefined && stacktrace.length > max) {
    const traces = (JSON.parse(stacktrace) as unknown[]).slice(-10);
    stacktrace = JSON.stringify(traces.map((trace) => String(trace).slice(0, max / 10)));
  }
  return {
    failedReason: bytesOf(String((fields.failedReason as string | undefined) ?? null).slice(0, max)),
    stacktrace: stacktrace === undefined ? undefined : bytesOf(stacktrace),
  };
}
