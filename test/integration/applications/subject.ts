/** The version that the typical applications run on, and their budgets. docs/internals/testing.md explains both. */
import { expect } from "bun:test";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type * as Packages from "../../../deploy/build/npm/packages.ts";
import type * as Testing from "../../../src/testing/index.ts";
import { defaultProgram, ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { executableOf, importFrom, lastRelease, libraryOf, sourceOf } from "../../support/releases/releases.ts";
import { projectRoot } from "../../support/source-files.ts";

const version = process.env["MUFAKAT_TEST_RELEASE"] || undefined;
export const release = version === lastRelease.version ? lastRelease : undefined;
if (version !== undefined && release === undefined)
  throw new Error(`MUFAKAT_TEST_RELEASE: ${version} is not the last release.`);

export const source = release ? sourceOf(release) : projectRoot;
export const builtLibrary = (): string => (release ? dirname(libraryOf(release)) : `${projectRoot}/dist/npm/library`);

export const { memoryCluster } = release
  ? await importFrom<typeof Testing>(release, "src/testing/index.ts")
  : await import("../../../src/testing/index.ts");

export async function startNode(size: number = 1, flags: readonly string[] = []): Promise<ProcessCluster> {
  const program = release ? [executableOf(release)] : defaultProgram();
  const nodes = await ProcessCluster.start({ size, program, flags: [...SLOW_HEARTBEATS, ...flags] });
  await nodes.featureLevelRaised();
  return nodes;
}

/** Packs the client library of a source tree into the folder. @returns what `npm install` takes */
export async function packageOf(tree: string, folder: string): Promise<string> {
  const { packClient } = (await import(join(tree, "deploy/build/npm/packages.ts"))) as typeof Packages;
  mkdirSync(folder, { recursive: true });
  return `mufakat@file:${await packClient(folder)}`;
}

type Counts = Readonly<Record<string, number>>;

/** Prints all counts, and fails if one is above its budget. */
export function expectWithin(application: string, counts: Counts, budget: Counts): void {
  console.log(`${application}: ${JSON.stringify(counts)}`);
  const exceeded = Object.keys(budget).filter((name) => !(counts[name]! <= budget[name]!));
  expect(exceeded.map((name) => `${name} is ${counts[name]}, and its budget is ${budget[name]}`)).toEqual([]);
}
