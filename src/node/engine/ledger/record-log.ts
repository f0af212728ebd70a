import { ByteWriter } from "../../../core/kernel/bytes.ts";
import type { Sha256 } from "../../../core/kernel/digest.ts";
import { readLedgerRecord, writeLedgerRecord } from "../../../core/pbft/record-codec.ts";
import type { LedgerRecord } from "../../../core/pbft/records.ts";
import type { Entry, GroupId } from "../../../core/raft/types.ts";
import type { LogRecord, WriteAheadLog } from "../../../core/wal/records.ts";

/** Ledger records have no term or lease time, so their entries use constants. */
const TERM = 1;
const scratch = new ByteWriter(16 * 1024);

/** Stores the PBFT replica's records in the node's write-ahead log, as entries of a separate group (rules D3, D6). */
export class RecordLog {
  private lastIndex: number;
  /**
   * The records up to this index are obsolete, because a durable `renewal` record repeats everything in them that is
   * still needed. The next flush drops them.
   */
  private voidUpTo = 0;
  private renewedAt = 0;

  constructor(
    private readonly log: Pick<WriteAheadLog, "recovered" | "read">,
    private readonly group: GroupId,
  ) {
    this.lastIndex = log.recovered.get(group)?.lastIndex ?? 0;
  }

  /** Reads the records recovered when the log was opened. */
  read(sha256: Sha256): LedgerRecord[] {
    const { log, group } = this;
    const found = log.recovered.get(group);
    const records: LedgerRecord[] = [];
    for (let next = (found?.compacted?.index ?? 0) + 1; next <= this.lastIndex;) {
      const entries = log.read(group, next, this.lastIndex, Number.MAX_SAFE_INTEGER);
      for (const { payload } of entries) records.push(readLedgerRecord(payload, sha256));
      next += entries.length;
    }
    return records;
  }

  /** Returns the log records for the next flush. The previous flush must be durable. */
  append(records: readonly LedgerRecord[]): LogRecord[] {
    const { group } = this;
    const appended: LogRecord[] = [];
    if (this.voidUpTo > 0) {
      const point = { index: this.voidUpTo, term: TERM, leaseTimeMs: 0 };
      appended.push({ type: "logStart", group, point, keepsRest: true });
      this.voidUpTo = 0;
    }
    const entries = records.map((record): Entry => {
      scratch.reset();
      writeLedgerRecord(scratch, record);
      const index = ++this.lastIndex;
      if (record.type === "renewal") this.renewedAt = index - 1;
      return { index, term: TERM, kind: "command", leaseTimeMs: 0, payload: scratch.copy() };
    });
    appended.push({ type: "entries", group, entries });
    return appended;
  }

  /** Called when the last append is durable. */
  written(): void {
    this.voidUpTo = this.renewedAt;
    this.renewedAt = 0;
  }
}

/** The records' approximate size on disk. */
export function bytesOf(appended: readonly LogRecord[]): number {
  let bytes = 0;
  for (const record of appended) {
    if (record.type === "entries") for (const { payload } of record.entries) bytes += payload.length + 64;
  }
  return bytes;
}
