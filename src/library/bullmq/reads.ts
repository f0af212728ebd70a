import { Buffer } from "node:buffer";
import type { DependenciesOpts, IQueueBackend, JobJson, JobType } from "bullmq";
import { toIntegerIfSet, toLimit, toNonNegativeInteger } from "../../api/job-options/numbers.ts";
import { toPriority } from "../../api/job-options/stored.ts";
import { type ChildKind, CHILD_KINDS, JOB_STATES, type JobState, MAX_MS } from "../../core/jobs/fields.ts";
import type { ListSubject } from "../../core/jobs/listing-fields.ts";
import type { AnswerOf } from "../../core/jobs/queries.ts";
import { limits } from "../../core/kernel/limits.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { readClientList } from "./client-list.ts";
import { toJobJson, decodeText } from "./convert.ts";
import { isOutage } from "./errors.ts";
import { type Listed, toRanks, toJobState } from "./listing.ts";
import { parseJobKey, type RemoteQueue } from "./remote-queue.ts";
import { pause, RETRY_MS } from "./session.ts";

export type Dependencies = Awaited<ReturnType<IQueueBackend["getDependencies"]>>;
type Child = readonly [key: string, value: string];

/** The size of a page of `getDependencies`, as in BullMQ. */
const DEFAULT_CHILDREN = 20;

const CURSOR_NAMES = {
  processed: "nextProcessedCursor",
  ignored: "nextIgnoredCursor",
  failed: "nextFailedCursor",
  unprocessed: "nextUnprocessedCursor",
} as const;

/** The methods that read jobs and queues. */
export class Reads {
  private wanted: { readonly ids: string[]; readonly jobs: Promise<(JobJson | undefined)[]> } | undefined;

  constructor(
    private readonly queue: RemoteQueue,
    private readonly backend: Pick<IQueueBackend, "forQueue" | "getJobSchedulersCount">,
  ) {}

  /** BullMQ's `getJobs` calls this for all jobs of a list at once, so simultaneous calls are merged into one read. */
  async getJobData(jobId: string): Promise<JobJson | undefined> {
    const id = String(jobId);
    if (Buffer.byteLength(id) > limits.maxJobIdBytes) return undefined;
    if (this.wanted === undefined) {
      const ids: string[] = [];
      this.wanted = { ids, jobs: Promise.resolve().then(() => ((this.wanted = undefined), this.readJobs(ids))) };
    }
    const index = this.wanted.ids.push(id) - 1;
    return (await this.wanted.jobs)[index];
  }

  async getState(jobId: string): Promise<JobState | "unknown"> {
    return (await this.queue.query({ type: "state", queue: this.queue.name, id: String(jobId) })).state ?? "unknown";
  }

  async isJobInState(state: string, jobId: string): Promise<boolean> {
    return (await this.getState(jobId)) === toJobState(state);
  }

  /**
   * Only `waitUntilFinished` sets `returnValue`. That caller does not handle a rejection, which would end the process.
   * So with `returnValue`, this method retries during an outage, and returns any other error as status -1.
   */
  async isFinished(jobId: string, returnValue = false): Promise<number | [number, string]> {
    if (!returnValue) return (await this.readOutcome(jobId))[0];
    for (const { signal } = this.queue.session; ; await pause(RETRY_MS, signal)) {
      try {
        return await this.readOutcome(jobId);
      } catch (error) {
        if (signal.aborted || !isOutage(error)) return [-1, messageOf(error)];
      }
    }
  }

  private async readOutcome(jobId: string): Promise<[status: number, value: string]> {
    const { state, value } = await this.queue.query({ type: "state", queue: this.queue.name, id: String(jobId) });
    const status = state === undefined ? -1 : ["completed", "failed"].indexOf(state) + 1;
    return [
      status,
      status < 0 ? `Missing key for job ${this.queue.toKey(jobId)}. isFinished` : (decodeText(value) ?? "null"),
    ];
  }

