import { addFlow } from "../src/api/job-queue/flows.ts";
import {
  addJob,
  addJobs,
  appendJobLog,
  cancelJob,
  getJob,
  listJobChildren,
  pauseJobs,
  promoteJob,
  readJobLogs,
  removeJob,
  resumeJobs,
  retryJob,
  setJobData,
} from "../src/api/job-queue/jobs.ts";
import {
  listJobSchedulers,
  removeJobScheduler,
  restartJobScheduler,
  setJobScheduler,
} from "../src/api/job-queue/schedulers.ts";
import {
  browseJobs,
  groupJobErrors,
  removeMatchingJobs,
  retryMatchingJobs,
  searchJobs,
} from "../src/api/job-queue/search.ts";
import { jobQueueStatistics } from "../src/api/job-queue/stats.ts";
import { claimJobs, completeJob, completeJobs, extendJob, failJob, releaseJob } from "../src/api/job-queue/work.ts";
import {
  queryJobs,
  changeJobBound,
  executeJobs,
  listJobFailures,
  listJobQueues,
  readJobBound,
} from "../src/api/jobs.ts";
import { jobTimeSeries } from "../src/api/time-series.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const jobRoutes: readonly Route[] = [
  route("GET", "/jobs", listJobQueues),
  route("GET", "/jobs/:queue/failures", listJobFailures, ["queue"]),
  // Under `/jobs`, these paths would clash with `/jobs/:queue`, and force Hono onto a slower router.
  route("GET", "/job-bound", readJobBound),
  route("PUT", "/job-bound", changeJobBound),
  route("POST", "/jobs/execute", executeJobs),
  route("POST", "/jobs/ask", queryJobs),

  // The plain JSON API for jobs. Below `/jobs/:queue`, these paths would clash with the two routes above.
  route("POST", "/job-queue/:queue/jobs", addJob, ["queue"]),
  route("POST", "/job-queue/:queue/batch", addJobs, ["queue"]),
  route("POST", "/job-queue/:queue/flows", addFlow, ["queue"]),
  route("GET", "/job-queue/:queue/jobs", browseJobs, ["queue"]),
  route("GET", "/job-queue/:queue/jobs/:id", getJob, ["queue", "id"]),
  route("DELETE", "/job-queue/:queue/jobs/:id", removeJob, ["queue", "id"]),
  route("PUT", "/job-queue/:queue/jobs/:id/data", setJobData, ["queue", "id"]),
  route("GET", "/job-queue/:queue/jobs/:id/logs", readJobLogs, ["queue", "id"]),
  route("POST", "/job-queue/:queue/jobs/:id/logs", appendJobLog, ["queue", "id"]),
  route("GET", "/job-queue/:queue/jobs/:id/children", listJobChildren, ["queue", "id"]),
  route("POST", "/job-queue/:queue/jobs/:id/retry", retryJob, ["queue", "id"]),
  route("POST", "/job-queue/:queue/jobs/:id/promote", promoteJob, ["queue", "id"]),
  route("POST", "/job-queue/:queue/jobs/:id/cancel", cancelJob, ["queue", "id"]),
  route("GET", "/job-queue/:queue/stats", jobQueueStatistics, ["queue"]),
  route("GET", "/job-queue/:queue/history", jobTimeSeries, ["queue"]),
  route("POST", "/job-queue/:queue/pause", pauseJobs, ["queue"]),
  route("POST", "/job-queue/:queue/resume", resumeJobs, ["queue"]),

  route("POST", "/job-queue/:queue/claim", claimJobs, ["queue"]),
  route("POST", "/job-queue/:queue/jobs/:id/extend", extendJob, ["queue", "id"]),
  route("POST", "/job-queue/:queue/complete", completeJobs, ["queue"]),
  route("POST", "/job-queue/:queue/jobs/:id/complete", completeJob, ["queue", "id"]),
  route("POST", "/job-queue/:queue/jobs/:id/fail", failJob, ["queue", "id"]),
  route("POST", "/job-queue/:queue/jobs/:id/release", releaseJob, ["queue", "id"]),

  route("POST", "/job-queue/:queue/search", searchJobs, ["queue"]),
  route("POST", "/job-queue/:queue/errors", groupJobErrors, ["queue"]),
  route("POST", "/job-queue/:queue/retry", retryMatchingJobs, ["queue"]),
  route("POST", "/job-queue/:queue/remove", removeMatchingJobs, ["queue"]),

  route("GET", "/job-queue/:queue/schedulers", listJobSchedulers, ["queue"]),
  route("PUT", "/job-queue/:queue/schedulers/:id", setJobScheduler, ["queue", "scheduler"]),
  route("POST", "/job-queue/:queue/schedulers/:id/restart", restartJobScheduler, ["queue", "scheduler"]),
  route("DELETE", "/job-queue/:queue/schedulers/:id", removeJobScheduler, ["queue", "scheduler"]),
];

export function jobRouter(front: Front): Router {
  return routerOf(front, jobRoutes);
}
