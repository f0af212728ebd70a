import { check } from "./violation.ts";
import type { ClientOperation } from "./linearizability/client-operation.ts";
import { judgeLinearizability } from "./linearizability/judge-histories.ts";

/** Search budget per object: about 0.1 s, hundreds of times what a typical run needs in total. */
const MAX_STEPS = 100_000;

/**
 * Checks that clients saw a linearizable history of every object (rule H1).
 *
 * @returns the number of objects left undecided because the budget ran out
 * @throws {Violation}
 */
export function checkLinearizability(operations: readonly ClientOperation<unknown>[]): number {
  let undecided = 0;
  for (const { object, verdict, explanation } of judgeLinearizability(operations, MAX_STEPS)) {
    check(verdict !== "violation", "linearizability", () => `${object}: ${explanation.join("\n")}`);
    if (verdict === "undecided") undecided++;
  }
  return undecided;
}
