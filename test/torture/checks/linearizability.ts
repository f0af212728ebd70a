import {
  type Judgement,
  judgeLinearizability,
  judgeParts,
} from "../../../src/sim/checks/linearizability/judge-histories.ts";
import { operationsOf } from "../client-operations.ts";
import type { HistoryRecord } from "../history.ts";
import { callsByKey, keyModel } from "./stores/key-model.ts";
import type { Violation } from "./violation.ts";

/** Search budget per object: a few seconds. */
const MAX_STEPS = 5_000_000;

/** Clients see a linearizable history of every lock, semaphore, session, fence and store's key (rule H1). */
export function checkLinearizability(records: readonly HistoryRecord[]): Violation[] {
  const judgements: Judgement<{ readonly attempts: readonly { readonly n: number }[] }>[] = [
    ...judgeLinearizability(operationsOf(records), MAX_STEPS),
    ...judgeParts("key", keyModel, callsByKey(records), MAX_STEPS),
  ];
  return judgements.flatMap((judgement): Violation[] => {
    const { object, verdict, explanation, sources, steps } = judgement;
    if (verdict === "linearizable") return [];
    const numbers = sources.flatMap(({ attempts }) => attempts.map(({ n }) => n)).toSorted((a, b) => a - b);
    if (verdict === "violation") {
      return [{ rule: "histories are linearizable", what: `${object}: ${explanation.join("\n  ")}`, records: numbers }];
    }
    return [
      { rule: "the linearizability search finishes", what: `${object}: undecided after ${steps} steps`, records: [] },
    ];
  });
}
