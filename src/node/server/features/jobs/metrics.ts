import { splitQueueKey } from "../../../../core/jobs/fields.ts";
import type { QueueLoad } from "../../../../core/queue/views.ts";
import { shardOf } from "../../../../core/ring/shard-of.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import { type QueueSource, QueueSurvey } from "../queues/metrics/queue-survey.ts";
import { labels, seriesBy, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import { figuresOf, hasWorker, type JobQueueFigures, needsWorker } from "./figures.ts";

type TimedShard = Pick<HostedShard, "machine" | "leads" | "leaseTimeMs">;

const PAGE = 250;
const STATES = ["waiting", "delayed", "waiting_children", "active", "completed", "failed"] as const;

const figures: readonly (readonly [string, "counter" | "gauge", string, (queue: JobQueueFigures) => number])[] = [
  [
    "mufakat_job_queue_oldest_waiting_age_seconds",
    "gauge",
    "Time for which the oldest waiting job has been ready to run, or 0 without one.",
    (queue) => queue.oldest_waiting_ms / 1000,
  ],
  ["mufakat_job_queue_paused", "gauge", "1 if the job queue is paused, else 0.", (queue) => Number(queue.paused)],
  [
    "mufakat_job_queue_no_worker",
    "gauge",
    "1 if the job queue has jobs to run, is not paused and has no worker, else 0.",
    (queue) => Number(queue.no_worker === true),
  ],
  ["mufakat_job_queue_completed_total", "counter", "Jobs that completed.", ({ totals }) => totals.completed],
  ["mufakat_job_queue_failed_total", "counter", "Jobs that failed their last attempt.", ({ totals }) => totals.failed],
  ["mufakat_job_queue_stalled_total", "counter", "Jobs whose worker lost their lock.", ({ totals }) => totals.stalled],
];

/** @param limit the most job queues that get their own metric series */
export function jobMetrics(shards: readonly TimedShard[], limit: number, wallMs: () => number): SubsystemMetrics {
  const survey = limit === 0 ? undefined : new QueueSurvey(sourceOf(shards, wallMs), limit);
  return {
    figures: () => [
      [
        "mufakat_jobs_fill_ratio",
        "gauge",
        "How full of jobs the fullest shard that this node leads is, or a job queue in it that has a bound. At 1 it refuses new jobs.",
        Math.max(0, ...shards.map((shard) => (shard.leads() ? shard.machine.jobs.fill : 0))),
      ],
    ],
    async text(page, mayShow) {
      const report = await survey?.report();
      if (report === undefined) return;
      page.add(
        "mufakat_job_queues_omitted",
        "gauge",
        "Job queues without series because of --metrics-queues.",
        report.omitted,
      );
      const shown = report.queues.filter(({ queue }) => mayShow(queue, "jobs"));
      page.add(
        "mufakat_job_queue_jobs",
        "gauge",
        "Jobs that the job queue keeps, by state.",
        shown.flatMap((each) => STATES.map((state) => [labels({ queue: each.queue, state }), each[state]] as const)),
      );
      const series = seriesBy(
        "queue",
        shown.map((each) => [each.queue, each] as const),
      );
      for (const [name, type, help, read] of figures) {
        page.add(
          name,
          type,
          help,
          series.map(([pairs, queue]) => [pairs, read(queue)]),
        );
      }
    },
  };
}

/** Only a shard's leader reports its job queues, as with queues of messages. */
function sourceOf(shards: readonly TimedShard[], wallMs: () => number): QueueSource<QueueLoad, JobQueueFigures> {
  const read = (shard: TimedShard, startsWith: string, after: string, limit: number): JobQueueFigures[] =>
    shard.leads()
      ? shard.machine.jobs
          .query("", { type: "queues", startsWith, after, limit, wallMs: wallMs() }, shard.leaseTimeMs())
          .queues.map(figuresOf)
      : [];
  return {
    *pages() {
      for (const shard of shards) {
        for (let after: string | undefined = ""; after !== undefined;) {
          const page: JobQueueFigures[] = read(shard, "", after, PAGE);
          yield page.map(loadOf);
          after = page[PAGE - 1]?.queue;
        }
      }
    },
    statistics({ queue }) {
      const { prefix, queue: name } = splitQueueKey(queue);
      const shard = shards[shardOf(prefix, shards.length)];
      const found = shard && read(shard, queue, "", 1).find((each) => each.queue === queue);
      if (shard === undefined || found === undefined || !needsWorker(found)) return found;
      const { names } = shard.machine.jobs.query(prefix, { type: "clients", queue: name }, shard.leaseTimeMs());
      return hasWorker(prefix, names) ? found : { ...found, no_worker: true };
    },
  };
}

function loadOf({ queue, waiting, delayed, active, failed, oldest_waiting_ms }: JobQueueFigures): QueueLoad {
  return { queue, ready: waiting, delayed, inFlight: active, dead: failed, bytes: 0, oldestReadyMs: oldest_waiting_ms };
}
