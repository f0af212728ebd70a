import { defaultProgram } from "../../../test/support/cluster/process-cluster.ts";
import { findPeers } from "../peers/installed.ts";
import { barsOf } from "../report/charts.ts";
import { circumstancesOf, versionOfBuild } from "../report/circumstances.ts";
import { type Comparison, comparisonPage, comparisonText, type Row, rowsOf } from "../report/comparison.ts";
import { writeJson, writeMeasured, writePicture } from "../report/files.ts";
import { takeTurns } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { groupsOf, WORKLOAD_NAMES } from "../workloads/list.ts";
import { readOptions } from "./options.ts";

/** The workloads of the published table. */
const PUBLISHED = ["locks", "one-lock", "open-loop", "messages", "batches", "cache", "failover"];

/** Measures mufakat beside the other systems that are installed. */
export async function compare(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, {
    known: WORKLOAD_NAMES,
    only: PUBLISHED,
    flags: ["rounds", "write"],
    warmSeconds: 8,
    rounds: 5,
    seconds: 1.5,
  });
  const program = defaultProgram();
  const disk = slowDisk(options.diskMs);
  const { versions, skipped } = findPeers(options.isQuick ? "working" : "current");
  for (const line of skipped) console.log(`SKIPPED, ${line}`);
  const circumstances = circumstancesOf({ mufakat: versionOfBuild(program), bun: Bun.version, ...versions }, options);

  const rows: Row[] = [];
  for (const group of groupsOf(options.only)) {
    await using stage = new Stage(program, disk, options.isQuick);
    for (const workload of group) {
      const contenders = workload.contenders.filter(({ needs }) => needs.every((peer) => peer in versions));
      const entries = contenders.map((contender) => ({ contender, stage }));
      rows.push(...rowsOf(workload, await takeTurns(workload, entries, options)));
    }
  }

  const comparison: Comparison = { ...circumstances, rows, skipped };
  console.log(`\n${comparisonText(comparison)}`);
  if (options.json !== undefined) writeJson(options.json, comparison);
  if (!options.write) return;
  writeJson(`${import.meta.dir}/../../results/compare.json`, comparison);
  writePicture("compare", barsOf(rows));
  writeMeasured("reference/benchmarks.md", "compare", comparisonPage(comparison));
}
