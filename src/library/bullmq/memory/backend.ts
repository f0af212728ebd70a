import type { JobJson, JobsOptions, MoveToDelayedOpts, RepeatOptions } from "bullmq";
import { JobBackend } from "../backend.ts";
import type { NextJob } from "../convert.ts";
import { repeatFrom } from "../repeat-strategy.ts";
import type { FlowEntry } from "../writes.ts";

/**
 * The backend for an in-memory cluster, whose time is ahead of `Date.now()` after an `advance`. It converts the times
 * that BullMQ derives from `Date.now()`. Times that the application states, such as `startDate`, are the cluster's.
 */
export class MemoryBackend extends JobBackend {
  constructor(...parameters: ConstructorParameters<typeof JobBackend>) {
    super(...parameters);
    repeatFrom(this.options, () => this.queue.session.wallMs());
  }

  override forQueue(queueName: string, prefix: string = this.queue.prefix): JobBackend {
    return new MemoryBackend(this.queue.session, queueName, { ...this.options, prefix }, false);
  }

  override addJob(job: JobJson): Promise<string> {
    return super.addJob(this.stamped(job));
  }

  override addJobs(entries: { job: JobJson }[], onJobAdded?: (index: number, id: string) => void): Promise<string[]> {
    const stamped = entries.map(({ job }) => ({ job: this.stamped(job) }));
    return super.addJobs(stamped, onJobAdded);
  }

  override addFlow(entries: FlowEntry[]): Promise<[Error | null, string | number][]> {
    return super.addFlow(entries.map((entry) => ({ ...entry, jobData: this.stamped(entry.jobData) })));
  }

  override moveToDelayed(
    id: string,
    timestamp: number,
    delay: number,
    token?: string,
    opts?: MoveToDelayedOpts,
  ): Promise<NextJob | []> {
    return super.moveToDelayed(id, this.converted(timestamp), delay, token, opts);
  }

  override cleanJobsByState(state: string, timestamp: number, limit?: number): Promise<string[]> {
    return super.cleanJobsByState(state, this.converted(timestamp), limit);
  }

  override async updateJobSchedulerNextMillis(
    id: string,
    nextMillis: number,
    templateData: string,
    jobOpts: JobsOptions & { readonly repeat?: RepeatOptions },
    producer?: string,
  ): Promise<string | null> {
    const endDate = jobOpts.repeat?.endDate;
    if (endDate && this.queue.session.wallMs() > new Date(endDate).getTime()) return null;
    return await super.updateJobSchedulerNextMillis(id, nextMillis, templateData, jobOpts, producer);
  }

  private stamped(job: JobJson): JobJson {
    return job.opts.timestamp ? job : { ...job, timestamp: this.converted(job.timestamp) };
  }

  private converted(dateMs: number): number {
    return dateMs + (this.queue.session.memory?.skippedMs ?? 0);
  }
}
