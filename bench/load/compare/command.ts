import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { exitOnSignals } from "../clusters/on-exit.ts";
import { slowDisk } from "../clusters/slow-disk.ts";
import { chosenParts, UsageError } from "../usage.ts";
import {
  circumstances,
  type Comparison,
  compare,
  DEFAULT_PARTS,
  type Effort,
  PARTS,
  QUICK,
  WHOLE,
} from "./comparison.ts";
import { Contenders } from "./contenders.ts";
import { markdownOf } from "./markdown.ts";
import { pictureOf } from "./picture.ts";

export interface CompareFlags {
  readonly quick: boolean;
  /** Comma-separated parts to measure. */
  readonly parts: string | undefined;
  /** Replaces the stored results, and the table and picture of docs/performance.md. */
  readonly write: boolean;
  readonly diskMs: number;
  readonly json: string | undefined;
}

const root = join(import.meta.dir, "../../..");
const PICTURE = "pictures/compare.svg";
const BEGIN = "<!-- measured by `npm run bench:load -- compare --write` -->";
const END = "<!-- end of what was measured -->";

/** Compares mufakat with the other systems that are installed. */
export async function compareCommand(program: Program, flags: CompareFlags, changed: Partial<Effort>): Promise<void> {
  const { quick, diskMs } = flags;
  const chosen = chosenParts(flags.parts ?? DEFAULT_PARTS.join(), PARTS);
  if (quick && flags.write) throw new UsageError("--write cannot be used with --quick, which is only a smoke test");
  exitOnSignals();
  const contenders = new Contenders(program, slowDisk(diskMs), quick ? "working" : "current");
  for (const line of contenders.skipped) console.log(`SKIPPED, ${line}`);
  const effort = { ...(quick ? QUICK : WHOLE), ...changed };
  const comparison = { diskMs, ...(await circumstances(contenders, () => compare(contenders, chosen, effort))) };
  console.log(`\n${markdownOf(comparison)}`);
  if (flags.json !== undefined) writeJson(flags.json, comparison);
  if (flags.write) writeResults(comparison);
}

export function writeResults(comparison: Comparison): void {
  writeJson(join(root, "bench/results/compare.json"), comparison);
  writeFileSync(join(root, "docs", PICTURE), pictureOf(comparison.rows));
  const page = join(root, "docs/performance.md");
  writeFileSync(page, withMeasured(readFileSync(page, "utf8"), pageOf(comparison)));
}

/** The generated part of docs/performance.md. */
export function pageOf(comparison: Comparison): string {
  return `${markdownOf(comparison)}\n\n![The table's medians as bars](${PICTURE})`;
}

/** Replaces the text between the page's two markers. @throws if they are missing */
export function withMeasured(page: string, measured: string): string {
  const begin = page.indexOf(BEGIN);
  const end = page.indexOf(END);
  if (begin < 0 || end < begin) throw new Error(`the page lacks the markers ${BEGIN} and ${END}`);
  return `${page.slice(0, begin + BEGIN.length)}\n\n${measured}\n\n${page.slice(end)}`;
}

export function writeJson(path: string, value: unknown): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${JSON.stringify(value, null, 2)}\n`);
}
