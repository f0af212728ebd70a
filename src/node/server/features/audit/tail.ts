import { statSync } from "node:fs";
import { join } from "node:path";
import { fileName, fileNumbers, readAuditFile } from "./files.ts";

/** Reads the end of an audit log, and follows it across rotations. Its methods throw `TextError` or a system error. */
export class AuditTail {
  private file = 0;
  /** How many lines of the current file have been read. `bytes` is the file's size at that read. */
  private taken = 0;
  private bytes: number | undefined;

  /** Starts `count` lines before the end. */
  constructor(
    private readonly folder: string,
    count: number,
  ) {
    let wanted = count;
    for (const number of fileNumbers(folder).toReversed()) {
      const { length } = readAuditFile(folder, number).lines;
      [this.file, this.taken] = [number, Math.max(0, length - wanted)];
      wanted -= length;
      if (wanted <= 0) break;
    }
  }

  /** Yields the unread lines of each file. */
  *read(): Generator<readonly string[]> {
    for (const number of fileNumbers(this.folder).filter((each) => each >= this.file)) {
      if (number > this.file) [this.file, this.taken, this.bytes] = [number, 0, 0];
      const size = statSync(join(this.folder, fileName(number)), { throwIfNoEntry: false })?.size;
      if (size === undefined || size === this.bytes) continue;
      const { lines, bytes } = readAuditFile(this.folder, number);
      const unread = lines.slice(this.taken);
      [this.taken, this.bytes] = [lines.length, bytes];
      yield unread;
    }
  }
}
