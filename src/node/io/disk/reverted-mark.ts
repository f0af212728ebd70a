/**
 * This file keeps a node from starting again after it has learned that its disk was rolled back (rule M5). The peers
 * keep the evidence only in memory, so without the file they would accept the node once they have all restarted.
 */
import { join } from "node:path";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { DataDirectory } from "./data-directory.ts";
import { readFileIfThere, writeFileDurably } from "./durable-file.ts";

const REVERTED_MARK = "reverted";

type Directory = Pick<DataDirectory, "path" | "identity">;

/** What happened and what to do, for the operator of any node. */
export function describeReverted(nodeId: string): string {
  const remedy = `run "mufakat cluster replace ${nodeId}", then start it with an empty --data and --join`;
  const clone = "If the node runs elsewhere, the refused process is a stale clone: keep it stopped";
  return `${nodeId} lacks data that it had confirmed. ${clone}. Otherwise its disk was reverted: ${remedy}`;
}

export function revertedFailure({ identity }: Directory): StartError {
  return new StartError(`${describeReverted(identity.nodeId)}.`);
}

/**
 * Records durably that this directory was rolled back. The record names the incarnation, so it does not apply to a
 * cluster that is later recovered into the same directory.
 */
export function markReverted({ path, identity }: Directory): void {
  writeFileDurably(join(path, REVERTED_MARK), `${identity.incarnation}\n`);
}

/** @throws {StartError} if {@link markReverted} has recorded that the directory was rolled back */
export function refuseReverted(directory: Directory): void {
  const marked = Number(readFileIfThere(join(directory.path, REVERTED_MARK)));
  if (marked === directory.identity.incarnation) throw revertedFailure(directory);
}
