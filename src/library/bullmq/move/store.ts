// What a move needs from a queue's store in addition to BullMQ's backend interface. That interface cannot read a
// retry's due time, or write a job's attempts or the results of its children.
import type { IQueueBackend, JobJson } from "bullmq";
import { MufakatError } from "../../client/errors.ts";
import type { ChildKind, JobState } from "../../../core/jobs/fields.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { libraryLimits } from "../../limits.ts";

/**
 * The lists of unfinished jobs, in the order in which their jobs run. BullMQ 5 kept a paused queue's jobs in `paused`.
 */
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
  /** An active job whose lock has expired is reported as `waiting`. */
  readonly state: JobState;
  /** When a delayed job is due, or when the job finished or began to wait for children. */
  readonly atMs: number;
  /** The job's timestamp exactly as stored. It distinguishes the job from a later one with the same id. */
  readonly stamp: string;
  readonly hasLogs: boolean;
  readonly hasChildren: boolean;
  /** Set if the job currently owns its deduplication id. A `ttlMs` of 0 means until the job finishes. */
  readonly hold: { readonly ttlMs: number; readonly successor: Successor | undefined } | undefined;
}

/** A duplicate that `keepLastIfActive` has put aside, to be added when the active job has finished. */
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
  /** The job's expected `stamp`. Empty for an id that is in a list although its job no longer exists. */
  readonly stamp: string;
  /**
   * The job is not removed if it has more unprocessed children than this, because its copy would not wait for a new
   * child.
   */
  readonly maxPending: number;
}

export interface StoredScheduler {
  readonly id: string;
  /** The due time of the scheduler's latest job, which has the id `repeat:ID:NEXT_MS`. */
  readonly nextMs: number;
  /** The fields of the scheduler's hash in Redis. */
  readonly fields: Readonly<Record<string, string>>;
}

/**
 * One queue's storage, as a move sees it. Every write is idempotent, and none emits a job event or unblocks a parent
 * job. The `put` methods work only on a paused queue.
 */
export interface Store {
  readonly kind: "redis" | "mufakat";
  readonly backend: IQueueBackend;
  /** How many writes of moves the store has confirmed. Only Redis counts them, to detect lost writes. */
  writeCount?: number;
  /** @throws if the store cannot take part in a move */
  prepare(): Promise<void>;
  /** Sets fields, pauses or resumes the queue, and then removes fields. Redis does all of that or nothing. */
  changeMeta(change: MetaChange): Promise<void>;
  /** Whether the store has lost a confirmed write of this move. A mufakat cluster cannot lose one. */
  hasLostWrites?(): Promise<boolean>;
  /** Whether the queue has ever had a job. */
  wasUsed(): Promise<boolean>;
  /** Reads as many of the jobs as fit into one reply, in order, and always at least the first. */
  read(ids: readonly string[]): Promise<(StoredJob | undefined)[]>;
  /** @returns why this store cannot hold the job, or undefined if it can */
  objection(job: WholeJob): string | undefined;
  /** Stores each job whose id is free, in order. @returns for each job the limit that refused it, if any */
  put(jobs: readonly StoredJob[]): Promise<(Error | undefined)[]>;
  /** Gives a stored job its logs, children and deduplication id. @returns the limit that refused them, if any */
  putParts(job: WholeJob): Promise<Error | undefined>;
  /** Removes each job that still matches its {@link Drop} and is not locked. */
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

/** Reads the lists in one call, because a job that becomes due changes its list. Each list is cut off at `maxJobs`. */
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
    const batchIds = ids.slice(start, start + libraryLimits.maxMovedJobs);
    const found = await store.read(batchIds);
    start += found.length;
    const missing = batchIds.filter((_, at) => at < found.length && found[at] === undefined);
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