  async getJobLogs(
    jobId: string,
    start: number,
    end: number,
    asc: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    const { items, total } = await this.queue.list({ type: "logs", id: String(jobId) }, toRanks(start, end, asc));
    return { logs: items.map(({ value }) => decodeText(value)), count: total };
  }

  async getDeduplicationJobId(id: string): Promise<string | null> {
    return (await this.queue.query({ type: "deduplication", queue: this.queue.name, id: String(id) })).jobId ?? null;
  }

  async getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    const dueBeforeMs = toIntegerIfSet(delayedTimestamp);
    const { counts } = await this.queue.query({ type: "counts", queue: this.queue.name, dueBeforeMs, priorities: [] });
    const schedulers = types.includes("repeat") ? await this.backend.getJobSchedulersCount() : 0;
    return types.map((type) => {
      const state = toJobState(type);
      return state === undefined ? (type === "repeat" ? schedulers : 0) : counts[state];
    });
  }

  async getCountsPerPriority(wanted: number[]): Promise<number[]> {
    const priorities = wanted.map(toPriority);
    const answer = await this.queue.query({
      type: "counts",
      queue: this.queue.name,
      dueBeforeMs: undefined,
      priorities,
    });
    // No job has a negative or fractional priority.
    return answer.priorities.map((count, at) => (priorities[at] === Number(wanted[at] || 0) ? count : 0));
  }

  async getRanges(types: JobType[], start = 0, end = 1, asc = false): Promise<[string][]> {
    const range = toRanks(start, end, asc);
    const states = JOB_STATES.filter((state) => types.some((type) => toJobState(type) === state));
    const lists = await this.queue.lists({ type: "jobs", states }, range);
    const idsOf = async (type: JobType): Promise<string[]> => {
      if (type === "repeat") return (await this.queue.list({ type: "schedulers" }, range)).items.map(({ id }) => id);
      const state = toJobState(type);
      if (state === undefined) return [];
      const ids = lists[states.indexOf(state)]?.items.map(({ id }) => id) ?? [];
      // BullMQ reverses the ids of these two states, because they are lists in Redis. Reversing them here undoes that.
      return asc && (state === "waiting" || state === "active") ? ids.reverse() : ids;
    };
    return (await Promise.all(types.map(idsOf))) as [string][];
  }

  async getMetrics(state: "completed" | "failed", start = 0, end = -1): Promise<[string[], string[], number]> {
    const { count, previousMs, previousCount, points } = await this.queue.query({
      type: "metrics",
      queue: this.queue.name,
      state,
    });
    const range = toRanks(start, end);
    const data = points.slice(range.start, range.end === -1 ? undefined : range.end + 1);
    return [[count, previousMs, previousCount].map(String), data.map(String), points.length];
  }

  /** BullMQ parses the text of Redis's `CLIENT LIST`. */
  async getClientList(): Promise<string[]> {
    return [await readClientList((query) => this.queue.query(query), this.queue.name)];
  }

  async isMaxed(): Promise<boolean> {
    return (await this.settings()).isMaxed;
  }

  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    return (await this.settings(Number.isNaN(maxJobs) ? MAX_MS : toLimit(maxJobs) || undefined)).limitedMs;
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    return Object.fromEntries((await this.settings()).meta.map(({ name, value }) => [name, value]));
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const { meta } = await this.settings();
    return fields.map((field) => meta.find(({ name }) => name === field)?.value ?? null);
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMetaFields([field]))[0] ?? null;
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return (await this.getQueueMetaField(field)) !== null;
  }

  async getDependencyCounts(jobId: string, types: string[]): Promise<number[]> {
    const lists = await this.queue.lists(childrenSubject(jobId, CHILD_KINDS), toRanks(1, 0));
    return types.map((kind) => lists[CHILD_KINDS.indexOf(kind as ChildKind)]?.total ?? 0);
  }

  async getProcessedChildrenValues(jobId: string): Promise<Record<string, string>> {
    return Object.fromEntries((await this.children(jobId, "processed")).items);
  }

  async getIgnoredChildrenFailures(jobId: string): Promise<Record<string, string>> {
    return Object.fromEntries((await this.children(jobId, "ignored")).items);
  }

  /**
   * A cursor is the sequence number of a page's last child, or 0 after the last page. If `opts` names no kind of child,
   * all children are returned.
   */
  async getDependencies(jobId: string, opts: DependenciesOpts = {}): Promise<Dependencies> {
    const paged = CHILD_KINDS.filter((kind) => opts[kind]);
    if (paged.length === 0) {
      const lists = await this.queue.lists(childrenSubject(jobId, CHILD_KINDS), toRanks());
      return Object.fromEntries(
        CHILD_KINDS.map((kind, at) => [kind, formatChildren(kind, this.toChildren(lists[at]?.items))]),
      );
    }
    const entriesOf = async (kind: ChildKind): Promise<[string, unknown][]> => {
      const after = toNonNegativeInteger(opts[kind]?.cursor);
      const count = toNonNegativeInteger(opts[kind]?.count) || DEFAULT_CHILDREN;
      const { items, total } = await this.queue.list(childrenSubject(jobId, [kind], after), toRanks(0, count - 1));
      return [
        [kind, formatChildren(kind, this.toChildren(items))],
        [CURSOR_NAMES[kind], count < total ? (items.at(-1)?.sequence ?? 0) : 0],
      ];
    };
    return Object.fromEntries((await Promise.all(paged.map(entriesOf))).flat());
  }

  /** @param key is `toKey` of `ID:processed` or `ID:dependencies`, the only two keys that BullMQ passes */
  async paginate(
    key: string,
    { start, end, fetchJobs }: { start: number; end: number; fetchJobs?: boolean },
  ): ReturnType<IQueueBackend["paginate"]> {
    const kind = key.endsWith(":processed") ? "processed" : "unprocessed";
    const jobId = key.slice(this.queue.qualifiedName.length + 1, key.lastIndexOf(":"));
    const { items, total } = await this.children(jobId, kind, start, end);
    const jobs = (fetchJobs ? items : []).map(([child]) => {
      const { queueName, id } = parseJobKey(child);
      return this.backend.forQueue(queueName).getJobData(id);
    });
    return {
      cursor: "0",
      items: items.map(([id, value]) => (kind === "processed" ? { id, v: JSON.parse(value) as unknown } : { id })),
      total,
      jobs: (await Promise.all(jobs)).filter((job) => job !== undefined),
    };
  }

  private settings(max?: number): Promise<AnswerOf<"settings">> {
    return this.queue.query({ type: "settings", queue: this.queue.name, max });
  }

  private toChildren(items: Listed["items"] = []): Child[] {
    return items.map(({ id, value }) => [`${this.queue.prefix}:${id}`, decodeText(value)]);
  }

  private async children(
    jobId: string,
    kind: ChildKind,
    start?: number,
    end?: number,
  ): Promise<{ items: Child[]; total: number }> {
    const { items, total } = await this.queue.list(childrenSubject(jobId, [kind]), toRanks(start, end));
    return { items: this.toChildren(items), total };
  }

  private async readJobs(wanted: readonly string[]): Promise<(JobJson | undefined)[]> {
    const jobs: (JobJson | undefined)[] = [];
    while (jobs.length < wanted.length) {
      const ids = wanted.slice(jobs.length, jobs.length + limits.maxJobsPerStep);
      const answer = await this.queue.query({ type: "jobs", queue: this.queue.name, ids });
      jobs.push(...answer.jobs.map((view) => view && toJobJson(this.queue.prefix, view)));
    }
    return jobs;
  }
}

function childrenSubject(jobId: string, kinds: readonly ChildKind[], after = 0): ListSubject {
  return { type: "children", id: String(jobId), kinds, after };
}

function formatChildren(kind: ChildKind, children: readonly Child[]): unknown {
  if (kind === "ignored") return Object.fromEntries(children);
  if (kind === "processed") return Object.fromEntries(children.map(([key, value]) => [key, JSON.parse(value)]));
  return children.map(([key]) => key);
}
