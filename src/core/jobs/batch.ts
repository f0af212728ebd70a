import { limits } from "../kernel/limits.ts";
import { list } from "../machine/fields.ts";
import { jobCommand } from "./commands.ts";

/** The commands of one request, which become one log entry. Their results are concatenated without a count prefix. */
export const jobCommands = list(jobCommand, 1, limits.maxJobsPerStep);
