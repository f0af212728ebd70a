import { checkAnswers } from "./checks/answers.ts";
import { checkBursts } from "./checks/bursts.ts";
import { checkCachedValues } from "./checks/cached-values.ts";
import { checkExits, checkLeaders, checkRecovery, checkReplicas } from "./checks/cluster.ts";
import { checkCycles } from "./checks/cycles.ts";
import { checkDeadlocks } from "./checks/deadlocks.ts";
import { checkDrains } from "./checks/drains.ts";
import { checkFences } from "./checks/fences.ts";
import { checkItems } from "./checks/items.ts";
import { checkJobCompletions, checkJobLoss, checkJobTokens, checkKeyedAdds, checkParents } from "./checks/jobs.ts";
import { checkHoldsAreKept, checkLeases, checkReleases } from "./checks/leases.ts";
import { checkLibraries } from "./checks/libraries.ts";
import { checkCampaigns, checkRevisions, checkObservers } from "./checks/campaigns.ts";
import { checkCounts, checkDeadLetters, checkLoss, checkReasons } from "./checks/messages/accounts.ts";
import { checkBodies, checkDropped, checkDuplicates, checkRefusedPublishes } from "./checks/messages/identity.ts";
import { checkFirstDeliveries, checkGroups } from "./checks/messages/order.ts";
import { checkAttempts, checkReceipts, checkRefusals } from "./checks/messages/receipts.ts";
import { checkDelays, checkVisibility } from "./checks/messages/times.ts";
import { checkMultiLocks, checkNeedlessDeadlocks } from "./checks/multi-locks.ts";
import { checkPermitLimits, checkPermitReads, checkPermitSums } from "./checks/permits.ts";
import { checkPermitsAreKept, checkPermitReleases, checkSlots } from "./checks/permit-leases.ts";
import { checkProgress } from "./checks/progress.ts";
import { checkPushes } from "./checks/pushes/pushes.ts";
import { checkRateLimits } from "./checks/rate-limits.ts";
import { checkTags } from "./checks/tags.ts";
import { checkFifo, checkPermitFifo } from "./checks/queues.ts";
import { checkReadHolds, checkReadOrder } from "./checks/reads.ts";
import { checkOneGrant, checkRetries } from "./checks/retries.ts";
import { checkSessionEnds, checkSessionLeases } from "./checks/sessions.ts";
import { checkSqs } from "./checks/sqs.ts";
import { checkBank } from "./checks/stores/bank.ts";
import { checkTokenOrder, checkTokenOwners } from "./checks/tokens.ts";
import { checkTopics } from "./checks/topics/topics.ts";
import type { Check, Evidence, Violation } from "./checks/violation.ts";
import type { HistoryRecord } from "./history.ts";
import { Holds } from "./holds.ts";
import { Messages } from "./messages.ts";
import { PermitHolds } from "./permit-holds.ts";

const checks: readonly Check[] = [
  checkTokenOrder,
  checkTokenOwners,
  checkLeases,
  checkHoldsAreKept,
  checkReleases,
  checkSessionLeases,
  checkSessionEnds,
  checkFences,
  checkRetries,
  checkOneGrant,
  checkReadOrder,
  checkReadHolds,
  checkFifo,
  checkPermitFifo,
  checkMultiLocks,
  checkNeedlessDeadlocks,
  checkSlots,
  checkPermitSums,
  checkPermitsAreKept,
  checkPermitReleases,
  checkPermitLimits,
  checkPermitReads,
  checkCampaigns,
  checkRevisions,
  checkObservers,
  checkDeadlocks,
  checkCycles,
  checkLoss,
  checkRefusedPublishes,
  checkDuplicates,
  checkDropped,
  checkBodies,
  checkAttempts,
  checkReceipts,
  checkRefusals,
  checkVisibility,
  checkDelays,
  checkGroups,
  checkFirstDeliveries,
  checkDeadLetters,
  checkReasons,
  checkCounts,
  checkSqs,
  checkJobLoss,
  checkJobCompletions,
  checkKeyedAdds,
  checkJobTokens,
  checkParents,
  checkBursts,
  checkPushes,
  checkDrains,
  checkTopics,
  checkBank,
  checkRateLimits,
  checkItems,
  checkCachedValues,
  checkTags,
  checkLibraries,
  checkLeaders,
  checkExits,
  checkRecovery,
  checkProgress,
  checkReplicas,
  checkAnswers,
];

/** Runs every rule check on a history. `verdictOn` adds the linearizability search. */
export function judge(records: readonly HistoryRecord[]): Violation[] {
  const evidence = evidenceOf(records);
  return checks.flatMap((check) => check(evidence));
}

/** Builds the indexes that the checks share. */
export function evidenceOf(records: readonly HistoryRecord[]): Evidence {
  const holds = new Holds(records);
  return { records, holds, permits: new PermitHolds(holds), messages: new Messages(holds.requests) };
}
