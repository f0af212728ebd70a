import { readFileSync } from "node:fs";
import { defaultProgram } from "../../../test/support/cluster/process-cluster.ts";
import { recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { writeJson, writeMeasured, writePicture } from "../report/files.ts";
import { joinedSizes, type Size, type Sizes, sizesText } from "../report/sizes.ts";
import { Stage } from "../rounds/stage.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { sizeBacklog } from "../sizing/backlog.ts";
import { bodySizers } from "../sizing/bodies.ts";
import { sizeCache } from "../sizing/cache.ts";
import { sizeIdle } from "../sizing/idle.ts";
import { sizeJobs } from "../sizing/jobs.ts";
import { sizeLedger } from "../sizing/ledger.ts";
import { sizeLocks, sizeWaiters } from "../sizing/locks.ts";
import { sizeMixed } from "../sizing/mixed.ts";
import type { Sizer } from "../sizing/sizer.ts";
import { sizeSqs } from "../sizing/sqs.ts";
import { readOptions } from "./options.ts";

const SIZERS: Readonly<Record<string, Sizer>> = {
  idle: sizeIdle,
  locks: sizeLocks,
  waiters: sizeWaiters,
  backlog: sizeBacklog,
  ...bodySizers,
  sqs: sizeSqs,
  jobs: sizeJobs,
  cache: sizeCache,
  ledger: sizeLedger,
  mixed: sizeMixed,
};

/** The published rows of each sizer. */
const RESULTS = `${import.meta.dir}/../../results/sizing.json`;

/** Measures a node's memory and disk use in several states. The states run one after another, so that none disturbs another. */
export async function sizing(flags: readonly string[]): Promise<void> {
  const known = Object.keys(SIZERS);
  const options = readOptions(flags, {
    known,
    only: known,
    flags: ["write", "mb", "busy"],
    writesRows: true,
    warmSeconds: 4,
    rounds: 1,
    seconds: 6,
  });
  const program = defaultProgram();
  const disk = slowDisk(options.diskMs);
  const circumstances = recordCircumstances({ mufakat: versionOfBuild(program) }, options);

  const measured: Record<string, Sizes> = {};
  const pictures = new Map<string, string>();
  for (const [name, measure] of Object.entries(SIZERS)) {
    if (!options.only.includes(name)) continue;
    console.log(name);
    await using stage = new Stage(program, disk, options.isQuick);
    const sizes = await measure(stage, options, pictures);
    measured[name] = { ...circumstances, sizes: options.isBusy ? sizes.map(withoutRestart) : sizes };
  }

  const results = joinedSizes(Object.values(measured));
  console.log(`\n${sizesText(results)}`);
  if (options.json !== undefined) writeJson(options.json, results);
  if (!options.write) return;
  for (const [name, svg] of pictures) writePicture(name, svg);
  const stored = JSON.parse(readFileSync(RESULTS, "utf8")) as Record<string, Sizes>;
  const all = Object.fromEntries(known.map((name) => [name, measured[name] ?? stored[name]]));
  writeJson(RESULTS, all);
  const parts = Object.values(all).filter((part) => part !== undefined);
  writeMeasured("operating/checklist.md", "sizing", sizesText(joinedSizes(parts)));
}

function withoutRestart({ restartSeconds: _, ...size }: Size): Size {
  return size;
}
