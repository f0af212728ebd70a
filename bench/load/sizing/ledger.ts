import { figure } from "../report/markdown.ts";
import { appendAt, appendEntries, sharedValidators } from "../workloads/ledger.ts";
import { restartAll, type Sizer, measureSize } from "./sizer.ts";

export const sizeLedger: Sizer = async (stage, { warmSeconds, seconds }) => {
  const cluster = await sharedValidators(stage);
  const warmUp = await appendEntries(stage, warmSeconds + seconds);
  const rate = await appendEntries(stage, 2 * seconds);
  const size = measureSize(`${figure(warmUp.operations + rate.operations)} ledger entries of 128 B, 4 nodes`, cluster);
  return [{ ...size, restartSeconds: await restartAll(cluster, appendAt), note: `${figure(rate.value)} entries/s` }];
};
