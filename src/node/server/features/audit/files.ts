/** Finds and reads the files of an audit log. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { AUDIT } from "../../../io/disk/data-directory.ts";
import { readFileWithin } from "../../../../api/text/read-file.ts";
import { nodeLimits } from "../../../limits.ts";
import { isTorn } from "./line.ts";

export const AUDIT_FOLDER = AUDIT;
/**
 * A marker file that exists while events wait in memory after a failed write. It is empty, so most file systems can
 * create it on a full disk.
 */
export const UNWRITTEN_MARK = "unwritten";

export interface AuditFile {
  readonly lines: readonly string[];
  /** The file's size in bytes, without a last line that a crash has left incomplete. */
  readonly bytes: number;
  readonly tornBytes: number;
  /** Whether the last of `lines` lacks its line break. */
  readonly isUnterminated: boolean;
}

export function fileName(number: number): string {
  return `${String(number).padStart(8, "0")}.jsonl`;
}

/** The numbers of the log's files, oldest first. @throws a system error */
export function fileNumbers(folder: string): number[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && /^\d{8}\.jsonl$/.test(entry.name))
    .map(({ name }) => Number.parseInt(name, 10))
    .toSorted((a, b) => a - b);
}

/** @throws {TextError} */
export function readAuditFile(folder: string, number: number): AuditFile {
  // A file may exceed `auditFileBytes`, because it is rotated only after the write that fills it.
  const content = Buffer.from(readFileWithin(join(folder, fileName(number)), 4 * nodeLimits.auditFileBytes));
  const end = content.lastIndexOf("\n") + 1;
  const lines = content.toString("utf8", 0, end).split("\n").slice(0, -1);
  const rest = content.toString("utf8", end);
  if (isTorn(rest)) return { lines, bytes: end, tornBytes: content.length - end, isUnterminated: false };
  return { lines: [...lines, rest], bytes: content.length, tornBytes: 0, isUnterminated: true };
}
