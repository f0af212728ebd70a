import { buildRouteMap } from "@stricli/core";
import { setJobScheduler } from "../../../api/job-queue/schedulers.ts";
import { shownName } from "../../../api/names.ts";
import { WallTime } from "../../../api/search.ts";
import { durationMsOf } from "../../../api/text/duration.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { Output } from "../../../library/client/operations.ts";
import type { CliContext } from "../../context.ts";
import { CliError } from "../../support/cli-error.ts";
import { allPages } from "../../support/cluster/cluster-client.ts";
import { checkJobQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { fieldFlag, fieldParser, numberFlag, optionalFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, shortDuration, tableText } from "../../support/streams/output.ts";
import { truncateCell } from "../queue/inspect.ts";
import { isoTimeMs } from "../search/filter-flags.ts";
import { isoTime } from "./inspect.ts";
import { dataArgument, dataFileFlag, jobFields, jobFlags, readData, requireFlag } from "./job-flags.ts";
import { callJobQueue, callJobs, queueArgument } from "./requests.ts";

const PAGE = 1_000;

const { input } = setJobScheduler;

const schedulerArgument = {
  brief: "Id of the scheduler",
  placeholder: "SCHEDULER",
  parse: fieldParser("SCHEDULER", () => input.shape.scheduler),
} as const;

const setCommand = clientCommand({
  brief: "Create or replace a scheduler that adds jobs",
  details: ["A scheduler adds its next job when a worker takes the present one."],
  args: [queueArgument, schedulerArgument, { ...dataArgument, brief: "The data of its jobs, as JSON (default {})" }],
  flags: {
    cron: fieldFlag(input, "cron", "Cron expression: five fields, or six with seconds first", "EXPRESSION"),
    every: numberFlag(input, "every", "Seconds between jobs, instead of --cron; the first is due at once", "SECONDS"),
    zone: fieldFlag(input, "zone", "Time zone of --cron, such as Asia/Jakarta (default UTC)", "ZONE"),
    limit: numberFlag(input, "limit", "End after this many jobs", "N"),
    start: optionalFlag("Start at an ISO time or date, or after a duration, such as 2h", "TIME", timeParser("--start")),
    end: optionalFlag("End at this time. A time without an offset is UTC", "TIME", timeParser("--end")),
    file: dataFileFlag,
    ...jobFlags,
    create: createFlag,
  },
  async run(context, queue, scheduler, argument) {
    const { cron, every, zone, limit, start, end, file } = context.flags;
    if ((cron === undefined) === (every === undefined)) throw new CliError("usage", "Give either --cron or --every.");
    requireFlag(context.flags, "cron", ["zone"]);
    const fields = { cron, every, zone, limit, start_at_ms: start, end_at_ms: end, ...jobFields(context.flags) };
    const data = (argument ?? file) === undefined ? undefined : await readData(context, argument);
    await checkJobQueueName(context, queue, { expects: "new", create: context.flags.create });
    const set = await callJobs(context, "jobs.setScheduler", { queue, scheduler, ...fields, data });
    context.print(set, plain`${scheduler} adds jobs to ${queue}, next at ${isoTime(set.next_at_ms) ?? ""}\n`);
  },
});

const lsCommand = clientCommand({
  brief: "List a job queue's schedulers",
  args: [queueArgument],
  async run(context, queue) {
    await checkJobQueueName(context, queue);
    const pages = await allPages((after) => callJobs(context, "jobs.schedulers", { queue, after, limit: PAGE }));
    const schedulers = pages.flatMap((page) => page.schedulers);
    context.print({ queue, schedulers }, () =>
      schedulers.length === 0 ? plain`${queue} has no scheduler\n` : schedulersText(context, schedulers),
    );
  },
});

const rmCommand = clientCommand({
  brief: "Remove a scheduler",
  details: ["Its next job is removed too, if that is still delayed."],
  args: [queueArgument, schedulerArgument],
  async run(context, queue, scheduler) {
    const removed = await callJobQueue(context, "jobs.removeScheduler", { queue, scheduler });
    context.print(removed, plain`${scheduler} was removed\n`);
  },
});

export const schedulerRoutes = buildRouteMap({
  routes: { set: setCommand, ls: lsCommand, rm: rmCommand },
  aliases: { list: "ls" },
  docs: { brief: "Manage job schedulers" },
});

function timeParser(flag: string): (text: string) => number {
  return (text) => {
    const aheadMs = durationMsOf(text);
    const wallMs = aheadMs === undefined ? isoTimeMs(text) : Math.round(Date.now() + aheadMs);
    if (WallTime.safeParse(wallMs).success) return wallMs;
    throw new StartError(
      `${flag} must be a time such as 2027-01-31T08:00+07:00, or a duration from now, such as 2h, not ${shownName(text)}.`,
    );
  };
}

function schedulersText(context: CliContext, schedulers: Output<"jobs.schedulers">["schedulers"]): string {
  const rows = schedulers.map((each) => [
    each.scheduler,
    truncateCell(each.name),
    each.every_ms === undefined ? (each.cron ?? "") : `every ${shortDuration(each.every_ms)}`,
    each.zone ?? "",
    each.limit === undefined ? String(each.iterations) : `${each.iterations} of ${each.limit}`,
    isoTime(each.next_at_ms) ?? "",
    truncateCell(jsonLine(each.data)),
  ]);
  return tableText(context, ["scheduler", "name", "times", "zone", "jobs", "next", "data"], rows);
}
