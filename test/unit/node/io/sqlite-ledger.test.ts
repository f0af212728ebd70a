import { describe, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { OtherLedgerError, SqliteLedger } from "../../../../src/node/io/sqlite/ledger.ts";
import { sha256 } from "../../../../src/node/server/features/ledger/sha256.ts";
import { isNoRoom } from "../../../../src/core/wal/errors.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { has } from "../../../support/needs.ts";

function refusal(work: () => void): unknown {
  try {
    work();
    return undefined;
  } catch (error) {
    return error instanceof Error && isNoRoom(error) ? "no room" : error;
  }
}

describe.if(has("tmpfs"))("a ledger on a full disk", () => {
  test("starts empty without a file and creates one when space is freed", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 1);
    const path = join(disk.path, "ledger.db");
    disk.fill();
    // The second start finds the remains of the first.
    for (let start = 0; start < 2; start++) {
      const ledger = new SqliteLedger(path, "c1", sha256);
      expect([ledger.batches, ledger.hasSigned, ledger.read(1)]).toEqual([0, false, undefined]);
      expect(refusal(() => ledger.markSigned())).toBe("no room");
      expect(ledger.hasSigned).toBe(false);
      ledger.close();
    }
    const ledger = new SqliteLedger(path, "c1", sha256);
    disk.clear();
    ledger.markSigned();
    ledger.close();
    expect(new SqliteLedger(path, "c1", sha256).hasSigned).toBe(true);
    expect(() => new SqliteLedger(path, "c2", sha256)).toThrow(OtherLedgerError);
  });

  test("stays intact across restarts and accepts a rejected write when space is freed", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 1, 12);
    const path = join(disk.path, "ledger.db");
    const first = new SqliteLedger(path, "c1", sha256);
    first.markSigned();
    first.saveState(7, new Uint8Array(5_000));
    first.close();
    // The WAL file may be absent.
    rmSync(`${path}-wal`, { force: true });
    disk.fill();
    disk.takeInodes();
    const ledger = new SqliteLedger(path, "c1", sha256);
    expect([ledger.hasSigned, ledger.stateUpTo(9)?.batches]).toEqual([true, 7]);
    const save = (): void => ledger.saveState(8, new Uint8Array(300_000));
    for (let i = 0; i < 3; i++) expect(refusal(save)).toBe("no room");
    expect(ledger.stateUpTo(9)?.batches).toBe(7);
    disk.clear();
    save();
    expect(ledger.stateUpTo(9)?.batches).toBe(8);
  });
});
