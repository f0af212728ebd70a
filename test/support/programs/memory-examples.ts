/**
 * A test file for the runners of Node and Bun. It runs each example that `examples.json` lists on its own in-memory
 * cluster. The examples import this module in place of `mufakat`.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { format } from "node:util";
import type { Cluster } from "mufakat";
import { type MemoryCluster, memoryCluster, type MemoryOptions } from "mufakat/testing";

export interface MemoryExample {
  readonly place: string;
  /** The module that has its code. */
  readonly file: string;
  /** A regular expression for each line that it prints. */
  readonly lines: readonly string[];
}

/** The longest wait that an example may have. */
const MAX_WAIT_MS = 31 * 86_400_000;

let cluster: MemoryCluster;
let onConnect: () => void;

/** Replaces `connect`. It ignores the address. */
export function connect(...parameters: unknown[]): Cluster {
  onConnect();
  const options = parameters.find((each) => typeof each === "object" && !Array.isArray(each));
  return cluster.connect(options as MemoryOptions | undefined);
}

async function run({ file, lines }: MemoryExample): Promise<void> {
  const printed: string[] = [];
  console.log = (...words) => void printed.push(...format(...words).split("\n"));
  await using _ = (cluster = memoryCluster());
  const connected = new Promise<void>((resolve) => (onConnect = resolve));
  let hasEnded = false;
  const ended = import(file).finally(() => (hasEnded = true));
  await Promise.race([connected, ended]);
  // The steps grow slowly, so that an example with a schedule gets no more runs than it waits for.
  for (let passedMs = 0, stepMs = 0; passedMs < MAX_WAIT_MS; stepMs = Math.ceil(Math.max(10, passedMs / 10))) {
    await cluster.advance(stepMs);
    passedMs += stepMs;
    if (hasEnded && printed.length >= lines.length) break;
  }
  await ended;
  await cluster.idle();
  const matched = printed.map((line, at) => (new RegExp(lines[at] ?? "(?!)").test(line) ? lines[at] : line));
  assert.deepEqual(matched, lines);
}

/** @param test the function of `node:test` or `bun:test` */
export function declareTests(test: (name: string, body: () => Promise<void>) => unknown): void {
  // The cluster follows `Date.now()`. With that stopped, only `advance` can end a wait.
  const nowMs = Date.now();
  Date.now = () => nowMs;
  const examples = JSON.parse(readFileSync(new URL("examples.json", import.meta.url), "utf8")) as MemoryExample[];
  for (const example of examples) test(example.place, () => run(example));
}
