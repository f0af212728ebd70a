import { RecordLog } from "../../node/engine/ledger/record-log.ts";
import { assert } from "../../core/kernel/assert.ts";
import type { LedgerRecord } from "../../core/pbft/records.ts";
import type { SettledBatch } from "../../core/pbft/outbox.ts";
import { openLog } from "../../core/wal/open-log.ts";
import type { WriteAheadLog } from "../../core/wal/records.ts";
import { MemoryVolume } from "../fakes/memory-volume.ts";
import { simSha256 } from "./sim-keys.ts";

/** The ledger's records form their own group in the node's write-ahead log (rules D3, D6). */
const GROUP = 1;

export interface LedgerDiskOptions {
  readonly segmentBytes: number;
  readonly delayed: boolean;
  /** Called when an I/O is pending. The host completes it later by calling `pump`. */
  readonly onPending: (pump: () => void) => void;
  readonly identity: () => number;
}

/**
 * One replica's write-ahead log and its store of executed ("settled") batches. Only the log is under test, so a stored
 * batch is durable immediately.
 */
export class LedgerDisk {
  readonly volume: MemoryVolume;
  readonly settled: SettledBatch[] = [];

  constructor(private readonly options: LedgerDiskOptions) {
    const { delayed, onPending } = options;
    this.volume = new MemoryVolume({ delayed, onPending: () => onPending(() => this.volume.pump()) });
  }

  open(done: (records: readonly LedgerRecord[], log: LedgerLog) => void, failed: (error: Error) => void): void {
    const { identity, segmentBytes } = this.options;
    openLog(this.volume, { identity, segmentBytes }, (error, log) => {
      if (log === undefined) {
        failed(error ?? new Error("no log"));
        return;
      }
      const records = new RecordLog(log, GROUP);
      done(records.read(simSha256), new LedgerLog(log, records));
    });
  }

  settle(batches: readonly SettledBatch[]): void {
    for (const each of batches) {
      // After a crash, the replica hands over some batches that are already stored.
      if (each.batch <= this.settled.length) continue;
      assert(each.batch === this.settled.length + 1, "batches are settled in order");
      this.settled.push(each);
    }
  }
}

/** One process's handle on the log. */
export class LedgerLog {
  constructor(
    private readonly log: WriteAheadLog,
    private readonly records: RecordLog,
  ) {}

  flush(records: readonly LedgerRecord[], onDurable: () => void, failed: () => void): void {
    this.log.flush(this.records.append(records), (error) => {
      if (error === undefined) {
        this.records.written();
        onDurable();
      } else failed();
    });
  }
}
