import { inspect } from "node:util";
import { checkLinearizability } from "./checks/linearizability.ts";
import type { Violation } from "./checks/violation.ts";
import type { HistoryRecord } from "./history.ts";
import { judge } from "./judge.ts";
import { asClocksAllow } from "./lease-bounds.ts";

/**
 * Runs the rule checks and the linearizability search. Simulated histories get only the search: their clients share
 * anonymous holds and reopen sessions, which the rule checks do not expect.
 */
export function verdictOn(records: readonly HistoryRecord[]): Violation[] {
  const [run] = records;
  if (run?.type === "run" && run.network === "simulated") return checkLinearizability(asClocksAllow(records));
  const found = [judge, checkLinearizability].flatMap((check) => {
    try {
      return check(asClocksAllow(records));
    } catch (error) {
      return [{ rule: "the checks can read the history", what: inspect(error), records: [] }];
    }
  });
  return [...checkEnd(records), ...found];
}

/** A run that stopped early has not shown that nothing was lost. */
function checkEnd(records: readonly HistoryRecord[]): Violation[] {
  const failures = records.flatMap((record) =>
    record.type === "failure" ? [{ rule: "the run itself does not fail", what: record.what, records: [] }] : [],
  );
  if (records[0]?.type !== "run" || records.at(-1)?.type === "end") return failures;
  const what = "the history is truncated, so other violations may be due to requests that it lacks";
  return [...failures, { rule: "a run reaches its end", what, records: [] }];
}
