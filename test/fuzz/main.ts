/* The command line of the fuzzer. It exits with 1 after a finding. */
import { parseArgs } from "node:util";
import { describeFindings, fuzz, type FuzzOptions, processorMs, type Report, unpackInput } from "./fuzz.ts";
import { loadTargets } from "./targets/all.ts";

const names = (await loadTargets()).map(({ name }) => name);
const USAGE = `Usage: npm run fuzz -- [--cases N] [--seed S] [--target NAME [--input FINDING]]\nTargets: ${names.join(", ")}`;

let options: FuzzOptions;
try {
  options = readOptions();
} catch (error) {
  console.error(`${(error as Error).message}\n${USAGE}`);
  process.exit(64);
}
printRow("target", "cases", "accepted", "µs/case", "findings");
const reports = await fuzz(options, printReport);
const findings = reports.flatMap(describeFindings);
for (const finding of findings) console.log(`\n${finding}`);
const total = reports.reduce((sum, { cases }) => sum + cases, 0);
console.log(
  `\nSeed ${options.seed}: ${total} cases, ${findings.length} findings, ${Math.round(processorMs() / 1000)} s CPU`,
);
process.exitCode = findings.length === 0 ? 0 : 1;

function readOptions(): FuzzOptions {
  const text = { type: "string" } as const;
  const { values } = parseArgs({ options: { cases: text, seed: text, target: text, input: text } });
  const { cases = "1000000", seed = "0", target, input } = values;
  if (!/^[1-9]\d{0,8}$/.test(cases)) throw new Error("--cases must be a whole number from 1 to 999999999.");
  if (!/^\d{1,15}$/.test(seed)) throw new Error("--seed must be a whole number of at most 15 digits.");
  if (target !== undefined && !names.includes(target)) throw new Error(`There is no target "${target}".`);
  if (input === undefined) return { cases: Number(cases), seed: Number(seed), target };
  if (target === undefined) throw new Error("--input needs --target.");
  try {
    return { cases: 1, seed: 0, target, input: unpackInput(input) };
  } catch {
    throw new Error("--input is damaged: copy the whole command that the finding printed.");
  }
}

function printReport({ name, cases, accepted, processorMs: tookMs, findings: { length } }: Report): void {
  printRow(name, cases, `${((100 * accepted) / cases).toFixed(1)} %`, Math.round((1000 * tookMs) / cases), length);
}

function printRow(name: string, ...cells: (string | number)[]): void {
  console.log(name.padEnd(22) + cells.map((cell) => String(cell).padStart(10)).join(""));
}
