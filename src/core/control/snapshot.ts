import type { SnapshotFormat } from "../kernel/block-restoration.ts";
import { capability, supports } from "../kernel/feature-level.ts";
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

/**
 * Format 2 adds the access table; without `capability.clockIds`, a cluster that has never had a token writes format 1.
 * Format 3 adds two counters, and a flag for the access table. Format 4 adds the time of the last backup, and format 5
 * the claims of ledger keys.
 */
export const CONTROL_SNAPSHOT: SnapshotFormat = { magic: "MUFLOCKS", format: 5, oldest: 1, of: "the lock machine" };

export const controlSnapshot: SnapshotCodec<ControlTypes, ControlState> = {
  format: CONTROL_SNAPSHOT,
  formatOf({ access, featureLevel }) {
    if (supports(featureLevel, capability.keyClaims)) return 5;
    return supports(featureLevel, capability.fullBackups)
      ? 4
      : supports(featureLevel, capability.clockIds)
        ? 3
        : access.revision > 0
          ? 2
          : 1;
  },
  writeCounters,
  readCounters,
  readNodeId: id.read,
  writeResult: storedResult.write,
  readResult: storedResult.read,

  *writeTables(out, state, ingresses) {
    yield* writeLockTables(out, state, ingresses, storedResult);
    if (supports(state.featureLevel, capability.fullBackups)) wallMs.write(out.bytes, state.lastBackupAtMs);
    if (supports(state.featureLevel, capability.keyClaims)) keyClaims.write(out.bytes, state.keyClaims);
    if (supports(state.featureLevel, capability.clockIds)) flag.write(out.bytes, state.access.revision > 0);
    if (state.access.revision > 0) yield* writeAccessTable(out, state.access);
    // The roster of cache members fits into the last block. It is optional, so that releases without a cache can read
    // the snapshot.
    if (state.roster.epoch > 0) writeRoster(out.bytes, state.roster);
  },

  *readTables(input, state, ingresses) {
    yield* readLockTables(input, state, ingresses, storedResult);
    if (input.format >= 4) state.lastBackupAtMs = wallMs.read(input.bytes);
    if (input.format >= 5) state.keyClaims = keyClaims.read(input.bytes);
    if (input.format >= 3 ? flag.read(input.bytes) : input.format === 2) state.access = yield* readAccessTable(input);
    if (!input.isEmpty) state.roster = readRoster(input.bytes);
  },
};
