import { DecodeError } from "../../../core/kernel/bytes.ts";
import type { GroupId, Snapshot } from "../../../core/raft/types.ts";
import { SnapshotFormatError } from "../../../core/wal/errors.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import type { StateMachine, StateRestoration } from "../consensus/state-machine.ts";

/** Feeds one part of a stored snapshot, bytes or a page number, to the restoration. @throws {DecodeError} */
export function takePart(restoration: StateRestoration, part: Uint8Array | number): void {
  if (typeof part === "number") restoration.refer(part);
  else restoration.take(part);
}

/**
 * Restores a snapshot at startup, in one go because the node is not serving yet. The store has already verified the
 * snapshot, except for its pages.
 *
 * @throws {SnapshotFormatError} if this release cannot read it
 */
export function restoreNewest(
  machine: StateMachine<unknown>,
  store: SnapshotStore,
  group: GroupId,
  snapshot: Snapshot,
): void {
  const content = store.content(group, snapshot);
  const restoration = machine.restore(content.pages);
  try {
    for (const part of content.parts()) takePart(restoration, part);
    restoration.finish();
  } catch (error) {
    if (error instanceof DecodeError) throw new SnapshotFormatError(store.path(group, snapshot));
    throw error;
  }
}
