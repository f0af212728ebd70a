import { defaultProgram } from "../../../test/support/cluster/process-cluster.ts";
import { projectRoot } from "../../../test/support/source-files.ts";
import { findPeers } from "../peers/installed.ts";
import { drawBars } from "../report/charts.ts";
import { nodeVersion, recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import {
  type Comparison,
  comparisonText,
  type Failure,
  failuresIn,
  pageOf,
  publishedText,
  type Row,
  comparisonRows,
} from "../report/comparison.ts";
import { writeJson, writeMeasured, writePicture } from "../report/files.ts";
import { type Outcome, outcomesOf } from "../report/targets.ts";
import { type Effort, takeTurns } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import type { Contender, Workload } from "../rounds/workload.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { jobFillWorkloads } from "../workloads/job-fill.ts";
import { jobWorkloads } from "../workloads/jobs.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../workloads/list.ts";
import { fillWorkloads } from "../workloads/messages/fills.ts";
import { storeGrowthWorkloads } from "../workloads/stores/growth.ts";
import { storeWorkloads } from "../workloads/stores/workloads.ts";
import { tagWorkloads } from "../workloads/tags/workloads.ts";
import { topicWorkloads } from "../workloads/topics.ts";
import { readOptions, UsageError } from "./options.ts";

/** Published figures need the Node that a new application would use. */
const CURRENT_NODE = 26;

const USUAL_EFFORT: Effort = { warmSeconds: 120, coldRounds: 3, rounds: 5, seconds: 1.5 };
/** The table of stores has about forty contenders. */
const STORE_EFFORT: Effort = { warmSeconds: 20, coldRounds: 2, rounds: 4, seconds: 1 };

/** The workloads of the published table. */
const PUBLISHED = [
  "locks",
  "one-lock",
  "lock-clients",
  "contended-lock",
  "messages",
  "messages-1k",
  "messages-10k",
  "message-clients",
  "batches",
  "sqs",
  "cache-1000",
  "cache-20",
  "cache-get",
  "near-hits",
  "ledger",
  "ledger-peak",
  "ledger-plain",
  ...fillWorkloads.map(({ name }) => name),
  "failover",
];

/** Measures mufakat beside the other systems that are installed. */
export async function compare(flags: readonly string[]): Promise<void> {
  const comparison = await measure(flags, PUBLISHED);
  if (comparison === undefined) return;
  publish("compare", comparison);
  writePicture("compare", drawBars(comparison.rows));
}

/** Measures BullMQ's Queue and Worker on each store, for the separate table of jobs. */
export async function jobs(flags: readonly string[]): Promise<void> {
  const comparison = await measure(
    flags,
    [...jobWorkloads, ...jobFillWorkloads].map(({ name }) => name),
  );
  if (comparison !== undefined) publish("jobs", comparison);
}

/** Measures push and rate limits, for their separate table. */
export async function serverless(flags: readonly string[]): Promise<void> {
  const comparison = await measure(flags, ["push", "push-latency", "rate-limit"]);
  if (comparison !== undefined) publish("serverless", comparison);
}

/** Measures cache tags and their adapters, for their separate table. */
export async function tags(flags: readonly string[]): Promise<void> {
  const comparison = await measure(
    flags,
    tagWorkloads.map(({ name }) => name),
  );
  if (comparison !== undefined) publish("tags", comparison);
}

/** Measures topics, for their separate table. */
export async function topics(flags: readonly string[]): Promise<void> {
  const comparison = await measure(
    flags,
    topicWorkloads.map(({ name }) => name),
  );
  if (comparison !== undefined) publish("topics", comparison);
}

/** Measures stores, for their separate table. */
export async function stores(flags: readonly string[]): Promise<void> {
  const names = [...storeWorkloads, ...storeGrowthWorkloads].map(({ name }) => name);
  const comparison = await measure(flags, names, STORE_EFFORT);
  if (comparison !== undefined) publish("stores", comparison);
}

function publish(command: string, comparison: Comparison): void {
  writeJson(`${import.meta.dir}/../../results/${command}.json`, comparison);
  writeMeasured(pageOf(command), command, publishedText(comparison));
}

/** Prints the results, and returns them if `--write` asks to publish them. If a peer has failed, the exit code is 1. */
async function measure(
  flags: readonly string[],
  only: readonly string[],
  effort = USUAL_EFFORT,
): Promise<Comparison | undefined> {
  const options = readOptions(flags, { known: WORKLOAD_NAMES, only, flags: ["rounds", "write", "profile"], ...effort });
  const node = nodeVersion();
  if (options.write && !(Number.parseInt(node) >= CURRENT_NODE)) {
    throw new UsageError(`--write needs Node ${CURRENT_NODE} or later on the PATH, which has ${node || "none"}.`);
  }
  const program = defaultProgram();
  const disk = slowDisk(options.diskMs);
  const groups = workloadGroups(options.only);
  const chosen = ({ contenders }: Workload): Contender[] =>
    contenders.filter(({ isOurs }) => isOurs || options.profile === undefined);
  const wanted = groups.flat().flatMap((workload) => chosen(workload).flatMap(({ needs }) => needs));
  const { versions, skipped } = findPeers(wanted, options.isQuick ? "working" : "current");
  for (const line of skipped) console.log(`SKIPPED, ${line}`);
  if (options.write && skipped.length > 0) throw new UsageError("--write needs every peer: install those named above.");
  const circumstances = recordCircumstances({ mufakat: versionOfBuild(program), node, ...versions }, options);

  // A peer's client that has timed out may reject further promises, which would end the process before the table.
  process.on("unhandledRejection", (error) => {
    console.error(error);
    process.exitCode = 1;
  });
  const rows: Row[] = [];
  const failures: Failure[] = [];
  const outcomes: Outcome[] = [];
  const comparison: Comparison = { ...circumstances, rows, failures, outcomes, skipped };
  for (const group of groups) {
    await using stage = new Stage(program, disk, options.isQuick, projectRoot, options.profile);
    for (const workload of group) {
      const contenders = chosen(workload).filter(({ needs }) => needs.every((peer) => peer in versions));
      const entries = contenders.map((contender) => ({ contender, stage }));
      const results = await takeTurns(workload, entries, options);
      rows.push(...comparisonRows(workload, results));
      failures.push(...failuresIn(workload, results));
      outcomes.push(...outcomesOf(workload, results));
      // A failure late in the run must not lose the rows before it.
      if (options.json !== undefined) writeJson(options.json, comparison);
    }
  }

  if (failures.length > 0) process.exitCode = 1;
  console.log(`\n${comparisonText(comparison)}`);
  return options.write ? comparison : undefined;
}
