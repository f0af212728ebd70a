/* Starts the fuzzing thread, and stops it if a case does not end or keeps allocating. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { MAX_INPUT_BYTES } from "./mutate.ts";
import type { plants } from "./plants.ts";

export interface FuzzOptions {
  /** The total, which the targets share by weight. */
  readonly cases: number;
  readonly seed: number;
  readonly target?: string | undefined;
  /** Replaces the mutated inputs, to replay a finding. */
  readonly input?: Uint8Array | undefined;
  readonly plant?: keyof typeof plants;
  /** The processor time after which a case counts as endless. */
  readonly stallMs?: number;
}

export interface Finding {
  readonly cause: string;
  readonly input: Uint8Array;
}

export interface Report {
  readonly name: string;
  readonly cases: number;
  readonly accepted: number;
  readonly processorMs: number;
  /** The shortest input for each distinct cause. */
  readonly findings: readonly Finding[];
}

export interface Assignment {
  readonly options: FuzzOptions;
  readonly directory: string;
  /** Shared memory: the number of the running case, or 0 between targets, and the length of its input. */
  readonly progress: Int32Array;
  /** Shared memory: the input of the running case. */
  readonly current: Uint8Array;
}

const WATCH_MS = 100;
const STALL_MS = 20_000;
/** Catches a promise that never settles, which uses no processor time. */
const IDLE_MS = 100_000;
const MAX_GROWTH_BYTES = 512 * 2 ** 20;

export async function fuzz(options: FuzzOptions, onReport?: (report: Report) => void): Promise<Report[]> {
  const directory = mkdtempSync(join(tmpdir(), "mufakat-fuzz-"));
  const progress = new Int32Array(new SharedArrayBuffer(8));
  const current = new Uint8Array(new SharedArrayBuffer(MAX_INPUT_BYTES));
  const workerData: Assignment = { options, directory, progress, current };
  const worker = new Worker(join(import.meta.dir, "worker.ts"), { workerData });
  const { promise, resolve, reject } = Promise.withResolvers<Report[]>();
  const reports: Report[] = [];
  const add = (report: Report): void => {
    reports.push(report);
    onReport?.(report);
  };
  let name = "";
  const abandon = (cause: string): void => {
    add({ name, cases: 1, accepted: 0, processorMs: 0, findings: [{ cause, input: current.slice(0, progress[1]) }] });
    resolve(reports);
  };
  worker.on("error", reject);
  worker.on("exit", () => reject(new Error(`the fuzzing thread ended early, in ${name}`)));
  // The thread sends each target's name, then its report, and finally null.
  worker.on("message", (message: string | Report | null) => {
    if (message === null) resolve(reports);
    else if (typeof message === "string") name = message;
    else add(message);
  });
  const timer = watch(progress, options.stallMs ?? STALL_MS, abandon);
  try {
    return await promise;
  } finally {
    clearInterval(timer);
    await worker.terminate();
    rmSync(directory, { recursive: true, force: true });
  }
}

function watch(progress: Int32Array, stallMs: number, abandon: (cause: string) => void): Timer {
  const measure = () => ({
    number: Atomics.load(progress, 0),
    usedMs: processorMs(),
    atMs: performance.now(),
    bytes: process.memoryUsage.rss(),
  });
  let first = measure();
  return setInterval(() => {
    const now = measure();
    if (now.number === 0 || now.number !== first.number) first = now;
    else if (now.bytes - first.bytes > MAX_GROWTH_BYTES) abandon("the case keeps allocating");
    else if (now.usedMs - first.usedMs > stallMs || now.atMs - first.atMs > IDLE_MS) abandon("the case does not end");
  }, WATCH_MS);
}

export function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** The command holds the input itself, so it still works after the samples or the mutations change. */
export function describeFindings({ name, findings }: Report): string[] {
  return findings.map(({ cause, input }) => {
    const packed = Bun.deflateSync(new Uint8Array(input)).toBase64();
    return `${name}: ${cause}\n  npm run fuzz -- --target ${name} --input ${packed}`;
  });
}

export function unpackInput(packed: string): Uint8Array {
  return Bun.inflateSync(Uint8Array.fromBase64(packed));
}
