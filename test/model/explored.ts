/** The record of the last exhaustive run: a hash of all that decides the model checker's result. */
import { hash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { limits } from "../../src/core/kernel/limits.ts";

const RECORD = join(import.meta.dir, "explored.txt");
const ENTRIES = ["configurations.ts", "explore.ts"].map((name) => join(import.meta.dir, name));

/**
 * Hashes the code that the entries reach, as a bundle without comments, types and unused exports. All subsystems
 * share one object of limits, so the hash includes only those that this code names.
 */
export async function digestOf(entries: readonly string[], values: object = limits): Promise<string> {
  const withoutLimits: Bun.BunPlugin = {
    name: "without limits",
    setup: (build) =>
      void build.onLoad({ filter: /kernel[\\/]limits\.ts$/ }, () => ({ contents: "export const limits = {};" })),
  };
  const { outputs } = await Bun.build({
    entrypoints: [...entries],
    target: "bun",
    minify: { whitespace: true },
    plugins: [withoutLimits],
  });
  const code = (await Promise.all(outputs.map((output) => output.text()))).toSorted().join("\n");
  const words = new Set(code.match(/\w+/g));
  const named = Object.entries(values).filter(([name]) => words.has(name));
  return hash("sha256", code + JSON.stringify(named.toSorted(([a], [b]) => (a < b ? -1 : 1))));
}

export function currentDigest(): Promise<string> {
  return digestOf(ENTRIES);
}

/** The digest with which `npm run model` last explored every configuration fully. */
export function recordedDigest(): string | undefined {
  return existsSync(RECORD) ? readFileSync(RECORD, "utf8").trim() : undefined;
}

export function recordDigest(digest: string): void {
  writeFileSync(RECORD, `${digest}\n`);
}
