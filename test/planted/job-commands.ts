import type { JobCommand } from "../../src/core/jobs/commands.ts";
import { hashText } from "../../src/core/kernel/hash-table.ts";
import type { RewriteQueueCommand } from "./queue-commands.ts";

export function eachJobCommand(rewrite: (command: JobCommand) => JobCommand): RewriteQueueCommand {
  return (request) => {
    // The torture's plants get the command without the request around it.
    if (request.type === "jobs") return { ...request, commands: request.commands.map(rewrite) };
    if (request.type !== "numbered" || request.command.type !== "jobs") return request;
    return { ...request, command: { ...request.command, commands: request.command.commands.map(rewrite) } };
  };
}

/** The fields of a command that ends an active job and leaves no trace of it. */
export const COMPLETE_AND_DELETE = {
  type: "finish",
  state: "completed",
  value: Uint8Array.of(48),
  attempts: 1,
  keepCount: 0,
  keepMs: undefined,
  keepLimit: undefined,
  metricsPoints: 0,
} as const;

/** Deletes a job that should be tried again after a back-off. */
export const dropPostponedJobs = eachJobCommand((command) =>
  command.type === "postpone" ? { ...command, ...COMPLETE_AND_DELETE } : command,
);

/** Confirms some completions, but lets their jobs wait again. */
export const forgetCompletions = eachJobCommand((command) => {
  if (command.type !== "finish" || hashText(command.token) % 8 !== 0) return command;
  return { ...command, type: "postpone", failedReason: undefined, delayMs: 0, countsAttempt: false };
});

/** Lets a parent wait for a worker instead of its children. */
export const releaseParents = eachJobCommand((command) => {
  if (command.type !== "add") return command;
  return { ...command, jobs: command.jobs.map((job) => ({ ...job, waitsForChildren: false })) };
});
