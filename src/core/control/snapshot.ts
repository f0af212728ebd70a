import type { SnapshotFormat } from "../kernel/block-restoration.ts";
import { readRoster, writeRoster } from "./roster.ts";
import { id } from "../locks/fields.ts";
import { readCounters, writeCounters } from "../locks/snapshot/counters.ts";
import { readLockTables, writeLockTables } from "../locks/snapshot/tables.ts";
import { flag } from "../machine/fields.ts";
import type { SnapshotCodec } from "../machine/snapshot.ts";
import { readAccessTable, wallMs, writeAccessTable } from "./access/codec.ts";
import { storedResult } from "./commands.ts";
import { keyClaims } from "./key-claims.ts";
import type { ControlState, ControlTypes } from "./state.ts";
import { controlHas, hasUnflaggedAccess } from "../migrate/snapshot-layouts.ts";

/** `migrate/snapshot-layouts.ts` says what the earlier formats lack. */
export const CONTROL_SNAPSHOT: SnapshotFormat = { magic: "MUFLOCKS", format: 5, oldest: 1, of: "the lock machine" };

export const controlSnapshot: SnapshotCodec<ControlTypes, ControlState> = {
  format: CONTROL_SNAPSHOT,
  writeCounters,
  readCounters,
  readNodeId: id.read,
  writeResult: storedResult.write,
  readResult: storedResult.read,

  *writeTables(out, state, ingresses) {
    yield* writeLockTables(out, state, ingresses, storedResult);
    wallMs.write(out.bytes, state.lastBackupAtMs);
    keyClaims.write(out.bytes, state.keyClaims);
    flag.write(out.bytes, state.access.revision > 0);
    if (state.access.revision > 0) yield* writeAccessTable(out, state.access);
    // The roster of cache members fits into the last block, so the end of the snapshot shows that there is none.
    if (state.roster.epoch > 0) writeRoster(out.bytes, state.roster);
  },

  *readTables(input, state, ingresses) {
    yield* readLockTables(input, state, ingresses, storedResult);
    if (controlHas(input, "lastBackup")) state.lastBackupAtMs = wallMs.read(input.bytes);
    if (controlHas(input, "keyClaims")) state.keyClaims = keyClaims.read(input.bytes);
    if (controlHas(input, "accessFlag") ? flag.read(input.bytes) : hasUnflaggedAccess(input))
      state.access = yield* readAccessTable(input);
    if (!input.isEmpty) state.roster = readRoster(input.bytes);
  },
};
