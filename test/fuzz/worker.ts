/* Runs the cases on a thread that `fuzz` can stop, and holds each case to its time and allocation bounds. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import { Prng } from "../../src/core/kernel/prng.ts";
import { type Assignment, type Finding, processorMs, type Report } from "./fuzz.ts";
import { mutate } from "./mutate.ts";
import { plants } from "./plants.ts";
import type { Subject, Target } from "./target.ts";
import { loadTargets } from "./targets/all.ts";

const MAX_CASE_MS = 500;
const MAX_BUFFER_BYTES = 16 * 2 ** 20;
const MAX_FINDINGS = 10;

const { options, directory, progress, current } = workerData as Assignment;
let largestBuffer = 0;

// The process size does not show a large buffer until its pages are written.
globalThis.Uint8Array = new Proxy(Uint8Array, {
  construct(original, inputs: [number]) {
    const [size] = inputs;
    if (typeof size === "number" && size > largestBuffer) largestBuffer = size;
    return new original(...inputs);
  },
});

if (options.plant !== undefined) plants[options.plant]();
const chosen = await loadTargets(options.target);
const weights = chosen.reduce((sum, { weight }) => sum + weight, 0);
for (const target of chosen) {
  parentPort?.postMessage(target.name);
  parentPort?.postMessage(await fuzzTarget(target, Math.ceil((options.cases * target.weight) / weights)));
}
parentPort?.postMessage(null);

async function fuzzTarget(target: Target, cases: number): Promise<Report> {
  const subject = await target.open(mkdtempSync(join(directory, "target-")));
  const findings = new Map<string, Finding>();
  const note = (input: Uint8Array, error: Error): void => {
    const kind = String(error).replace(/\n.*/s, "").replaceAll(/\d+/g, "");
    const known = findings.get(kind);
    if (known === undefined ? findings.size === MAX_FINDINGS : known.input.length <= input.length) return;
    findings.set(kind, { input, cause: (options.input && error.stack) ?? String(error) });
  };
  for (const sample of options.input === undefined ? subject.samples : []) {
    const outcome = await runCase(subject, sample);
    if (outcome !== true) note(sample, outcome === false ? new Error("a valid sample was refused") : outcome);
  }
  // Most cases throw, and only a replay needs the stack.
  if (options.input === undefined) Error.stackTraceLimit = 0;
  const random = new Prng(options.seed);
  const startMs = processorMs();
  let accepted = 0;
  for (let i = 0; i < cases; i++) {
    const input = options.input ?? mutate(subject, random);
    const outcome = await runCase(subject, input);
    if (outcome === true) accepted++;
    else if (outcome !== false) note(input, outcome);
  }
  Error.stackTraceLimit = 10;
  Atomics.store(progress, 0, 0);
  return { name: target.name, cases, accepted, processorMs: processorMs() - startMs, findings: [...findings.values()] };
}

async function runCase(subject: Subject, input: Uint8Array): Promise<boolean | Error> {
  current.set(input);
  progress[1] = input.length;
  Atomics.add(progress, 0, 1);
  largestBuffer = 0;
  try {
    const startMs = performance.now();
    const isAccepted = await subject.run(input);
    if (largestBuffer > MAX_BUFFER_BYTES) return new Error(`the case allocated a buffer of ${largestBuffer} bytes`);
    if (performance.now() - startMs < MAX_CASE_MS) return isAccepted;
    // A busy machine can delay any case, so only the processor time of a second run counts.
    const beforeMs = processorMs();
    await subject.run(input);
    const tookMs = Math.round(processorMs() - beforeMs);
    return tookMs < MAX_CASE_MS ? isAccepted : new Error(`the case took ${tookMs} ms`);
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error));
  }
}
