import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * Runs `cleanUp` once: when the returned function is called, or else at exit. An interrupted benchmark therefore leaves
 * no nodes, files or namespaces. `cleanUp` must be synchronous.
 */
export function onExit(cleanUp: () => void): () => void {
  const once = (): void => {
    process.off("exit", once);
    cleanUp();
  };
  // Each server has a handler, and a comparison runs more than the default limit of ten.
  process.setMaxListeners(100);
  process.on("exit", once);
  return once;
}

/** Exits on SIGINT and SIGTERM, so that the {@link onExit} handlers run. */
export function exitOnSignals(): void {
  process.once("SIGINT", () => process.exit(130));
  process.once("SIGTERM", () => process.exit(143));
}

/** Creates a temporary directory that is removed at exit. */
export function scratchDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "mufakat-bench-"));
  onExit(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
