import { Buffer } from "node:buffer";
import { EventEmitter } from "node:events";
import type { JobCommand } from "../jobs/commands.ts";
import type { AnswerOf, JobQuestion } from "../jobs/questions.ts";
import type { JobResult, ResultOf } from "../jobs/results.ts";
import { assert } from "../kernel/assert.ts";
import { ClientEntry } from "./client-list.ts";
import { type Attempt, overLimit, refusal } from "./errors.ts";
import type { BackendOptions } from "./options.ts";
import type { Session } from "./session.ts";

/**
 * The names and the lifecycle of a backend. Each of its subclasses adds one area of BullMQ's `IQueueBackend`, up to
 * `JobBackend`. None may have a member `client` or `connection`, by which bull-board recognises Redis and PostgreSQL.
 */
export abstract class BackendBase extends EventEmitter {
  closing: Promise<void> | undefined;
  readonly qualifiedName: string;
  /** These would be the names of Redis keys. */
  readonly keys = {};
  protected readonly prefix: string;
  private ready: Promise<void> | undefined;
  private name: string | undefined;
  /** Set once the backend is listed. */
  private entry: ClientEntry | undefined;

  /** @param queue is empty for a FlowProducer */
  constructor(
    protected readonly session: Session,
    protected readonly queue: string,
    protected readonly options: BackendOptions,
    private readonly ownsSession = true,
  ) {
    super();
    this.prefix = String(options.prefix ?? "bull");
    this.qualifiedName = `${this.prefix}:${queue}`;
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const parts = key.split(":");
    const [queueName = "", id = ""] = parts.splice(-2);
    return { prefix: parts.join(":"), queueName, id };
  }

  clientName(suffix = ""): string {
    return `${this.prefix}:${Buffer.from(this.queue).toString("base64")}${suffix}`;
  }

  /** Resolves once the cluster has answered. After a failure, the next call tries again. */
  waitUntilReady(): Promise<void> {
    return (this.ready ??= this.getReady().catch((error: unknown) => {
      this.ready = undefined;
      throw error;
    }));
  }

  /**
   * Lists this backend for `getWorkers` and `getQueueEvents`, from when it is ready until it closes. QueueEvents calls
   * this as it begins to run, so its "from now" is fixed again.
   */
  async setName(name: string): Promise<void> {
    this.name = name;
    this.ready = undefined;
  }

  /** The client stays open, because the application owns it. */
  async close(force = false): Promise<void> {
    if (!this.ownsSession) return;
    if (this.closing === undefined) {
      this.release();
      this.entry?.remove();
      this.closing = this.session.close().then(() => void this.emit("close"));
    }
    if (!force) await this.closing;
  }

  disconnect(): Promise<void> {
    return this.close(true);
  }

  /** Makes the first request. */
  protected abstract greet(): Promise<unknown>;

  /** Sends the last commands before the session closes. */
  protected abstract release(): void;

  /** @throws BullMQ's error for a refusal, or ours for a limit */
  protected async run<Type extends JobResult["type"]>(
    type: Type,
    command: JobCommand,
    attempt?: Attempt,
  ): Promise<ResultOf<Type>> {
    return expected(type, await this.session.execute(this.prefix, command), attempt ?? { command: command.type });
  }

  protected async count(command: JobCommand, attempt?: Attempt): Promise<number> {
    return (await this.run("count", command, attempt)).count;
  }

  protected ask<Question extends JobQuestion>(question: Question): Promise<AnswerOf<Question["type"]>> {
    return this.session.ask(this.prefix, question);
  }

  private async getReady(): Promise<void> {
    await this.greet();
    if (this.name !== undefined && this.entry === undefined && this.closing === undefined) {
      this.entry = new ClientEntry(this.session, this.prefix, this.queue, this.name);
      await this.entry.add();
    }
    this.emit("ready");
  }
}

export function expected<Type extends JobResult["type"]>(
  type: Type,
  result: JobResult,
  attempt: Attempt,
): ResultOf<Type> {
  if (result.type === "refused") throw refusal(result.reason, attempt);
  if (result.type === "limit") throw overLimit(result.limit);
  assert(result.type === type, "the result does not fit its command");
  return result as ResultOf<Type>;
}
