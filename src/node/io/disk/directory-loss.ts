import { statSync } from "node:fs";
import { join } from "node:path";
import type { DataDirectory } from "./data-directory.ts";
import { decodeIdentity, IDENTITY_FILE } from "./directory-identity.ts";
import { readFileIfThere } from "./durable-file.ts";

type Watched = Pick<DataDirectory, "path" | "identity" | "logDirectory" | "votesDirectory" | "snapshotDirectory">;

/**
 * Notices that a running node's data was deleted, moved or replaced. Writes to open files succeed even then, so the
 * node would keep acknowledging writes that are gone after a restart.
 *
 * @returns the error with which the node must stop, if any
 */
export function lossOf(directory: Watched): Error | undefined {
  const { path } = directory;
  let what: string | undefined;
  try {
    what = missingPart(directory);
  } catch {
    // An error such as EMFILE or EIO does not prove that the data is gone. The log reports its own I/O errors.
  }
  if (what === undefined) return undefined;
  return new Error(
    `The data directory ${path} was deleted or replaced while the node ran: ${what}. ` +
      "Put it back, replace this node, or restore a backup.",
  );
}

function missingPart({ path, identity, logDirectory, votesDirectory, snapshotDirectory }: Watched): string | undefined {
  const file = join(path, IDENTITY_FILE);
  const gone = [path, file, logDirectory, votesDirectory, snapshotDirectory].find(
    (each) => statSync(each, { throwIfNoEntry: false }) === undefined,
  );
  if (gone !== undefined) return `${gone} is gone`;
  const found = decodeIdentity(readFileIfThere(file) ?? "");
  return found === undefined || found.incarnation === identity.incarnation ? undefined : "it holds another node's data";
}
