/** The version that the typical applications run on, and their budgets. docs/internals/testing.md explains both. */
import { expect } from "bun:test";
import { dirname } from "node:path";
import type * as Testing from "../../../src/testing/index.ts";
import { defaultProgram, ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { executableOf, importFrom, libraryOf, releases, sourceOf } from "../../support/releases/releases.ts";
import { projectRoot } from "../../support/source-files.ts";

const version = process.env["MUFAKAT_TEST_RELEASE"] || undefined;
export const release = releases.find((each) => each.version === version);
if (version !== undefined && release === undefined) throw new Error(`MUFAKAT_TEST_RELEASE: ${version} is no release.`);

export const source = release ? sourceOf(release) : projectRoot;
export const builtLibrary = (): string => (release ? dirname(libraryOf(release)) : `${projectRoot}/dist/npm/library`);

export const { memoryCluster } = release
  ? await importFrom<typeof Testing>(release, "src/testing/index.ts")
  : await import("../../../src/testing/index.ts");

export async function startNode(): Promise<ProcessCluster> {
  const program = release ? [executableOf(release)] : defaultProgram();
  const nodes = await ProcessCluster.start({ size: 1, program, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
  return nodes;
}

type Counts = Readonly<Record<string, number>>;

/** Prints all counts, and fails if one is above its budget. */
export function expectWithin(application: string, counts: Counts, budget: Counts): void {
  console.log(`${application}: ${JSON.stringify(counts)}`);
  const exceeded = Object.keys(budget).filter((name) => !(counts[name]! <= budget[name]!));
  expect(exceeded.map((name) => `${name} is ${counts[name]}, and its budget is ${budget[name]}`)).toEqual([]);
}
