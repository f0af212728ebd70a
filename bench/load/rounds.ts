import { range, table } from "./compare/markdown.ts";
import type { Run } from "./drive.ts";
import { type Summary, summarize } from "./samples.ts";

export interface Rounds {
  /** The load on each rival before the first round, for JIT compilation. */
  readonly warmSeconds: number;
  readonly rounds: number;
  readonly seconds: number;
}

export type Rivals = Record<string, (seconds: number) => Promise<Run>>;

/** Warms up each rival, then runs them in turn. @returns each rival's results, by round */
export async function alternate<Result>(
  rivals: Readonly<Record<string, (seconds: number) => Promise<Result>>>,
  { warmSeconds, rounds, seconds }: Rounds,
  beforeTurn?: (name: string) => Promise<void>,
): Promise<Map<string, Result[]>> {
  if (warmSeconds > 0) for (const measure of Object.values(rivals)) await measure(warmSeconds);
  const results = new Map<string, Result[]>();
  for (let round = 0; round < rounds; round++) {
    for (const [name, measure] of Object.entries(rivals)) {
      await beforeTurn?.(name);
      results.set(name, [...(results.get(name) ?? []), await measure(seconds)]);
    }
  }
  return results;
}

/** Lets the rivals take turns, and prints their rates with the first one's ratio to each, taken round by round. */
export async function takeTurns(title: string, rivals: Rivals, effort: Rounds): Promise<Record<string, Summary>> {
  const rows = [...(await alternate(rivals, effort))].map(([name, runs]) => ({ name, runs }));
  const results: Record<string, Summary> = {};
  const lines = rows.map(({ name, runs }, at) => {
    const rate = summarize(runs.map((run) => run.perSecond));
    const ratio = summarize(runs.map((run, round) => (rows[0]?.runs[round]?.perSecond ?? 0) / run.perSecond));
    const latencies = (["p50Ms", "p99Ms"] as const).map((field) => summarize(runs.map((run) => run[field])).median);
    results[`${title}: ${name}`] = rate;
    return [name, range(rate, 0), ...latencies.map((ms) => ms.toFixed(1)), at === 0 ? "" : range(ratio, 2)];
  });
  console.log(`\n${table([title, "per second", "p50 ms", "p99 ms", "first / this"], lines)}`);
  return results;
}
