import { ApiError } from "../../../../../api/errors.ts";
import { JsonText } from "../../../../../api/json-text.ts";
import { shownName } from "../../../../../api/names.ts";
import type { Operation } from "../../../../../api/operation.ts";
import type { JobCommand } from "../../../../../core/jobs/commands.ts";
import { type JobView, splitQueueKey } from "../../../../../core/jobs/fields.ts";
import type { AnswerOf, JobQuery } from "../../../../../core/jobs/queries.ts";
import { decodeJobResults, type JobLimit, type JobResult } from "../../../../../core/jobs/results.ts";
import { versionOf } from "../../../../../core/jobs/version.ts";
import { crc32c } from "../../../../../core/kernel/crc32c.ts";
import { capability } from "../../../../../core/kernel/feature-level.ts";
import { Hash } from "../../../../../core/kernel/hash.ts";
import type { CancelSignal } from "../../../../../core/kernel/interrupt.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { RequestId } from "../../../../../core/queue/types.ts";
import type { NodeClock } from "../../../../io/clocks.ts";
import type { RunContext } from "../../../plumbing/handlers/handler.ts";
import type { ChangeOptions } from "../../queues/backend.ts";
import { changeOptions } from "../../queues/operations/store.ts";
import { randomId } from "../../../plumbing/base/random-id.ts";
import type { JobShards } from "../job-shards.ts";
import { showVersion, stateName } from "./views.ts";

type WithoutQueue<Value> = Value extends { readonly queue: string } ? Omit<Value, "queue"> : Value;
type Command = WithoutQueue<JobCommand>;
type QueueQuery = Extract<JobQuery, { readonly queue: string }>;
type QueueScopedQuery = WithoutQueue<QueueQuery>;

/** The fields that distinguish a client's retry from a new request (rule J12). */
export interface JobRequest extends ChangeOptions {
  readonly fingerprint: number;
}

/** A request without an idempotency key, for a command that the node sends by itself or that is harmless to repeat. */
export const UNKEYED: JobRequest = { fingerprint: 0 };

export interface Receipt {
  readonly result: Exclude<JobResult, { type: "limit" }>;
  /**
   * Data for the reply that was stored with the result. For a retry, `memo` and `lastEvent` come from the request's
   * first execution, as the result does.
   */
  readonly memo: string;
  readonly lastEvent: number;
}

/** @throws {ApiError} */
export function requestOf(
  { name }: Operation,
  input: { readonly request_id?: RequestId | undefined },
  context: RunContext,
  isSettlement = false,
): JobRequest {
  const options = changeOptions(input.request_id, context, isSettlement);
  // Leave out the fields that may differ in a retry: `wait`, and `request_id`, whose `floor` may have risen.
  const essence = { ...input, request_id: undefined, wait: undefined };
  return { ...options, fingerprint: isKeyed(options) ? new RequestHash().text(name).value(essence).finish() : 0 };
}

export function isKeyed({ idempotencyKey, requestId }: ChangeOptions): boolean {
  return idempotencyKey !== undefined || requestId !== undefined;
}

class RequestHash extends Hash {
  override value(value: unknown): this {
    if (value instanceof JsonText) return this.integer(value.bytes.length).integer(crc32c(value.bytes) >>> 0);
    return super.value(typeof value === "number" ? String(value) : value);
  }
}

/** One job queue, as the handlers of the JSON API use it. */
export class JobQueue {
  readonly prefix: string;
  readonly name: string;

  /** @param key `PREFIX:NAME` */
  constructor(
    readonly shards: JobShards,
    readonly clock: NodeClock,
    readonly key: string,
  ) {
    ({ prefix: this.prefix, queue: this.name } = splitQueueKey(key));
  }

  /** A linearizable read: the answer reflects every write that was acknowledged before the call. */
  query<Query extends QueueScopedQuery>(query: Query): Promise<AnswerOf<Query["type"]>> {
    return this.shards.query(this.prefix, this.named(query)) as Promise<AnswerOf<Query["type"]>>;
  }

  /** A local read: the answer may be stale, but it reflects the requests that this node has completed. */
  peek<Query extends QueueScopedQuery>(query: Query): Promise<AnswerOf<Query["type"]>> {
    return this.shards.queryLocally(this.prefix, this.named(query)) as Promise<AnswerOf<Query["type"]>>;
  }

  wait<Query extends QueueScopedQuery>(
    query: Query,
    waitMs: number,
    signal: CancelSignal | undefined,
  ): Promise<AnswerOf<Query["type"]>> {
    return this.shards.wait(this.prefix, this.named(query), waitMs, signal) as Promise<AnswerOf<Query["type"]>>;
  }

  /**
   * @param memo what the reply needs besides the result, if a retry could not derive it again
   * @throws {ApiError} if the command meets a limit
   */
  run(command: Command, request: JobRequest = UNKEYED, memo = ""): Promise<Receipt> {
    return this.submit([command], request, memo);
  }

  /**
   * Runs commands that are harmless to repeat, in one log entry.
   *
   * @returns the results of as many as the entry's work budget allows (rule J5)
   */
  async runAll(unnamed: readonly Command[]): Promise<JobResult[]> {
    if (unnamed.length === 0) return [];
    return decodeJobResults(await this.shards.execute({ prefix: this.prefix, commands: this.namedAll(unnamed) }, {}));
  }

  async exists(): Promise<boolean> {
    const query = { type: "queues", startsWith: this.key, after: "", limit: 1, wallMs: 0 } as const;
    return (await this.shards.query(this.prefix, query)).queues[0]?.name === this.key;
  }

