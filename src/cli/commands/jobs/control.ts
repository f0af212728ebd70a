/** The commands that change one job, or pause a queue. */
import { cancelJob, setJobData } from "../../../api/job-queue/jobs.ts";
import { checkJobQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { fieldFlag } from "../../support/definition/flags.ts";
import { plain } from "../../support/streams/output.ts";
import { dataArgument, dataFileFlag, readData } from "./job-flags.ts";
import { callJobQueue, callJobs, idArgument, queueArgument } from "./requests.ts";

export const editCommand = clientCommand({
  brief: "Replace a job's data",
  details: ["The job keeps its state. An attempt that is under way keeps the old data."],
  exitCodes: "0 replaced, 1 refused, 65 invalid JSON, 69 cluster unavailable",
  args: [queueArgument, idArgument, dataArgument],
  flags: {
    file: dataFileFlag,
    ifVersion: fieldFlag(
      setJobData,
      "if_version",
      "Refuse if the job has changed since `jobs show` printed this version",
      "VERSION",
    ),
  },
  async run(context, queue, id, argument) {
    const data = await readData(context, argument);
    const result = await callJobQueue(context, "jobs.setData", {
      queue,
      id,
      data,
      if_version: context.flags.ifVersion,
    });
    context.print(result, plain`replaced the data of job ${id} in ${queue}\n`);
  },
});

export const promoteCommand = clientCommand({
  brief: "End a job's delay",
  args: [queueArgument, idArgument],
  async run(context, queue, id) {
    const result = await callJobQueue(context, "jobs.promote", { queue, id });
    context.print(result, plain`job ${id} of ${queue} is waiting\n`);
  },
});

export const cancelCommand = clientCommand({
  brief: "Ask the worker of an active job to stop",
  details: [
    "The job runs until its handler ends. Unless the handler completes it, it then fails and is not retried.",
    "Use `jobs rm` for a job that has not started.",
  ],
  args: [queueArgument, idArgument],
  flags: { reason: fieldFlag(cancelJob, "reason", "The reason that the worker gets", "TEXT") },
  async run(context, queue, id) {
    const result = await callJobQueue(context, "jobs.cancel", { queue, id, reason: context.flags.reason });
    context.print(result, plain`asked the worker of job ${id} in ${queue} to stop\n`);
  },
});

export const pauseCommand = clientCommand({
  brief: "Start no further job of a queue",
  details: ["Active jobs go on, and new jobs are accepted."],
  args: [queueArgument],
  flags: { create: createFlag },
  async run(context, queue) {
    await checkJobQueueName(context, queue, { expects: "existing", create: context.flags.create });
    context.print(await callJobs(context, "jobs.pause", { queue }), plain`${queue} is paused\n`);
  },
});

export const resumeCommand = clientCommand({
  brief: "Let a paused job queue start jobs again",
  args: [queueArgument],
  async run(context, queue) {
    await checkJobQueueName(context, queue, { expects: "existing" });
    context.print(await callJobs(context, "jobs.resume", { queue }), plain`${queue} is resumed\n`);
  },
});
