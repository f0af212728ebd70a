import * as bullmq from "bullmq";
import { messageOf } from "../../core/kernel/thrown.ts";
import { MufakatError } from "../client/errors.ts";
import { warn } from "../client/warnings.ts";
import type { CommandOf, JobCommand } from "../../core/jobs/commands.ts";
import type { ListSubject } from "../../core/jobs/listing-fields.ts";
import type { AnswerOf, JobQuery } from "../../core/jobs/queries.ts";
import type { JobResult, ResultOf } from "../../core/jobs/results.ts";
import { assert } from "../../core/kernel/assert.ts";
import { type Attempt, isOutage, overLimit, refusal } from "./errors.ts";
import { type Listed, type Ranks, readLists } from "./listing.ts";
import type { Session } from "./session.ts";

/** One job queue in the cluster. The parts of a backend send their commands and queries through it. */
export class RemoteQueue {
  readonly qualifiedName: string;
  private hasReportedClose = false;

  /**
   * Rethrows the error of a call that a Worker retries. While it closes, a Worker of BullMQ 6.2 retries after each
   * connection error without a pause, which blocks the process. So a closed client or backend throws a connection error
   * only once, and after that an error that is not retried. This can go when `closing.test.ts` passes without it.
   */
  readonly endRetries = (error: unknown): never => {
    if (!(error instanceof bullmq.ConnectionClosedError) || isOutage(error)) throw error;
    if (this.hasReportedClose)
      throw new MufakatError("closed", "The worker or its client is closed.", { cause: error });
    this.hasReportedClose = true;
    throw error;
  };

  /** @param name is empty for a FlowProducer */
  constructor(
    readonly session: Session,
    readonly prefix: string,
    readonly name: string,
  ) {
    this.qualifiedName = `${prefix}:${name}`;
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  /** Unlike {@link run}, it returns a refusal as a result. */
  execute(command: JobCommand): Promise<JobResult> {
    return this.session.execute(this.prefix, command);
  }

  /** @throws BullMQ's error for a refusal, or a `MufakatError` for an exceeded limit */
  async run<Type extends JobResult["type"]>(
    type: Type,
    command: JobCommand,
    attempt?: Attempt,
  ): Promise<ResultOf<Type>> {
    return expected(type, await this.execute(command), attempt ?? { command: command.type });
  }

  async count(command: JobCommand, attempt?: Attempt): Promise<number> {
    return (await this.run("count", command, attempt)).count;
  }

  /**
   * Returns claimed jobs that never started to their old positions in the queue. Closing the session waits for this.
   */
  unclaim(locks: CommandOf<"unclaim">["locks"]): void {
    const report = (count: number, cause: string): void => {
      if (count > 0) warn(`A Worker of ${this.qualifiedName} could not return ${count} unstarted jobs: ${cause}`);
    };
    this.run("ids", { type: "unclaim", queue: this.name, locks }).then(
      ({ ids }) =>
        report(
          ids.length,
          "they have stalled meanwhile. Was the cluster slow, or does a processor block the event loop?",
        ),
      (error: unknown) => report(locks.length, `they will stall. ${messageOf(error)}`),
    );
  }

  query<Query extends JobQuery>(query: Query): Promise<AnswerOf<Query["type"]>> {
    return this.session.query(this.prefix, query);
  }

  /** Reads a listing. Closing the session waits until all its pages have arrived. */
  lists(subject: ListSubject, ranks: Ranks): Promise<Listed[]> {
    return this.session.keepOpen(() => readLists((query) => this.query(query), this.name, subject, ranks));
  }

  async list(subject: ListSubject, ranks: Ranks): Promise<Listed> {
    return (await this.lists(subject, ranks))[0] as Listed;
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

/** Splits `PREFIX:QUEUE:ID`. The prefix may contain colons. */
export function parseJobKey(key: string): { prefix: string; queueName: string; id: string } {
  const parts = key.split(":");
  const [queueName = "", id = ""] = parts.splice(-2);
  return { prefix: parts.join(":"), queueName, id };
}
