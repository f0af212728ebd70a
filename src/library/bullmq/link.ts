import { backendAccessOf, deferFor } from "../client/backend-access.ts";
import type { Cluster } from "../client/cluster.ts";
import { MufakatError } from "../client/errors.ts";
import { type JobCommand, jobCommand, OPERATOR_COMMANDS } from "../../core/jobs/commands.ts";
import { type AnswerOf, jobAnswer, type JobQuery, jobQuery } from "../../core/jobs/queries.ts";
import { decodeJobResults, type JobResult } from "../../core/jobs/results.ts";
import { ByteWriter } from "../../core/kernel/bytes.ts";
import { limits } from "../../core/kernel/limits.ts";
import { decode, encode } from "../../core/machine/variants.ts";
import { Base64Bytes, bytesOfField } from "../../api/text/base64.ts";

/** The maximum size of a request's encoded commands. Two bytes are reserved for the number of commands. */
export const MAX_COMMAND_BYTES: number = limits.maxJobRequestBytes - 2;

const scratch = new ByteWriter();

/** All commands share one writer, so that none has to grow a new buffer. */
function encodeCommand(command: JobCommand): Uint8Array {
  scratch.reset();
  jobCommand.write(scratch, command);
  return scratch.copy();
}

interface Pending {
  readonly promise: Promise<JobResult>;
  readonly resolve: (result: JobResult) => void;
  readonly reject: (error: unknown) => void;
  command: JobCommand;
  bytes: Uint8Array;
  /** The command gets a request of its own, because a node refused the batch that contained it. */
  isAlone: boolean;
}

/**
 * Sends the calls for the job queues of one prefix. Like a Redis connection, a link keeps their order, even across a
 * fail-over: it has at most one request in flight, and the commands that arrive meanwhile are batched into the next.
 * The only exception is {@link JobLink.sendNow}.
 *
 * Every method rejects with a `MufakatError`.
 */
export class JobLink {
  /** The commands that are not sent yet. */
  private pending: Pending[] = [];
  private readonly underWay = new Set<readonly Pending[]>();
  private last: Promise<unknown> | undefined;
  private isDeferred = false;
  private readonly options: { readonly signal?: AbortSignal; readonly timeoutMs?: number };

  /**
   * @param until if given, calls are retried for up to `maxRetryMs` instead of the client's timeout, so that they
   * survive an outage. Aborting it ends them.
   */
  constructor(
    private readonly cluster: Pick<Cluster, "call">,
    private readonly prefix: string,
    until?: AbortSignal,
  ) {
    this.options = until === undefined ? {} : { signal: until, timeoutMs: limits.maxRetryMs };
  }

  /** The command takes effect at most once, however often its request is repeated (rule Q1). */
  async execute(command: JobCommand): Promise<JobResult> {
    const bytes = encodeCommand(command);
    if (bytes.length > MAX_COMMAND_BYTES) {
      const message = `The request has ${bytes.length} bytes, and the limit is ${MAX_COMMAND_BYTES}: store large data elsewhere, and put a reference into the job.`;
      throw new MufakatError("too_large", message, { details: { max_bytes: MAX_COMMAND_BYTES } });
    }
    const { promise, resolve, reject } = Promise.withResolvers<JobResult>();
    this.pending.push({ command, bytes, isAlone: false, promise, resolve, reject });
    this.last = promise;
    this.sendSoon();
    return await promise;
  }

  /** The answer reflects this link's earlier commands, and everything that was confirmed before the call (rule R4). */
  async query<Query extends JobQuery>(query: Query): Promise<AnswerOf<Query["type"]>> {
    if (this.pending.length + this.underWay.size > 0) await this.whenAnswered();
    return await this.wait(query, 0);
  }

  /** Resolves when all commands issued so far have their results or errors. */
  whenAnswered(): Promise<unknown> {
    // After `sendNow`, the newest command can be answered before older ones that a shard has left for another request.
    const ends = [this.pending, ...this.underWay].map((commands) => commands.at(-1)?.promise);
    return Promise.allSettled([this.last, ...ends]);
  }

  /** Returns as soon as the answer is not empty, or with the empty answer after `timeoutMs`. */
  async wait<Query extends JobQuery>(
    query: Query,
    timeoutMs: number,
    signal: AbortSignal | undefined = this.options.signal,
  ): Promise<AnswerOf<Query["type"]>> {
    const wait = Math.ceil(Math.min(Math.max(timeoutMs, 0), limits.maxWaitMs)) / 1000;
    const input = { key_prefix: this.prefix, question: encode(jobQuery, query).toBase64(), wait };
    const { answer } = await this.cluster.call("jobs.ask", input, { timeoutMs: this.options.timeoutMs, signal });
    return decode(jobAnswer, Buffer.from(answer, "base64")) as AnswerOf<Query["type"]>;
  }

