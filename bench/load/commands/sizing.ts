import { defaultProgram } from "../../../test/support/cluster/process-cluster.ts";
import { recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { writeJson, writeMeasured, writePicture } from "../report/files.ts";
import { type Size, type Sizes, sizesText } from "../report/sizes.ts";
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

/** Measures a node's memory and disk use in several states. The states run one after another, so that none disturbs another. */
export async function sizing(flags: readonly string[]): Promise<void> {
  const known = Object.keys(SIZERS);
  const options = readOptions(flags, {
    known,
    only: known,
    flags: ["write", "mb"],
    warmSeconds: 4,
    rounds: 1,
    seconds: 6,
  });
  const program = defaultProgram();
  const disk = slowDisk(options.diskMs);
  const circumstances = recordCircumstances({ mufakat: versionOfBuild(program) }, options);

  const sizes: Size[] = [];
  const pictures = new Map<string, string>();
  for (const [name, measure] of Object.entries(SIZERS)) {
    if (!options.only.includes(name)) continue;
    console.log(name);
    await using stage = new Stage(program, disk, options.isQuick);
    sizes.push(...(await measure(stage, options, pictures)));
  }

  const results: Sizes = { ...circumstances, sizes };
  console.log(`\n${sizesText(results)}`);
  if (options.json !== undefined) writeJson(options.json, results);
  if (!options.write) return;
  for (const [name, svg] of pictures) writePicture(name, svg);
  writeJson(`${import.meta.dir}/../../results/sizing.json`, results);
  writeMeasured("operating/checklist.md", "sizing", sizesText(results));
}
