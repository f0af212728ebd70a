import { once } from "node:events";
import {
  type FlowProducer,
  type Processor,
  type Queue,
  type QueueEvents,
  type QueueOptions,
  withBackend,
  type Worker,
  type WorkerOptions,
} from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import type { MufakatError } from "../../../src/library/client/errors.ts";
import { jobCommands } from "../../../src/core/jobs/batch.ts";
import type { CommandOf, JobCommand } from "../../../src/core/jobs/commands.ts";
import { type JobQuery, jobQuery } from "../../../src/core/jobs/queries.ts";
import type { Attachment } from "../../../src/api/binary-frame.ts";
import { decode } from "../../../src/core/machine/variants.ts";

/** BullMQ's objects on one client, as a process of an application has them. Disposing closes them and the client. */
export class BullmqApp implements AsyncDisposable {
  /** What the objects have reported in `error` events. */
  readonly errors: Error[] = [];
  /** Runs before each request with commands is sent. */
  beforeSending: (commands: readonly JobCommand[]) => unknown = () => {};
  /** Runs before each query is sent. */
  beforeQuery: (query: JobQuery) => unknown = () => {};
  private readonly commands: JobCommand[] = [];
  private readonly opened: { close(force: boolean): Promise<void> }[] = [];
  private readonly classes;

  constructor(readonly cluster: Cluster) {
    const call: Cluster["call"] = async (name, input, options) => {
      if (name === "jobs.execute") {
        const commands = decode(jobCommands, (input as unknown as { commands: Attachment }).commands.bytes);
        this.commands.push(...commands);
        await this.beforeSending(commands);
      }
      if (name === "jobs.ask") {
        await this.beforeQuery(decode(jobQuery, Buffer.from((input as { question: string }).question, "base64")));
      }
      return cluster.call(name, input, options);
    };
    this.classes = withBackend(backend({ ...cluster, call }));
  }

  sent<Type extends JobCommand["type"]>(type: Type): CommandOf<Type>[] {
    return this.commands.filter((command): command is CommandOf<Type> => command.type === type);
  }

  /** The claims that fetches have sent, for one job or for a share. */
  get claims(): JobCommand[] {
    return this.commands.filter(isClaim);
  }

  queue(name = "mail", prefix = "bull", options: Partial<QueueOptions> = {}): Queue {
    return this.keep(new this.classes.Queue(name, { ...options, connection: {}, prefix }));
  }

  worker(processor: Processor | null, options: Partial<WorkerOptions> = {}, name = "mail"): Worker {
    return this.keep(new this.classes.Worker(name, processor, { ...options, connection: {} }));
  }

  events(lastEventId = "$", name = "mail"): QueueEvents {
    return this.keep(new this.classes.QueueEvents(name, { connection: {}, lastEventId }));
  }

  flows(): FlowProducer {
    return this.keep(new this.classes.FlowProducer({ connection: {} }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.opened.map((each) => each.close(true)));
    await this.cluster.close();
  }

  /**
   * Collects the object's errors, and closes it on disposal. The result is typed as the same class on Redis, which
   * differs only in `getBackend`.
   */
  private keep<Kept>(made: { close(force: boolean): Promise<void> }): Kept {
    (made as Queue).on("error", (error) => this.errors.push(error));
    this.opened.push(made);
    return made as Kept;
  }
}

export function isClaim({ type }: JobCommand): boolean {
  return type === "claim" || type === "claimBatch";
}

/** Starts workers, and returns once each has found the queue empty and waits at the node. */
export async function idleWorkers(app: BullmqApp, processors: Processor[], concurrency = 1): Promise<Worker[]> {
  const workers = processors.map((processor) => app.worker(processor, { concurrency, drainDelay: 3_600 }));
  await Promise.all(workers.map((worker) => once(worker, "drained")));
  await app.queue().count();
  return workers;
}

export function jobs(
  count: number,
  opts: object = {},
  data: unknown = {},
): { name: string; data: unknown; opts: object }[] {
  return Array.from({ length: count }, () => ({ name: "job", data, opts }));
}

/** A processor whose jobs run until the test ends them. */
export class HeldJobs {
  /** The ids in the order of their start. */
  readonly started: string[] = [];
  private readonly ends = new Map<string, () => void>();

  readonly processor: Processor = (job) => {
    this.started.push(job.id!);
    return new Promise<void>((resolve) => this.ends.set(job.id!, resolve));
  };

  end(...ids: string[]): void {
    for (const id of ids) this.ends.get(id)!();
  }
}

/** Returns the error of a call that must fail. */
export function failure(call: Promise<unknown>): Promise<MufakatError> {
  return call.then(
    () => Promise.reject(new Error("the call succeeded")),
    (error: MufakatError) => error,
  );
}