  /**
   * Writes the next batch to the socket at once, even if a request is in flight. This is for processors that block the
   * event loop, which then cannot read that request's reply. The two requests may take effect in either order, so the
   * batch stays unsent if both concern the same job.
   */
  sendNow(): void {
    const jobsOf = (batch: readonly Pending[]): unknown[] =>
      batch.flatMap(({ command }) => ("id" in command ? [command.id] : []));
    const busy = new Set([...this.underWay].flatMap(jobsOf));
    if (!jobsOf(this.pending).some((id) => busy.has(id))) this.sendBatch();
    backendAccessOf(this.cluster)?.flush();
  }

  /** Sends at the end of this event loop turn, so that commands prompted by the last results join the same batch. */
  private sendSoon(): void {
    if (this.isDeferred || this.underWay.size > 0 || this.pending.length === 0) return;
    this.isDeferred = true;
    deferFor(this.cluster, () => {
      this.isDeferred = false;
      if (this.underWay.size === 0) this.sendBatch();
    });
  }

  private sendBatch(): void {
    const batch = this.pending.splice(0, batchLength(this.pending));
    if (batch.length === 0) return;
    this.underWay.add(batch);
    void this.send(batch).finally(() => {
      this.underWay.delete(batch);
      this.sendSoon();
    });
  }

  /**
   * Delivers a command's result. A Worker or a `QueueEvents`, whose link has a `signal`, gets each result in its own
   * event loop task. Within a single task, the microtasks of all of a Worker's jobs would interleave, and no job could
   * report its result until all the others had done their synchronous work.
   */
  private handOver(resolve: () => void): void {
    if (this.options.signal === undefined) resolve();
    else deferFor(this.cluster, resolve);
  }

  private async send(batch: readonly Pending[]): Promise<void> {
    const waiting = this.pending.length;
    const writer = new ByteWriter(batch.reduce((sum, { bytes }) => sum + bytes.length, 16));
    writer.varint(batch.length);
    for (const { bytes } of batch) writer.raw(bytes);
    try {
      // The public type of `commands` is base64 text. The client also accepts raw bytes, which it can send as a binary
      // attachment, and `results` may then come back as bytes too.
      const input = { key_prefix: this.prefix, commands: new Base64Bytes(writer.written()) as unknown as string };
      const reply = await this.cluster.call("jobs.execute", input, this.options);
      const results = decodeJobResults(bytesOfField(reply.results));
      // The shard may execute only the first few commands, or none (rule J5). The rest go into the next request.
      this.pending.unshift(...batch.slice(results.length));
      results.forEach((result, at) => this.handOver(() => batch[at]?.resolve(result)));
    } catch (error) {
      if (prepareRetry(batch, error)) return void this.pending.unshift(...batch);
      for (const { reject } of batch) reject(error);
      if (error instanceof MufakatError && error.retryable) this.giveUp(waiting, error);
    }
  }

  /**
   * Fails the first `count` pending commands, which waited while the client retried the previous request in vain.
   * Otherwise each batch of a backlog would wait out its own timeout. If the cause is a limit or a full disk, only the
   * commands that add jobs fail, because the node may still accept the others.
   */
  private giveUp(count: number, cause: MufakatError): void {
    const isUnknown = cause.outcome === "unknown";
    const message = isUnknown
      ? "The call was not sent, because the cluster did not answer an earlier one."
      : cause.message;
    const error = new MufakatError(isUnknown ? "no_connection" : cause.code, message, {
      cause,
      details: cause.details,
      retryable: true,
    });
    const lacksRoom = cause.code === "limit" || cause.code === "disk_full";
    const mayPass = ({ command }: Pending): boolean => lacksRoom && !("jobs" in command);
    const waited = this.pending.splice(0, count);
    for (const each of waited) if (!mayPass(each)) each.reject(error);
    this.pending = [...waited.filter(mayPass), ...this.pending];
  }
}

/**
 * How many pending commands go into the next request. A node refuses a request as a whole, so commands that add jobs
 * are not mixed with others, and an operator's command goes alone.
 */
function batchLength(pending: readonly Pending[]): number {
  const [first] = pending;
  if (first === undefined || first.isAlone || OPERATOR_COMMANDS.has(first.command.type)) return 1;
  const adds = "jobs" in first.command;
  let size = 0;
  const end = pending.findIndex(({ command, bytes }, at) => {
    size += bytes.length;
    const isAlike = "jobs" in command === adds && !OPERATOR_COMMANDS.has(command.type);
    return !isAlike || size > MAX_COMMAND_BYTES || at === limits.maxJobsPerStep;
  });
  return end < 0 ? pending.length : end;
}

/** Changes a refused batch so that a retry may succeed in part. @returns whether the batch should be retried */
function prepareRetry(batch: readonly Pending[], error: unknown): boolean {
  if (!(error instanceof MufakatError) || error.outcome !== "definite") return false;
  const isFull = error.code === "disk_full";
  if (batch.length > 1 && (isFull || error.code === "forbidden" || error.code === "bad_request")) {
    for (const each of batch) each.isAlone = true;
    return true;
  }
  // A node with a full disk still lets a job finish, but not claim the next one (rule R9). Retry without the claim.
  const [only] = batch;
  if (!isFull || only === undefined || !("next" in only.command) || only.command.next === undefined) return false;
  only.command = { ...only.command, next: undefined };
  only.bytes = encodeCommand(only.command);
  return true;
}
