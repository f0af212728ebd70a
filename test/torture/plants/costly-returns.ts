/** Planted: the first job of a return counts as started, also for the rate limit, and the others stall. */
import { eachJobCommand } from "../../planted/job-commands.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands(
  eachJobCommand((command) =>
    command.type === "unclaim" ? { type: "giveBack", queue: command.queue, ...command.locks[0]! } : command,
  ),
);
