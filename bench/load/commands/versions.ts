import { resolve } from "node:path";
import { type Change, changesText, compareTurns } from "../report/changes.ts";
import { writeJson } from "../report/files.ts";
import { takeTurns } from "../rounds/rounds.ts";
import { WORKLOAD_NAMES } from "../workloads/list.ts";
import { readOptions, UsageError } from "./options.ts";
import { TwoVersions } from "./two-versions.ts";

/** Measures this checkout's executable and another one's, in turns. */
export async function versions(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, {
    known: WORKLOAD_NAMES,
    only: ["locks", "messages-1k", "cache-20", "cache-get"],
    flags: ["rounds", "before"],
    warmSeconds: 120,
    coldRounds: 3,
    rounds: 5,
    seconds: 2,
  });
  if (options.before === undefined) throw new UsageError("versions needs --before CHECKOUT, another version's folder.");
  const both = new TwoVersions(resolve(options.before), options);
  const changes: Change[] = [];
  for (const match of both.matches(({ contenders }) => contenders.filter(({ isOurs }) => isOurs))) {
    const { title, workload } = match;
    const [before, after] = await both.run(match, takeTurns);
    changes.push(...compareTurns(title, workload.unit, before?.turns ?? [], after?.turns ?? []));
  }
  const results = { ...both.circumstances, changes, skipped: both.skipped };
  console.log(`\n${changesText(results)}`);
  if (options.json !== undefined) writeJson(options.json, results);
}
