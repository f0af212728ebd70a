import { backendAccessOf, deferFor } from "../client/backend-access.ts";
import type { Cluster } from "../client/cluster.ts";
import { MufakatError } from "../client/errors.ts";
import { type JobCommand, jobCommand, OPERATOR_COMMANDS } from "../../core/jobs/commands.ts";
import { type AnswerOf, jobAnswer, type JobQuery, jobQuery } from "../../core/jobs/queries.ts";
import { type JobResult, jobResult } from "../../core/jobs/results.ts";
import { ByteReader, ByteWriter } from "../../core/kernel/bytes.ts";
import { limits } from "../../core/kernel/limits.ts";
import { decode, encode } from "../../core/machine/variants.ts";
import { Base64Bytes, base64Of, bytesOfField } from "../../api/text/base64.ts";

/** The most that the encoded commands of a request may take. Their count takes the rest. */
export const MAX_COMMAND_BYTES: number = limits.maxJobRequestBytes - 2;

const scratch = new ByteWriter();

/** All commands share one writer, so that none has to grow a new buffer. */
function encodeCommand(command: JobCommand): Uint8Array {
  scratch.reset();
  jobCommand.write(scratch, command);
  return scratch.copy();
}

interface Pending {
  readonly resolve: (result: JobResult) => void;
  readonly reject: (error: unknown) => void;
  command: JobCommand;
  bytes: Uint8Array;
  /** The command gets a request of its own, because a node refused the batch that contained it. */
  isAlone: boolean;
}

/**
 * Sends the calls for the job queues of one prefix. Like a Redis connection, a link keeps their order, even
 * across a fail-over: it has one request under way, and the commands that arrive meanwhile share the next.
 * Only {@link JobLink.sendNow} departs from that.
 *
 * Every method rejects with a `MufakatError`.
 */
export class JobLink {
  /** The commands that are not sent yet. */
  private pending: Pending[] = [];
  private readonly underWay = new Map<readonly Pending[], Promise<void>>();
  private last: Promise<unknown> | undefined;
  private isDeferred = false;
  private readonly options: { readonly signal?: AbortSignal; readonly timeoutMs?: number };

  /** @param until makes calls outlast an outage of up to `maxRetryMs` instead of the client's timeout, unless it aborts */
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
    const promise = new Promise<JobResult>((resolve, reject) => {
      this.pending.push({ command, bytes, isAlone: false, resolve, reject });
    });
    this.last = promise;
    this.sendSoon();
    return await promise;
  }

  /** The answer covers this link's earlier commands, and everything that was confirmed before the call (rule R4). */
  async query<Query extends JobQuery>(query: Query): Promise<AnswerOf<Query["type"]>> {
    if (this.pending.length + this.underWay.size > 0) await this.whenAnswered();
    return await this.wait(query, 0);
  }

  /** Resolves when the commands so far have their results or errors. */
  whenAnswered(): Promise<unknown> {
    return Promise.allSettled([this.last, ...this.underWay.values()]);
  }

  /** Returns as soon as the answer is not empty, or with the empty answer after `timeoutMs`. */
  async wait<Query extends JobQuery>(
    query: Query,
    timeoutMs: number,
    signal: AbortSignal | undefined = this.options.signal,
  ): Promise<AnswerOf<Query["type"]>> {
    const wait = Math.ceil(Math.min(Math.max(timeoutMs, 0), limits.maxWaitMs)) / 1000;
    const input = { key_prefix: this.prefix, question: base64Of(encode(jobQuery, query)), wait };
    const { answer } = await this.cluster.call("jobs.ask", input, { timeoutMs: this.options.timeoutMs, signal });
    return decode(jobAnswer, Buffer.from(answer, "base64")) as AnswerOf<Query["type"]>;
  }

  /**
   * Writes the next batch to the socket, even beside a request that is under way, whose reply a blocked event loop cannot
   * read. The two may take effect in either order, so it does nothing if they concern the same job.
   */
  sendNow(): void {
    const jobsOf = (batch: readonly Pending[]): unknown[] =>
      batch.flatMap(({ command }) => ("id" in command ? [command.id] : []));
    const busy = new Set([...this.underWay.keys()].flatMap(jobsOf));
    if (!jobsOf(this.pending).some((id) => busy.has(id))) this.sendBatch();
    backendAccessOf(this.cluster)?.flush?.();
  }

  /** Waits for the end of the turn, in which the handlers of the last results give their next commands. */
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
    const sending = this.send(batch).finally(() => {
      this.underWay.delete(batch);
      this.sendSoon();
    });
    this.underWay.set(batch, sending);
  }

  /**
   * A Worker gets each result in a task of its own. In one task, the microtasks of all jobs would alternate, and none
   * would report its end before the synchronous work of all the others.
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
      // The public type of this field is text. The client also takes it as an attachment, and may then return one.
      const input = { key_prefix: this.prefix, commands: new Base64Bytes(writer.written()) as unknown as string };
      const reply = await this.cluster.call("jobs.execute", input, this.options);
      const reader = new ByteReader(bytesOfField(reply.results));
      const results: JobResult[] = [];
      while (reader.remaining > 0) results.push(jobResult.read(reader));
      // The shard may stop early, even before the first command (rule J5). The other commands stay pending.
      this.pending.unshift(...batch.slice(results.length));
      results.forEach((result, at) => this.handOver(() => batch[at]?.resolve(result)));
    } catch (error) {
      if (prepareRetry(batch, error)) return void this.pending.unshift(...batch);
      for (const { reject } of batch) reject(error);
      if (error instanceof MufakatError && error.retryable) this.giveUp(waiting, error);
      else if (error instanceof MufakatError && error.code === "bad_request") this.giveUpFlow(batch[0]?.command, error);
    }
  }

  /** A cluster that does not know large flows would refuse each part, and may take seconds for each refusal. */
  private giveUpFlow(refused: JobCommand | undefined, error: MufakatError): void {
    if (refused?.type !== "stage" || refused.index > 0) return;
    const isOfFlow = ({ command }: Pending): boolean => "flow" in command && command.flow === refused.flow;
    for (const { reject } of this.pending.filter(isOfFlow)) reject(error);
    this.pending = this.pending.filter((each) => !isOfFlow(each));
  }

  /**
   * Fails the first commands, which have waited while the client repeated a request in vain. Otherwise each batch of a
   * backlog would take a timeout of its own. A node that has no room for new jobs may still take the other commands.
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

/** A node refuses a request as a whole, so only commands of one kind share it. */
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

/** @returns whether a refused batch was changed so that some of it may pass */
function prepareRetry(batch: readonly Pending[], error: unknown): boolean {
  if (!(error instanceof MufakatError) || error.outcome !== "definite") return false;
  const isFull = error.code === "disk_full";
  if (batch.length > 1 && (isFull || error.code === "forbidden" || error.code === "bad_request")) {
    for (const each of batch) each.isAlone = true;
    return true;
  }
  // A full disk still takes the end of a job, but not the claim of the next (rule R9).
  const [only] = batch;
  if (!isFull || only === undefined || !("next" in only.command) || only.command.next === undefined) return false;
  only.command = { ...only.command, next: undefined };
  only.bytes = encodeCommand(only.command);
  return true;
}
