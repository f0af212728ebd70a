import { figure } from "../report/markdown.ts";
import { appendAt, appendEntries, validatorsOf } from "../workloads/ledger.ts";
import { restartAll, type Sizer, sizeOf } from "./sizer.ts";

export const sizeLedger: Sizer = async (stage, { warmSeconds, seconds }) => {
  const cluster = await validatorsOf(stage);
  const warmUp = await appendEntries(stage, warmSeconds + seconds);
  const rate = await appendEntries(stage, 2 * seconds);
  const size = sizeOf(`${figure(warmUp.operations + rate.operations)} ledger entries of 128 B, 4 nodes`, cluster);
  return [{ ...size, restartSeconds: await restartAll(cluster, appendAt), note: `${figure(rate.value)} entries/s` }];
};
