import { buildRouteMap } from "@stricli/core";
import { withPrefix } from "../../api/job-queue/fields.ts";
import { listJobFailures, listJobQueues } from "../../api/jobs.ts";
import type { Output } from "../../library/client/operations.ts";
import type { CliContext } from "../context.ts";
import { allPages } from "../support/cluster/cluster-client.ts";
import { checkJobQueueName } from "../support/cluster/unknown-queues.ts";
import { clientCommand } from "../support/definition/client-command.ts";
import { fieldFlag, numberFlag } from "../support/definition/flags.ts";
import { plain, shortDuration, tableText } from "../support/streams/output.ts";
import { addCommand } from "./jobs/add.ts";
import { retryCommand, rmCommand } from "./jobs/bulk.ts";
import { cancelCommand, editCommand, pauseCommand, promoteCommand, resumeCommand } from "./jobs/control.ts";
import { logsCommand, showCommand, waitCommand } from "./jobs/inspect.ts";
import { jobQueueParameter } from "./jobs/queue-key.ts";
import { schedulerRoutes } from "./jobs/schedulers.ts";
import { errorsCommand, searchCommand } from "./jobs/search.ts";
import { boundCommand, purgeCommand } from "./jobs/space.ts";
import { truncateCell, onOneLine } from "./queue/inspect.ts";

const PAGE = 500;

const lsCommand = clientCommand({
  brief: "List job queues with their counts",
  flags: {
    prefix: fieldFlag(listJobQueues, "prefix", "List only names with this prefix, such as bull:", "TEXT"),
  },
  async run(context) {
    const { prefix } = context.flags;
    const pages = await allPages((after = "") => context.call("jobs.list", { prefix, after, limit: PAGE }));
    const queues = pages.flatMap((page) => page.queues);
    context.print({ queues }, () => queuesText(context, queues));
  },
});

const failuresCommand = clientCommand({
  brief: "List a job queue's latest failures",
  details: [
    "Lists the failed jobs that the queue keeps. `jobs show` prints a job's data, and `jobs retry` runs it again.",
  ],
  args: [jobQueueParameter],
  flags: { limit: numberFlag(listJobFailures, "limit", "Maximum number of jobs, up to 1000 (default 20)", "N") },
  async run(context, name) {
    const queue = withPrefix(name);
    const output = await context.call("jobs.failures", { queue, limit: context.flags.limit });
    if (output.failures.length === 0) await checkJobQueueName(context, queue);
    context.print(output, () => failuresText(context, output));
  },
});

export const jobRoutes = buildRouteMap({
  routes: {
    ls: lsCommand,
    add: addCommand,
    show: showCommand,
    wait: waitCommand,
    logs: logsCommand,
    search: searchCommand,
    errors: errorsCommand,
    failures: failuresCommand,
    retry: retryCommand,
    rm: rmCommand,
    edit: editCommand,
    promote: promoteCommand,
    cancel: cancelCommand,
    pause: pauseCommand,
    resume: resumeCommand,
    schedulers: schedulerRoutes,
    bound: boundCommand,
    purge: purgeCommand,
  },
  aliases: { list: "ls" },
  docs: { brief: "Add, find and repair jobs; inspect and manage job queues" },
});

function queuesText(context: CliContext, queues: Output<"jobs.list">["queues"]): string {
  if (queues.length === 0) return "there are no job queues\n";
  const counts = ["waiting", "active", "delayed", "waiting_children", "completed", "failed"] as const;
  const rows = queues.map((each) => [
    each.queue,
    ...counts.map((state) => String(each[state])),
    each.oldest_waiting_ms === 0 ? "" : shortDuration(each.oldest_waiting_ms),
    each.paused ? "paused" : each.no_worker ? "no worker" : "",
  ]);
  return tableText(context, ["queue", ...counts.map((state) => state.replace("_", " ")), "oldest", ""], rows);
}

function failuresText(context: CliContext, { queue, failures }: Output<"jobs.failures">): string {
  if (failures.length === 0) return plain`${queue} has no failed jobs\n`;
  const rows = failures.map(({ id, name, attempts, failed_at_ms: atMs, reason }) => [
    id,
    truncateCell(name),
    String(attempts),
    new Date(atMs).toISOString(),
    truncateCell(onOneLine(reason)),
  ]);
  return tableText(context, ["id", "name", "attempts", "failed at", "reason"], rows);
}
