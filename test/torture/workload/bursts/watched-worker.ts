import { type Job, Worker, type WorkerOptions } from "bullmq";
import type { Cluster } from "../../../../src/library/client/index.ts";
import type { Attachment } from "../../../../src/api/binary-frame.ts";
import { bytesOfField } from "../../../../src/api/text/base64.ts";
import { jobCommands } from "../../../../src/core/jobs/batch.ts";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { jobResult } from "../../../../src/core/jobs/results.ts";
import { ByteReader } from "../../../../src/core/kernel/bytes.ts";
import { decode } from "../../../../src/core/machine/variants.ts";
import type { BurstRecord, History } from "../../history.ts";
import { factoryOf, quiet } from "../jobs.ts";

export const LOCK_MS = 4_000;
/** A Worker needs three turns of the event loop to return a job. Unlike a time, this also holds on a busy machine. */
const QUIET_TURNS = 10;

interface Place {
  readonly cluster: Cluster;
  readonly history: History;
  readonly queue: string;
  /** No other Worker of the run has it. */
  readonly name: string;
}

/** A Worker whose claims, fetches, starts and returns are recorded. It reads the claims and returns from its requests. */
export class WatchedWorker {
  readonly worker: Worker;
  private requests = 0;
  /** A job has been claimed since the last `quiet` record. */
  private hasClaimed = false;

  constructor(
    private readonly place: Place,
    options: Partial<WorkerOptions>,
    processor: (job: Job) => Promise<unknown>,
  ) {
    const { cluster, queue } = place;
    const call: Cluster["call"] = (name, input, callOptions) => {
      const reply = cluster.call(name, input, callOptions);
      if (name === "jobs.execute")
        void this.watch(input as unknown as { commands: Attachment }, reply as Promise<{ results: string }>);
      return reply;
    };
    const start = (job: Job): Promise<unknown> => {
      this.record("started", countersOf(job));
      return processor(job);
    };
    const locks = { lockDuration: LOCK_MS, stalledInterval: LOCK_MS / 2, maxStalledCount: 1_000 };
    const settings = { ...locks, ...options, connection: {} };
    this.worker = quiet(new Worker(queue, start, settings, factoryOf({ ...cluster, call })));
    this.worker.on("active", (job) => this.record("fetched", countersOf(job)));
  }

  record(event: BurstRecord["event"], more: Partial<BurstRecord> = {}): void {
    const { history, queue, name: worker } = this.place;
    const to_us = history.nowUs();
    history.add<BurstRecord>({ type: "burst", event, queue, worker, from_us: to_us, to_us, ...more });
  }

  /** This awaits the reply before the Worker does, so a claim is recorded before its jobs are fetched. */
  private async watch(input: { commands: Attachment }, reply: Promise<{ results: string }>): Promise<void> {
    const request = ++this.requests;
    const from_us = this.place.history.nowUs();
    const commands = decode(jobCommands, input.commands.bytes);
    for (const id of commands.flatMap(returnedBy)) this.record("returning", { job: Number(id) });
    let results: string;
    try {
      ({ results } = await reply);
    } catch {
      return this.record("failed", { from_us });
    }
    this.recordResults(commands, new ByteReader(bytesOfField(results)), from_us);
    for (let turn = 0; this.hasClaimed && request === this.requests; turn++) {
      if (turn < QUIET_TURNS) await new Promise((resolve) => setImmediate(resolve));
      else {
        this.hasClaimed = false;
        this.record("quiet");
      }
    }
  }

  private recordResults(commands: readonly JobCommand[], reader: ByteReader, from_us: number): void {
    for (const command of commands) {
      // The link sends the commands without a result again (rule J5).
      if (reader.remaining === 0) return;
      const result = jobResult.read(reader);
      if (result.type === "ids") {
        for (const id of returnedBy(command))
          this.record("returned", { job: Number(id), is_refused: result.ids.includes(id), from_us });
      }
      if (result.type !== "batch" && result.type !== "claimed") continue;
      if (result.jobs.length > 1) this.record("share", { count: result.jobs.length, from_us });
      for (const { id, attemptsStarted: starts, attemptsMade: attempts, stalls } of result.jobs) {
        this.hasClaimed = true;
        this.record("claimed", { job: Number(id), starts, attempts, stalls, lock_us: LOCK_MS * 1_000, from_us });
      }
    }
  }
}

export function countersOf(job: Job): Partial<BurstRecord> {
  return { job: Number(job.id), starts: job.attemptsStarted, attempts: job.attemptsMade, stalls: job.stalledCounter };
}

function returnedBy(command: JobCommand): string[] {
  return command.type === "unclaim" ? command.locks.map(({ id }) => id) : [];
}
