import { type Change, type Changes, changesText } from "./changes.ts";
import { figure } from "./markdown.ts";

/** Processor time per operation may not rise by more than this from one release to the next. */
const MAX_RISE_PERCENT = 5;

/** The exit code of `costs` if a time has risen. A run that fails exits with 1. */
export const RISEN_EXIT_CODE = 2;

export function hasRisen({ ratio }: Change): boolean {
  return ratio.median > 1 + MAX_RISE_PERCENT / 100;
}

/** The table of processor times, and then the workloads whose time has risen. */
export function risenText(results: Changes, release: string): string {
  const rise = `more than ${MAX_RISE_PERCENT} % more processor time per operation than in ${release}`;
  const lines = results.changes
    .filter(hasRisen)
    .map(({ workload, ratio }) => `- ${workload}: ${figure(100 * (ratio.median - 1))} % more, in ${ratio.runs} rounds`);
  const verdict = lines.length === 0 ? `No workload takes ${rise}.` : `These take ${rise}:\n\n${lines.join("\n")}`;
  return `${changesText(results)}\n\n${verdict}`;
}
