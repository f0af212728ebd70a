import { assert, unreachable } from "../kernel/assert.ts";
import { BackupError, EncryptedBackupError } from "./backup-error.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { limits } from "../kernel/limits.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import {
  BACKUP_END_BYTES,
  BACKUP_PREFIX_BYTES,
  type BackupHead,
  type BackupPart,
  MAX_BACKUP_HEAD_BYTES,
  PART_HEAD_BYTES,
  backupHeadBytes,
  decodeBackupHead,
  isBackupEnd,
  partKinds,
} from "./backup-format.ts";
import { readU32 } from "../kernel/integers.ts";
import { SNAPSHOT_HEAD_BYTES, decodeSnapshotHead } from "./snapshot-header.ts";
import { ageFormOf } from "./age-form.ts";

/** Receives the parts of a backup in order. They are verified only once {@link BackupReader.finish} has returned. */
export interface BackupSink {
  head?(head: BackupHead): void;
  /** A group's state begins. */
  group?(group: GroupId, snapshot: Snapshot): void;
  /** The next bytes of the group's state, as a view that is valid during the call. */
  content?(bytes: Uint8Array): void;
  /** The group's content is complete and its CRC matches. */
  groupEnd?(group: GroupId, snapshot: Snapshot): void;
  /** A whole part whose CRC matches. Its bytes are never overwritten. */
  part?(part: BackupPart): void;
}

type Part = "prefix" | "head" | "groupHead" | "content" | "partHead" | "part" | "end" | "done";

/**
 * A streaming backup parser. It accepts chunks of any size, buffers at most one header or part, and reports damage as
 * soon as it is detectable. A backup is complete and valid only once {@link finish} has returned.
 */
export class BackupReader {
  private part: Part = "prefix";
  /** The buffer for the current header or trailer. Invariant: filled < wanted.length. */
  private wanted = new Uint8Array(BACKUP_PREFIX_BYTES);
  private filled = 0;
  /** The file offset of the current header, or of the next content byte. */
  private bytes = 0;
  private crc = 0;
  private groupsLeft = 0;
  private lastGroup = -1;
  private current: { readonly group: GroupId; readonly snapshot: Snapshot } | undefined;
  private contentLeft = 0;
  private contentCrc = 0;
  private hasParts = false;
  private announced: { readonly kind: BackupPart["kind"]; readonly crc: number } | undefined;

  constructor(private readonly sink: BackupSink) {}

