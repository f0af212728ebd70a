/** The storage ports of a node that has no peers and never restarts, so it needs neither recovery nor snapshots. */
import type { ApplyJournal } from "../node/engine/consensus/apply-journal.ts";
import type { SnapshotDependencies } from "../node/engine/snapshots/group-snapshots.ts";
import { assert } from "../core/kernel/assert.ts";
import { limits } from "../core/kernel/limits.ts";
import type { GroupLog } from "../core/raft/storage.ts";
import type { Entry, GroupId } from "../core/raft/types.ts";
import type { LogRecord, LogRoom, WriteAheadLog } from "../core/wal/records.ts";
import { SnapshotStore } from "../core/wal/snapshot-store.ts";
import { nodeLimits } from "../node/limits.ts";

/** Keeps every entry. A sole voter never truncates its log, and only a restart would read the other records. */
export class MemoryLog implements WriteAheadLog {
  readonly recovered: ReadonlyMap<GroupId, GroupLog> = new Map();
  readonly room: LogRoom = { entryBytes: Number.MAX_SAFE_INTEGER, refusal: undefined, retry() {} };
  readonly pin = noSnapshots;
  private readonly groups = new Map<GroupId, Entry[]>();

  flush(records: readonly LogRecord[], onDurable: () => void): void {
    for (const record of records) {
      if (record.type !== "entries") continue;
      const entries = this.groups.get(record.group) ?? [];
      this.groups.set(record.group, entries);
      for (const entry of record.entries) entries[entry.index] = entry;
    }
    onDurable();
  }

  read(group: GroupId, from: number, to: number, maxBytes: number): Entry[] {
    const found: Entry[] = [];
    for (let index = from, bytes = 0; index <= to; index++) {
      const entry = this.groups.get(group)?.[index];
      assert(entry !== undefined, "only written entries are read");
      bytes += entry.payload.length;
      if (bytes > maxBytes && index > from) break;
      found.push(entry);
    }
    return found;
  }

  settle(): void {}
}

/** With these limits a snapshot is never due. */
export const snapshotLimits = {
  ...limits,
  ...nodeLimits,
  snapshotEveryEntries: Infinity,
  snapshotEveryBytes: Infinity,
  maxReplayWork: Infinity,
};

export function emptySnapshots(): SnapshotDependencies {
  const reads = { list: () => [], size: noSnapshots, read: noSnapshots };
  const writes = { create: noSnapshots, write: noSnapshots, sync: noSnapshots, rename: noSnapshots };
  return { store: new SnapshotStore({ ...reads, ...writes, remove: noSnapshots }), maker: { make: noSnapshots } };
}

function noSnapshots(): never {
  throw new Error("The in-memory cluster takes no snapshots.");
}

/** A crash journal that records nothing, because this node never restarts after a crash. */
export const journal: ApplyJournal = {
  suspect: () => undefined,
  begin() {},
  end() {},
  cleared() {},
  threw(group, index, error) {
    throw new Error(`Entry ${index} of group ${group} cannot be applied: ${error}`);
  },
};
