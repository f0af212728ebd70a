// What a move needs from a queue's store, beyond BullMQ's backend. That cannot read a retry's due time, nor write a
// job's attempts or the results of its children.
import type { IQueueBackend, JobJson } from "bullmq";
import { MufakatError } from "../../client/errors.ts";
import type { ChildKind, JobState } from "../../../core/jobs/fields.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { libraryLimits } from "../../limits.ts";

/** The lists of unfinished jobs, in the order in which their jobs run. BullMQ 5 kept a paused queue's jobs apart. */
export const LISTS = ["active", "paused", "waiting", "prioritized", "delayed", "waiting-children"] as const;
export type List = (typeof LISTS)[number];

export type Meta = Readonly<Record<string, string>>;

export interface MetaChange {
  readonly set?: Meta;
  readonly isPaused?: boolean;
  readonly remove?: readonly string[];
}

export interface StoredJob {
  readonly json: JobJson;
  /** A job whose lock has ended is `waiting`. */
  readonly state: JobState;
  /** When a delayed job is due, or when the job finished or began to wait for children. */
  readonly atMs: number;
  /** The timestamp as the store has it. It tells the job from a later one with the same id. */
  readonly stamp: string;
  readonly hasLogs: boolean;
  readonly hasChildren: boolean;
  /** Set if the job holds its deduplication id. A `ttlMs` of 0 lasts until it finishes. */
  readonly hold: { readonly ttlMs: number; readonly successor: Successor | undefined } | undefined;
}

/** The job that `keepLastIfActive` keeps back. */
export type Successor = Pick<JobJson, "id" | "name" | "data" | "opts">;

export interface Child {
  /** `PREFIX:QUEUE:ID` */
  readonly key: string;
  readonly kind: ChildKind;
  /** The result as JSON, or the reason of an ignored failure. */
  readonly value: string;
}

export interface WholeJob extends StoredJob {
  readonly logs: readonly string[];
  readonly children: readonly Child[];
}

export interface Drop {
  readonly id: string;
  /** It is empty for a listed id that has no job. */
  readonly stamp: string;
  /** The most unprocessed children that the job may have. Its copy would not wait for a further one. */
  readonly maxPending: number;
}

export interface StoredScheduler {
  readonly id: string;
  /** Its latest job has the id `repeat:ID:NEXT_MS`. */
  readonly nextMs: number;
  /** The fields of its hash in Redis. */
  readonly fields: Readonly<Record<string, string>>;
}

/** Every write can be repeated, and none emits a job's event or releases a parent. Only a paused queue takes a `put`. */
export interface Store {
  readonly kind: "redis" | "mufakat";
  readonly backend: IQueueBackend;
  /** Only Redis counts the move's writes. */
  writeCount?: number;
  /** @throws if the store cannot take part in a move */
  prepare(): Promise<void>;
  /** Sets fields, pauses or resumes the queue, and then removes fields. Redis does all of that or nothing. */
  changeMeta(change: MetaChange): Promise<void>;
  /** Whether the store has lost a confirmed write of this move. A cluster cannot. */
  hasLostWrites?(): Promise<boolean>;
  /** Whether the queue has ever had a job. */
  wasUsed(): Promise<boolean>;
  /** Reads the first of the jobs, and as many more as fit into an answer. */
  read(ids: readonly string[]): Promise<(StoredJob | undefined)[]>;
  /** @returns why the store could never keep the job */
  objection(job: WholeJob): string | undefined;
  /** Stores each job whose id is free, in order. @returns for each job the limit that refused it, if any */
  put(jobs: readonly StoredJob[]): Promise<(Error | undefined)[]>;
  /** Gives a stored job its logs, children and deduplication id. @returns the limit that refused them, if any */
  putParts(job: WholeJob): Promise<Error | undefined>;
  /** Removes each job that is as described, and has no lock. */
  drop(jobs: readonly Drop[]): Promise<void>;
  readScheduler(id: string): Promise<StoredScheduler | undefined>;
  /** Stores the scheduler without a job, if its id is free. @returns the limit that refused it, if any */
  putScheduler(scheduler: StoredScheduler): Promise<Error | undefined>;
  /** Removes the scheduler, but not its job. */
  dropScheduler(id: string): Promise<void>;
}

/** Reads a page of ids, in the order in which their jobs run. */
export async function listIds({ backend }: Store, list: List | "repeat", start: number): Promise<string[]> {
  const [ids = []] = await backend.getRanges([list as JobState], start, start + libraryLimits.maxMovedJobs - 1, true);
  return inRunningOrder(list, ids);
}

export interface ListedIds {
  readonly list: List | "repeat";
  readonly ids: readonly string[];
}

/** Reads the lists in one call, because a job that becomes due changes its list. Each list ends at `maxJobs`. */
export async function listAllIds({ backend }: Store, lists: readonly (List | "repeat")[]): Promise<ListedIds[]> {
  const ranges = await backend.getRanges(lists as JobState[], 0, limits.maxJobs - 1, true);
  return lists.map((list, at) => ({ list, ids: inRunningOrder(list, ranges[at] ?? []) }));
}

function inRunningOrder(list: List | "repeat", ids: string[]): string[] {
  return list === "active" || list === "paused" || list === "waiting" ? ids.toReversed() : ids;
}

export async function countJobs({ backend }: Store, lists: readonly (List | "repeat")[]): Promise<number> {
  return (await backend.getCounts(lists as JobState[])).reduce((sum, count) => sum + count, 0);
}

/** Reads jobs in portions that fit into memory. */
export async function* readJobs(
  store: Store,
  ids: readonly string[],
): AsyncGenerator<{ jobs: StoredJob[]; missing: string[] }> {
  for (let start = 0; start < ids.length;) {
    const asked = ids.slice(start, start + libraryLimits.maxMovedJobs);
    const found = await store.read(asked);
    start += found.length;
    const missing = asked.filter((_, at) => at < found.length && found[at] === undefined);
    yield { jobs: found.filter((job) => job !== undefined), missing };
  }
}

export async function readParts({ backend }: Store, job: StoredJob): Promise<WholeJob> {
  const { id } = job.json;
  const logs = job.hasLogs ? (await backend.getJobLogs(id, 0, -1, true)).logs : [];
  if (!job.hasChildren) return { ...job, logs, children: [] };
  const { processed, ignored, failed, unprocessed } = await backend.getDependencies(id, {});
  // On Redis, BullMQ omits a list whose read has failed.
  if (!processed || !ignored || !failed || !unprocessed) {
    throw new MufakatError("no_connection", `The children of ${backend.toKey(id)} could not be read. Move again.`);
  }
  const children = [
    ...Object.entries(processed).map(([key, value]): Child => ({
      key,
      kind: "processed",
      value: JSON.stringify(value),
    })),
    ...Object.entries(ignored).map(([key, value]): Child => ({ key, kind: "ignored", value: String(value) })),
    ...failed.map((key): Child => ({ key, kind: "failed", value: "" })),
    ...unprocessed.map((key): Child => ({ key, kind: "unprocessed", value: "" })),
  ];
  return { ...job, logs, children };
}

export function resumedEarly({ backend }: Store): MufakatError {
  const message = `The queue ${backend.qualifiedName} was resumed during its move. Stop what resumes it, and call moveJobs again.`;
  return new MufakatError("bad_request", message);
}