  /** @throws {BackupError} */
  take(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.part === "done") throw this.damaged("has trailing bytes");
      at += this.part === "content" ? this.takeContent(bytes, at) : this.takeWanted(bytes, at);
    }
  }

  /** Signals the end of input. @throws {BackupError} if the trailer is missing */
  finish(): void {
    if (this.part === "done") return;
    const bytes = this.bytes + this.filled;
    if (this.part === "prefix") throw new BackupError("not_a_backup", NOT_A_BACKUP);
    throw new BackupError("damaged_backup", `is damaged: it is truncated after ${bytes} bytes`);
  }

  private takeWanted(bytes: Uint8Array, at: number): number {
    const taken = Math.min(this.wanted.length - this.filled, bytes.length - at);
    this.wanted.set(bytes.subarray(at, at + taken), this.filled);
    this.filled += taken;
    if (this.filled === this.wanted.length) this.takePart(this.wanted);
    return taken;
  }

  private takePart(part: Uint8Array): void {
    switch (this.part) {
      case "prefix":
        this.takePrefix(part);
        return;
      case "head":
        this.takeHead(part);
        return;
      case "groupHead":
        this.takeGroupHead(part);
        return;
      case "partHead":
        this.takePartHead(part);
        return;
      case "part":
        this.takeWholePart(part);
        return;
      case "end":
        if (!isBackupEnd(part, { bytes: this.bytes, crc: this.crc }))
          throw this.damaged("has a wrong checksum over the whole file");
        this.passed(part);
        this.part = "done";
        return;
      case "content":
      case "done":
        assert(false, "only headers and the trailer are buffered");
        return;
      default:
        unreachable(this.part);
    }
  }

  /** Handles the file's first bytes, which give the header's length. */
  private takePrefix(prefix: Uint8Array): void {
    if (ageFormOf(prefix) !== undefined) throw new EncryptedBackupError();
    const length = backupHeadBytes(prefix);
    if (length === undefined) throw new BackupError("not_a_backup", NOT_A_BACKUP);
    if (length > MAX_BACKUP_HEAD_BYTES) throw this.damaged("has an invalid header");
    this.part = "head";
    const head = new Uint8Array(length);
    head.set(prefix);
    this.wanted = head;
  }

  private takeHead(bytes: Uint8Array): void {
    const head = decodeBackupHead(bytes);
    if (head === undefined) throw this.damaged("has an invalid header");
    if (head === "newer")
      throw new BackupError("other_format", "was written by a newer release: restore it with that release");
    this.passed(bytes);
    this.groupsLeft = head.groups;
    this.hasParts = head.format !== undefined;
    this.sink.head?.(head);
    this.next();
  }

  private takeGroupHead(bytes: Uint8Array): void {
    const head = decodeSnapshotHead(bytes);
    if (head === "newer")
      throw new BackupError("other_format", "was written by a newer release: restore it with that release");
    const isSound =
      head !== undefined &&
      head.group > this.lastGroup &&
      head.snapshot.totalBytes > 0 &&
      head.heldBytes === head.snapshot.totalBytes;
    if (!isSound) throw this.damaged("has an invalid group header");
    this.passed(bytes);
    const { group, snapshot } = head;
    this.current = { group, snapshot };
    this.lastGroup = group;
    this.groupsLeft--;
    this.part = "content";
    this.contentLeft = snapshot.totalBytes;
    this.contentCrc = 0;
    this.sink.group?.(group, snapshot);
  }

  private takeContent(bytes: Uint8Array, at: number): number {
    const content = bytes.subarray(at, at + Math.min(this.contentLeft, bytes.length - at));
    this.contentCrc = crc32c(content, 0, content.length, this.contentCrc);
    this.passed(content);
    this.contentLeft -= content.length;
    this.sink.content?.(content);
    if (this.contentLeft === 0) this.endGroup();
    return content.length;
  }

  private endGroup(): void {
    const { current } = this;
    assert(current !== undefined, "backup content has no group");
    const { group, snapshot } = current;
    if (this.contentCrc !== snapshot.digest) {
      const from = this.bytes - snapshot.totalBytes;
      throw new BackupError(
        "damaged_backup",
        `is damaged in the state of group ${group}, somewhere in bytes ${from} to ${this.bytes - 1}`,
      );
    }
    this.sink.groupEnd?.(group, snapshot);
    this.next();
  }

  private takePartHead(head: Uint8Array): void {
    const [kind, length] = [partKinds[readU32(head, 0) - 1], readU32(head, 4)];
    this.hasParts = head.some((byte) => byte !== 0);
    if (this.hasParts && (kind === undefined || length === 0 || length > limits.maxFrameBytes))
      throw this.damaged("has an invalid part header");
    this.passed(head);
    if (kind === undefined) return this.next();
    this.announced = { kind, crc: readU32(head, 8) };
    this.expect("part", length);
  }

  private takeWholePart(bytes: Uint8Array): void {
    const { announced } = this;
    assert(announced !== undefined, "a backup's part has no header");
    if (crc32c(bytes) !== announced.crc)
      throw this.damaged(`has a wrong checksum in ${announced.kind === "audit" ? "an audit log" : "the ledger"}`);
    this.passed(bytes);
    this.sink.part?.({ kind: announced.kind, bytes });
    this.next();
  }

  private next(): void {
    if (this.groupsLeft > 0) this.expect("groupHead", SNAPSHOT_HEAD_BYTES);
    else if (this.hasParts) this.expect("partHead", PART_HEAD_BYTES);
    else this.expect("end", BACKUP_END_BYTES);
  }

  private expect(part: Part, bytes: number): void {
    this.part = part;
    this.wanted = new Uint8Array(bytes);
  }

  private passed(bytes: Uint8Array): void {
    this.bytes += bytes.length;
    this.crc = crc32c(bytes, 0, bytes.length, this.crc);
    this.filled = 0;
  }

  private damaged(how: string): BackupError {
    return new BackupError("damaged_backup", `is damaged: it ${how} (at byte ${this.bytes})`);
  }
}

const NOT_A_BACKUP = "is not a mufakat backup";
