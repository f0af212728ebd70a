import {
  closeSync,
  fdatasyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { syncDirectory } from "../../../io/disk/durable-file.ts";
import { TextError } from "../../../../api/text/decode.ts";
import { nodeLimits } from "../../../limits.ts";
import { type AuditFile, fileName, fileNumbers, readAuditFile } from "./files.ts";
import { type AuditSigner, signatureCheck } from "./keys.ts";
import { type AuditEvent, type AuditKey, decodeLine, EMPTY_HEAD, encodeLine, hashLine, type Head } from "./line.ts";

export interface WriterOptions {
  readonly folder: string;
  readonly nodeId: string;
  readonly signer: AuditSigner;
  readonly bounds?: { readonly auditFileBytes: number; readonly maxAuditFiles: number };
}

/**
 * Appends lines to the newest file of the audit log, and rotates the files. It removes a line that a crash has left
 * incomplete, but leaves a damaged file as evidence and continues in a new one. Both cases are recorded in the log.
 */
export class AuditWriter {
  /** The last durable line. */
  head: Head = EMPTY_HEAD;
  /** The number of the newest file, or 0 until the folder has been read. */
  private file = 0;
  private bytes = 0;
  private needsStart = true;
  private tornBytes = 0;
  private damagedFile: number | undefined;
  private signer: AuditSigner;

  constructor(
    private readonly options: WriterOptions,
    private readonly onDamage: (path: string) => void,
  ) {
    this.signer = options.signer;
  }

  /**
   * Switches to another signing key. The next append begins with a `start` line that names it.
   * @returns false if the key is not new
   */
  useSigner(signer: AuditSigner): boolean {
    if (signer.key.value === this.signer.key.value) return false;
    [this.signer, this.needsStart] = [signer, true];
    return true;
  }

  /** Makes all events durable, or none. @throws a system error, after which the call can be repeated */
  append(events: readonly AuditEvent[], time: string): void {
    const { folder, nodeId: node, bounds = nodeLimits } = this.options;
    if (mkdirSync(folder, { recursive: true, mode: 0o700 }) !== undefined) syncDirectory(dirname(folder));
    if (this.file === 0) this.resume();
    if (!this.isAsLeft()) this.leaveDamaged();
    else if (this.bytes >= bounds.auditFileBytes) this.nextFile();
    const { file, needsStart, tornBytes, damagedFile } = this;
    const oldest = Math.max(1, file - bounds.maxAuditFiles + 1);
    const own: AuditEvent[] = [];
    if (needsStart) own.push({ time, type: "start", format: 1, node, file, oldest_file: oldest, key: this.signer.key });
    if (tornBytes > 0) own.push({ time, type: "torn", bytes: tornBytes });
    if (damagedFile !== undefined) own.push({ time, type: "damage", file: damagedFile });
    this.write([...own, ...events]);
    [this.needsStart, this.tornBytes, this.damagedFile] = [false, 0, undefined];
    if (needsStart) this.removeBefore(oldest);
  }

  private get path(): string {
    return join(this.options.folder, fileName(this.file));
  }

  private isAsLeft(): boolean {
    const found = statSync(this.path, { throwIfNoEntry: false });
    return found === undefined ? this.bytes === 0 : found.isFile() && found.size === this.bytes;
  }

  /**
   * Opens the file for each write. Otherwise later lines would go to an unlinked file once a text editor has replaced
   * the file.
   */
  private write(events: readonly AuditEvent[]): void {
    let { head } = this;
    let text = "";
    for (const event of events) {
      const line = encodeLine(head, event, this.signer.sign);
      head = { seq: head.seq + 1, hash: hashLine(line) };
      text += `${line}\n`;
    }
    const descriptor = openSync(this.path, "a", 0o600);
    try {
      writeFileSync(descriptor, text);
      fdatasyncSync(descriptor);
      if (this.needsStart) syncDirectory(this.options.folder);
    } catch (error) {
      ftruncateSync(descriptor, this.bytes);
      throw error;
    } finally {
      closeSync(descriptor);
    }
    this.head = head;
    this.bytes += Buffer.byteLength(text);
  }

  /** Finds the end of the log. A crash during a rotation can leave a newest file without a line. */
  private resume(): void {
    const { folder } = this.options;
    for (const number of fileNumbers(folder).toReversed()) {
      const path = join(folder, fileName(number));
      const content = readIfPossible(folder, number);
      if (content?.lines.length === 0) {
        rmSync(path);
        this.tornBytes += content.tornBytes;
        continue;
      }
      const { head, isIntact } = followChain(content?.lines ?? []);
      if (isIntact && content !== undefined && content.tornBytes > 0) {
        truncateSync(path, content.bytes);
        this.tornBytes += content.tornBytes;
      }
      [this.file, this.head, this.bytes] = [number, head, content?.bytes ?? 0];
      if (!isIntact) this.leaveDamaged();
      else if (content?.isUnterminated === true) this.nextFile();
      return;
    }
    this.file = 1;
  }

  private leaveDamaged(): void {
    this.onDamage(this.path);
    this.damagedFile = this.file;
    this.nextFile();
  }

  private nextFile(): void {
    [this.file, this.bytes, this.needsStart] = [this.file + 1, 0, true];
  }

  private removeBefore(oldest: number): void {
    const { folder } = this.options;
    try {
      for (const number of fileNumbers(folder)) if (number < oldest) rmSync(join(folder, fileName(number)));
    } catch {
      // The events are durable, so the append must not fail. The next rotation retries the cleanup.
    }
  }
}

function readIfPossible(folder: string, number: number): AuditFile | undefined {
  try {
    return readAuditFile(folder, number);
  } catch (error) {
    if (error instanceof TextError) return undefined;
    throw error;
  }
}

/**
 * Checks one file quickly. Only the last signature is verified, because the hash chain makes it cover all earlier
 * lines.
 */
function followChain(lines: readonly string[]): { head: Head; isIntact: boolean } {
  let head = EMPTY_HEAD;
  let key: AuditKey | undefined;
  let isIntact = lines.length > 0;
  for (const [index, text] of lines.entries()) {
    const line = decodeLine(text);
    if (line?.type === "start") ({ key } = line);
    if (line === undefined || key === undefined || (index > 0 && line.prev !== head.hash)) isIntact = false;
    else if (index === lines.length - 1) isIntact &&= signatureCheck(key)(text, line);
    head = { seq: line?.seq ?? head.seq + 1, hash: hashLine(text) };
  }
  return { head, isIntact };
}
