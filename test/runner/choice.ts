/** Turns the arguments of test/run.ts into the files to run. */
import { isInSuite, type Suite, suites } from "./tiers.ts";
import { withSlashes } from "../support/source-files.ts";

export interface Choice {
  readonly suite: Suite;
  readonly files: readonly string[];
  /** Flags for `bun test`. */
  readonly flags: readonly string[];
  /** `--plan`: note the files as open, and run nothing. */
  readonly isPlan: boolean;
}

const USAGE = "Give parts of paths or --failed; flags for bun test follow --. See docs/internals/testing.md.";

/** `--failed` chooses only among `openFiles`. @returns the choice, or the reason why the arguments are refused */
export function choose(
  [given, ...inputs]: readonly string[],
  allFiles: readonly string[],
  openFiles: readonly string[],
): Choice | string {
  const suite = suites.find((name) => name === given);
  if (suite === undefined) return `name a suite: ${suites.join(", ")}`;
  const separator = inputs.includes("--") ? inputs.indexOf("--") : inputs.length;
  const [words, flags] = [inputs.slice(0, separator), inputs.slice(separator + 1)];
  const parts = words.filter((word) => word !== "--failed" && word !== "--plan");
  const option = parts.find((part) => part.startsWith("-"));
  if (option === "--help") return USAGE;
  if (option !== undefined) return `unknown option ${option}. ${USAGE}`;

  const own = allFiles.filter((file) => isInSuite(file, suite));
  const unmatched = parts.find((part) => !own.some((file) => matches(file, part)));
  if (unmatched !== undefined) {
    if (!allFiles.some((file) => matches(file, unmatched))) return `no test file's path contains "${unmatched}"`;
    return `the files whose paths contain "${unmatched}" are not in the suite ${suite}; see test/runner/tiers.ts`;
  }

  const isRepeat = words.includes("--failed");
  const named = own.filter((file) => parts.length === 0 || parts.some((part) => matches(file, part)));
  const files = isRepeat ? named.filter((file) => openFiles.includes(file)) : named;
  if (files.length === 0)
    return "there is nothing to repeat: no full run in this checkout has left such a job failed or unfinished";
  return { suite, files, flags, isPlan: words.includes("--plan") };
}

/** A shell completes a path with `./` in front. */
function matches(file: string, part: string): boolean {
  return `./${file}`.includes(withSlashes(part));
}
