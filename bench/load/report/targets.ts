import type { Result } from "../rounds/rounds.ts";
import { ratioByRound, type Summary } from "../rounds/summary.ts";
import type { Workload } from "../rounds/workload.ts";
import { range, table } from "./markdown.ts";

/** A target of a workload, and the ratio that was measured for it. */
export interface Outcome {
  readonly workload: string;
  readonly system: string;
  /** The best of the target's rivals, or all of them if one has no figures. */
  readonly against: string;
  readonly bound: "at least" | "at most";
  readonly wanted: number;
  /** It is missing unless every rival has figures, since the absent one might have been the best. */
  readonly ratio?: Summary;
}

export function outcomesOf({ title, unit, targets = [] }: Workload, results: readonly Result[]): Outcome[] {
  const valuesOf = (name: string): number[] | undefined =>
    results
      .find(({ contender, failure }) => contender.name === name && failure === undefined)
      ?.turns.map(({ value }) => value);
  const bound = unit === "/s" ? "at least" : "at most";
  return targets.map(({ contender, against, ratio: wanted }) => {
    const outcome = { workload: title, system: contender, against: against.join("; "), bound, wanted } as const;
    const own = valuesOf(contender);
    const ratios = against.flatMap((name) => {
      const rival = valuesOf(name);
      return own === undefined || rival === undefined ? [] : { against: name, ratio: ratioByRound(own, rival) };
    });
    if (ratios.length < against.length) return outcome;
    ratios.sort((a, b) => a.ratio.median - b.ratio.median);
    return { ...outcome, ...ratios.at(bound === "at least" ? 0 : -1) };
  });
}

/** A table of the outcomes, or nothing if there are none. */
export function outcomesText(outcomes: readonly Outcome[]): string[] {
  const lines = outcomes.map((outcome, at) => [
    outcome.workload === outcomes[at - 1]?.workload ? "" : outcome.workload,
    outcome.system,
    outcome.against,
    outcome.ratio === undefined ? "" : range(outcome.ratio, { unit: "×", digits: 2 }),
    `${outcome.bound} ${outcome.wanted}×`,
    verdictOf(outcome),
  ]);
  return lines.length === 0
    ? []
    : [table(["workload", "system", "against", "ratio (range)", "target", "result"], lines)];
}

function verdictOf({ ratio, bound, wanted }: Outcome): string {
  if (ratio === undefined) return "not measured";
  return (bound === "at least" ? ratio.median >= wanted : ratio.median <= wanted) ? "met" : "missed";
}
