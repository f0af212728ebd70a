import * as bullmq from "bullmq";
import type { JobJson, JobsOptions, RedisQueueBackend } from "bullmq";
import { libraryLimits } from "../../limits.ts";
import { writesLost } from "./lost-writes.ts";
import { NOT_PAUSED, SCRIPTS, WRITES_LOST } from "./redis-scripts.ts";
import {
  type Drop,
  type MetaChange,
  resumedEarly,
  type Store,
  type StoredJob,
  type StoredScheduler,
  type WholeJob,
} from "./store.ts";

/** What the script `read` says about a job. */
interface Placement extends Pick<StoredJob, "stamp" | "state" | "hasLogs" | "hasChildren"> {
  readonly score: string;
  readonly ttlMs?: number;
  readonly successor?: { readonly id?: string; readonly name: string; readonly data: string; readonly opts: string };
}

/** A job's key is `PREFIX:QUEUE:ID`, so these ids would name keys that BullMQ keeps for the queue. */
const RESERVED_ID = /^(0:|(de|dn|metrics):)/;

/** A queue on Redis. BullMQ itself reads each job, so the move's check of a copy fails if the format changes. */
export class RedisStore implements Store {
  readonly kind = "redis";
  writeCount = 0;

  constructor(readonly backend: RedisQueueBackend) {}

  async prepare(): Promise<void> {
    const client = await this.backend.client;
    for (const [name, lua] of Object.entries(SCRIPTS))
      client.defineCommand(`mufakat:${name}`, { numberOfKeys: 1, lua });
  }

  async changeMeta({ set = {}, isPaused, remove = [] }: MetaChange): Promise<void> {
    await this.run("changeMeta", { set, isPaused, remove });
  }

  async hasLostWrites(): Promise<boolean> {
    return (await this.send("read", { ids: [] })) === WRITES_LOST;
  }

  async wasUsed(): Promise<boolean> {
    return Boolean(await (await this.backend.client).get(this.backend.toKey("id")));
  }

  async read(ids: readonly string[]): Promise<(StoredJob | undefined)[]> {
    const reply = await this.run("read", { ids, maxBytes: String(libraryLimits.maxMovedBytes) });
    const placements = JSON.parse(String(reply)) as Placement[];
    return Promise.all(placements.map((placement, at) => this.readJob(ids[at] ?? "", placement)));
  }

  objection({ json: { id } }: WholeJob): string | undefined {
    const isReserved = Object.hasOwn(this.backend.keys, id) || RESERVED_ID.test(id);
    return isReserved ? "On Redis, BullMQ uses this id for itself. Add the job again under another id." : undefined;
  }

  async put(jobs: readonly StoredJob[]): Promise<undefined[]> {
    const input = jobs.map(({ json, state, atMs }) => ({
      id: json.id,
      state,
      score: String(state === "prioritized" ? json.priority : atMs),
      fields: jobFields(json),
    }));
    await this.run("put", input);
    return jobs.map(() => undefined);
  }

  async putParts({ json, logs, children, hold }: WholeJob): Promise<undefined> {
    const later = hold?.successor;
    const successor =
      later && flatten({ jid: later.id, name: later.name, data: later.data, opts: shorten(later.opts) });
    const held = hold && { id: json.deduplicationId, ttlMs: String(hold.ttlMs), successor };
    await this.run("putParts", { id: json.id, logs, children, hold: held });
  }

  async drop(jobs: readonly Drop[]): Promise<void> {
    await this.run("drop", jobs);
  }

  async readScheduler(id: string): Promise<StoredScheduler | undefined> {
    const [fields, next] = (await this.backend.getJobScheduler(id)) as [string[] | null, string | null];
    return next ? { id, nextMs: Number(next), fields: bullmq.array2obj(fields ?? []) } : undefined;
  }

  async putScheduler({ id, nextMs, fields }: StoredScheduler): Promise<undefined> {
    await this.run("putScheduler", { id, nextMs: String(nextMs), fields: flatten(fields) });
  }

  async dropScheduler(id: string): Promise<void> {
    await this.run("dropScheduler", { id });
  }

  private async readJob(id: string, { score, ttlMs, successor, ...rest }: Placement): Promise<StoredJob | undefined> {
    const json = rest.stamp === "" ? undefined : await this.backend.getJobData(id);
    if (json === undefined) return undefined;
    // Older versions of BullMQ store no id for a successor, the duplicate that `keepLastIfActive` has put aside.
    const later = successor && { id: `after-${id}`, ...successor, opts: bullmq.Job.optsFromJSON(successor.opts) };
    return {
      ...rest,
      json: { ...json, id, delay: json.delay || 0, priority: json.priority || 0 },
      atMs: rest.state === "prioritized" ? 0 : Math.floor(Number(score) / (rest.state === "delayed" ? 4096 : 1)),
      hold: ttlMs === undefined || ttlMs === 0 ? undefined : { ttlMs: Math.max(ttlMs, 0), successor: later },
    };
  }

  private async run(script: keyof typeof SCRIPTS, input: unknown): Promise<unknown> {
    const reply = await this.send(script, input);
    if (reply === WRITES_LOST) throw writesLost([this]);
    if (reply === NOT_PAUSED) throw resumedEarly(this);
    return reply;
  }

  private async send(script: keyof typeof SCRIPTS, input: unknown): Promise<unknown> {
    const client = await this.backend.client;
    const inputs = [this.backend.toKey(""), JSON.stringify(input), this.writeCount];
    const reply: unknown = await client.runCommand(`mufakat:${script}`, inputs);
    // Every write raises the expected count by at least one. If it only followed the replies, writes in flight during a
    // loss could bring Redis's counter back up and hide the loss.
    if (typeof reply === "number" && reply > 0) this.writeCount = Math.max(this.writeCount + 1, reply);
    return reply;
  }
}

function jobFields(job: JobJson): string[] {
  return flatten({
    name: job.name,
    data: job.data,
    opts: shorten(job.opts),
    timestamp: job.timestamp,
    delay: job.delay,
    priority: job.priority,
    progress: job.progress === 0 ? undefined : JSON.stringify(job.progress),
    ats: job.attemptsStarted || undefined,
    atm: job.attemptsMade || undefined,
    stc: job.stalledCounter || undefined,
    processedOn: job.processedOn,
    finishedOn: job.finishedOn,
    pb: job.processedBy,
    rjk: job.repeatJobKey,
    deid: job.deduplicationId,
    returnvalue: job.returnvalue,
    failedReason: job.failedReason,
    stacktrace: job.stacktrace,
    defa: job.deferredFailure,
    parentKey: job.parentKey,
    parent: job.parent && JSON.stringify(job.parent),
  });
}

/** BullMQ's scripts know some options only by their short names. */
function shorten(options: JobsOptions): string {
  const short = new Map<string, string>(Object.entries(bullmq.optsEncodeMap));
  const entries = Object.entries(options).map(([name, value]) => [short.get(name) ?? name, value]);
  return JSON.stringify(Object.fromEntries(entries));
}

/** Lists a hash as `[name, value, name, value, ...]`, the form that `HSET` takes. */
function flatten(fields: Readonly<Record<string, string | number | undefined>>): string[] {
  return Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : [name, String(value)]));
}