  /** False until an upgrade from 0.7.0 has finished. */
  hasGuards(): Promise<boolean> {
    return this.shards.hasLevel(this.prefix, capability.guardedJobChanges);
  }

  /**
   * Before {@link hasGuards}, a removal cannot spare a child for which its parent waits, and a bulk removal leaves a
   * parent's children behind.
   *
   * @throws {ApiError}
   */
  async refuseFlows(ids: readonly string[], removal: "single" | "bulk"): Promise<void> {
    for (let rest = ids; rest.length > 0;) {
      const { jobs } = await this.peek({ type: "jobs", ids: rest });
      if (jobs.some((job) => job?.parent !== undefined && job.state !== "completed")) {
        const message =
          "This would remove a flow's child, and its parent could run without it. Confirm that with let_parent_run, " +
          "or upgrade all nodes to feature level 18, which leaves such children alone.";
        throw new ApiError("wrong_job_state", { message, details: { needs: "let_parent_run" } });
      }
      if (removal === "bulk" && jobs.some((job) => job?.state === "waiting-children")) {
        const message =
          "This would remove a flow's parent, and its children would still run. Remove each parent by its id, " +
          "or upgrade all nodes to feature level 18, which removes the children too.";
        throw new ApiError("wrong_job_state", { message });
      }
      rest = rest.slice(jobs.length);
    }
  }

  /**
   * Runs a command on one job, in one step with the check that the job still has the version `expected`.
   *
   * @param memoOf derives the memo from the job as it is before the command
   * @throws {ApiError} `version_mismatch`
   */
  async runOn(
    command: Command & { readonly id: string },
    expected: string | undefined,
    request: JobRequest,
    memoOf?: (view: JobView) => string,
  ): Promise<Receipt> {
    if (expected === undefined) return this.run(command, request);
    const { id } = command;
    const view = (await this.query({ type: "job", id })).job?.view;
    if (view === undefined || showVersion(view) !== expected) {
      // An earlier attempt of this request may be what has changed the job.
      return (await this.replay(request)) ?? Promise.reject(await this.changed(id));
    }
    const guard = (await this.hasGuards()) ? [{ type: "expectVersion", id, version: versionOf(view) } as const] : [];
    const receipt = await this.submit([...guard, command], request, memoOf?.(view) ?? "");
    if (receipt.result.type === "refused" && receipt.result.reason === "changed") throw await this.changed(id);
    return receipt;
  }

  private async changed(id: string): Promise<ApiError> {
    const { state } = await this.peek({ type: "state", id });
    if (state === undefined) return this.notFound(id);
    const details = { state: stateName(state) };
    const message = `The job has changed since you read it, and its state is ${details.state}. Read it again.`;
    return new ApiError("version_mismatch", { message, details });
  }

  private async submit(unnamed: readonly Command[], request: JobRequest, memo: string): Promise<Receipt> {
    const commands = this.namedAll(unnamed);
    for (;;) {
      const { result, ...rest } = await this.shards.request(this.prefix, commands, request, memo);
      if (result?.type === "limit") throw limitError(result.limit);
      // No result means that the log entry's work budget went to other work, such as part of a large flow (rule J5).
      // Submit the command again.
      if (result !== undefined) return { result, ...rest };
    }
  }

  /**
   * Looks up the stored result of a request that can no longer succeed, in case it is a retry.
   *
   * @returns its receipt if an earlier attempt succeeded
   */
  async replay(request: JobRequest): Promise<Receipt | undefined> {
    if (!isKeyed(request)) return undefined;
    // Submit a command that is always refused, since no job has this token. If the request ran before, the shard
    // returns the stored receipt instead.
    const receipt = await this.run({ type: "giveBack", id: "", token: randomId() }, request);
    return receipt.result.type === "refused" ? undefined : receipt;
  }

  notFound(id: string): ApiError {
    return new ApiError("not_found", { message: `The job queue ${shownName(this.key)} has no job ${shownName(id)}.` });
  }

  /**
   * Builds the error for a command that the job's present state does not allow.
   * @param rule says which state the job would need
   */
  async wrongState(id: string, rule: string): Promise<ApiError> {
    const { state } = await this.peek({ type: "state", id });
    if (state === undefined) return this.notFound(id);
    const details = { state: stateName(state) };
    return new ApiError("wrong_job_state", { message: `The job's state is ${details.state}. ${rule}`, details });
  }

  private namedAll(commands: readonly Command[]): JobCommand[] {
    return commands.map((command) => ({ ...command, queue: this.name }) as JobCommand);
  }

  private named(query: QueueScopedQuery): QueueQuery {
    return { ...query, queue: this.name } as QueueQuery;
  }
}

/** @throws {ApiError} if the cluster keeps no jobs */
export type OpenJobQueue = (key: string) => JobQueue;

type SizeLimit = "maxJobBytes" | "maxJobNoteBytes";

function limitError(limit: JobLimit): ApiError {
  if (limit === "maxJobBytes") return tooLarge("data", limit);
  return new ApiError("limit", { details: { limit } });
}

/** @throws {ApiError} naming `field`, if `bytes` exceeds the limit */
export function checkSize(field: string, bytes: number, limit: SizeLimit): void {
  if (bytes > limits[limit]) throw tooLarge(field, limit);
}

function tooLarge(field: string, limit: SizeLimit): ApiError {
  const message = `is too large: the limit is ${limits[limit]} bytes. Store it elsewhere, and pass a reference`;
  const details = { limit, max_bytes: limits[limit], fields: [{ field, message }] };
  return new ApiError("too_large", { message: `${field}: ${message}.`, details });
}
