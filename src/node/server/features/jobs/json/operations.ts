import type { Register } from "../../../plumbing/handlers/handler.ts";
import type { SearchPacer } from "../../../plumbing/search/pacer.ts";
import type { NodeContext } from "../../../plumbing/subsystem/subsystem.ts";
import type { JobDependencies } from "../operations.ts";
import { addOperations } from "./add.ts";
import { changeOperations } from "./changes.ts";
import { claimOperation } from "./claims.ts";
import { flowOperation } from "./flows.ts";
import { JobQueue, type OpenJobQueue } from "./job-queue.ts";
import { Outcomes } from "./outcomes.ts";
import { readOperations } from "./reads.ts";
import { schedulerOperations } from "./schedulers.ts";
import { searchOperations } from "./search.ts";
import { settlementOperations } from "./settlements.ts";
import { statsOperation } from "./stats.ts";

type JsonJobDependencies = Pick<JobDependencies, "shards" | "admit"> &
  Pick<NodeContext, "clock" | "log"> & { readonly pacer: SearchPacer };

/** Jobs as JSON, for any language. These handlers send the commands that `mufakat/bullmq` sends. */
export function jsonJobOperations(register: Register, { shards, admit, clock, log, pacer }: JsonJobDependencies): void {
  const open: OpenJobQueue = (key) => new JobQueue(shards(), clock, key);
  addOperations(register, open, admit);
  flowOperation(register, open, admit);
  readOperations(register, open, new Outcomes());
  statsOperation(register, open);
  changeOperations(register, open);
  claimOperation(register, open, log);
  settlementOperations(register, open);
  schedulerOperations(register, open);
  searchOperations(register, open, pacer);
}
