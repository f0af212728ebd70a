/** Planted: a parent does not wait for its children (rule J3). */
import { releaseParents } from "../../planted/job-commands.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands(releaseParents);
