/** Planted: a job that should be tried again later is deleted (rule J1). */
import { dropPostponedJobs } from "../../planted/job-commands.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands(dropPostponedJobs);
