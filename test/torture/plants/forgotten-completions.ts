/** Planted: a completion is confirmed, but the job waits again (rule J2). */
import { forgetCompletions } from "../../planted/job-commands.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands(forgetCompletions);
