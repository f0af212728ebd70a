// Converts between BullMQ's jobs and options and those of the job table.
import { Buffer } from "node:buffer";
import type { JobJson, JobsOptions, ParentKeys } from "bullmq";
import { toNonNegativeInteger, toNumber } from "../../api/job-options/numbers.ts";
import { parseOptions, toJobGroup, toPriority } from "../../api/job-options/stored.ts";
import { isOn } from "../client/values.ts";
import { type JobKey, type JobView, type NewJob, type ParentLink } from "../../core/jobs/fields.ts";
import { limits } from "../../core/kernel/limits.ts";
import { acrossPrefixes, overLimit, refusal } from "./errors.ts";
import { stringifyOptions } from "./job-options.ts";

const FAILURE_FLAGS = { fail: "fpof", continue: "cpof", ignore: "idof", remove: "rdof" } as const;
const ON_FAILURE = ["fail", "continue", "ignore", "remove"] as const;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** @throws {MufakatError} if the text is too large for a job */
export function encodeText(text: string): Uint8Array {
  const bytes = Buffer.from(text);
  if (bytes.length > limits.maxJobBytes) throw overLimit("maxJobBytes");
  return bytes;
}

export function encodeJson(value: unknown): Uint8Array {
  return encodeText(JSON.stringify(value) ?? "null");
}

export function decodeText(bytes: Uint8Array): string;
export function decodeText(bytes: Uint8Array | undefined): string | undefined;
export function decodeText(bytes: Uint8Array | undefined): string | undefined {
  return bytes && decoder.decode(bytes);
}

/**
 * @param queueKey `PREFIX:QUEUE`
 * @throws if the queue has another prefix, or none
 */
export function toRelatedKey(prefix: string, queueKey: string, id: string | undefined): JobKey {
  const colon = String(queueKey).lastIndexOf(":");
  if (colon < 0) throw refusal("missingParent", { command: "addJob", parentKey: `${queueKey}:${id}` });
  if (queueKey.slice(0, colon) !== prefix) throw acrossPrefixes(prefix, queueKey.slice(0, colon));
  return { queue: queueKey.slice(colon + 1), id: String(id) };
}

export function formatJobKey(prefix: string, { queue, id }: JobKey): string {
  return `${prefix}:${queue}:${id}`;
}

export function toNewJob(prefix: string, queue: string, job: JobJson, waitsForChildren = false): NewJob {
  const { opts, parent } = job;
  const { deduplication } = opts;
  const name = String(job.name ?? "");
  const data = encodeText(job.data);
  const options = encodeText(stringifyOptions(opts));
  if (Buffer.byteLength(name) + data.length + options.length > limits.maxJobBytes) throw overLimit("maxJobBytes");
  return {
    queue,
    id: job.id || "",
    name,
    data,
    options,
    timestamp: toNonNegativeInteger(job.timestamp),
    delayMs: toNonNegativeInteger(toNumber(opts.delay)),
    priority: toPriority(opts.priority),
    lifo: isOn(opts.lifo, "lifo"),
    waitsForChildren,
    parent: parent && {
      ...toRelatedKey(prefix, parent.queueKey, parent.id),
      onFailure: ON_FAILURE.find((kind) => parent[FAILURE_FLAGS[kind]]) ?? "wait",
    },
    group: toJobGroup(opts),
    scheduler: job.repeatJobKey ? String(job.repeatJobKey) : undefined,
    deduplication: deduplication
      ? {
          id: String(deduplication.id),
          ttlMs: toNonNegativeInteger(deduplication.ttl),
          extend: isOn(deduplication.extend, "deduplication.extend"),
          replace: isOn(deduplication.replace, "deduplication.replace"),
          reschedule: isOn(deduplication.reschedule, "deduplication.reschedule"),
          keepLastIfActive: isOn(deduplication.keepLastIfActive, "deduplication.keepLastIfActive"),
        }
      : undefined,
  };
}

/** An upper bound on the job's encoding. A UTF-16 unit has at most three bytes. */
export function maxEncodedBytes({
  queue,
  id,
  name,
  data,
  options,
  parent,
  group,
  scheduler,
  deduplication,
}: NewJob): number {
  const texts = [queue, id, parent?.queue, parent?.id, group?.id, scheduler, deduplication?.id];
  const units = texts.reduce((sum, text) => sum + (text?.length ?? 0), 0);
  return Buffer.byteLength(name) + data.length + options.length + 3 * units + 100;
}

export function toJobJson(prefix: string, view: JobView): JobJson {
  const { id, parent, timestamp } = view;
  const opts = parseOptions(decodeText(view.options)) as JobsOptions & { computedIn?: string };
  if (view.scheduler !== undefined && "repeat" in opts) {
    delete opts.computedIn;
    // The options were serialized before the cluster chose the due time, so derive `jobId` and `delay` from the job's
    // id, which ends with that time.
    opts.jobId = id;
    opts.delay = toNonNegativeInteger(Number(id.slice(id.lastIndexOf(":") + 1)) - timestamp);
  }
  const json: { [Name in keyof JobJson]: JobJson[Name] | undefined } = {
    id,
    name: view.name,
    data: decodeText(view.data),
    opts,
    progress: view.progress === undefined ? 0 : (JSON.parse(decodeText(view.progress)) as JobJson["progress"]),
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
    returnvalue: decodeText(view.returnValue),
    failedReason: decodeText(view.failedReason),
    stacktrace: decodeText(view.stacktrace),
    deferredFailure: view.deferredFailure,
    parentKey: parent && formatJobKey(prefix, parent),
    parent: parent && toParentKeys(prefix, parent),
  };
  return json as JobJson;
}

function toParentKeys(prefix: string, { queue, id, onFailure }: ParentLink): ParentKeys {
  const keys: ParentKeys = { id, queueKey: `${prefix}:${queue}` };
  if (onFailure !== "wait") keys[FAILURE_FLAGS[onFailure]] = true;
  return keys;
}

export interface Failure {
  readonly failedReason: Uint8Array | undefined;
  readonly stacktrace: Uint8Array | undefined;
}

/**
 * Truncates the reason and keeps only the latest stack traces. Otherwise a huge error would exceed the size limit, and
 * the job could not be marked as failed.
 */
export function encodeFailure(fields: { failedReason?: unknown; stacktrace?: string } | undefined): Failure {
  if (fields === undefined) return { failedReason: undefined, stacktrace: undefined };
  // JSON takes at most six bytes per character, so dividing by seven leaves a margin.
  const max = Math.floor(limits.maxJobNoteBytes / 7);
  let { stacktrace } = fields;
  if (stacktrace !== undefined && stacktrace.length > max) {
    const traces = (JSON.parse(stacktrace) as unknown[]).slice(-10);
    stacktrace = JSON.stringify(traces.map((trace) => String(trace).slice(0, max / 10)));
  }
  return {
    failedReason: encodeText(String((fields.failedReason as string | undefined) ?? null).slice(0, max)),
    stacktrace: stacktrace === undefined ? undefined : encodeText(stacktrace),
  };
}

/** BullMQ's result of a fetch: the job and its id, or else the rate limit's remaining time and the next due time. */
export type NextJob = [job: JobJson | null, id: string | null, limitedMs: number, dueMs: number];
export const NO_JOB: NextJob = [null, null, 0, 0];

export function toNextJob(prefix: string, job: JobView | undefined, limitedMs: number): NextJob {
  return job === undefined ? [null, null, limitedMs, 0] : [toJobJson(prefix, job), job.id, 0, 0];
}
