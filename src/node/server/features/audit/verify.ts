import { existsSync } from "node:fs";
import { join } from "node:path";
import { TextError } from "../../../../api/text/decode.ts";
import { nodeLimits } from "../../../limits.ts";
import { fileName, fileNumbers, readAuditFile, UNWRITTEN_MARK } from "./files.ts";
import { distrust, type SignatureCheck, signatureCheck, type Trust } from "./keys.ts";
import { type AuditLine, decodeLine, EMPTY_HEAD, hashLine, type Head } from "./line.ts";

export interface Finding {
  /** Every kind makes the log invalid, except `torn`: a last line that a crash has left incomplete. */
  readonly kind: "edited" | "missing" | "reordered" | "untrusted" | "rewritten" | "truncated" | "unwritten" | "torn";
  readonly message: string;
}

export interface AuditReport {
  valid: boolean;
  readonly node: string;
  /** The numbers of the first and the last line, and of the last one that the ledger confirms; 0 for none. */
  first: number;
  last: number;
  anchored: number;
  readonly findings: Finding[];
}

/**
 * Verifies a node's audit log. The node may be running.
 *
 * @param anchors the line hashes that the ledger records. Read them before the log, or a line that was recorded in
 * between would make the log look truncated
 * @throws a system error if the folder cannot be listed
 */
export function verifyAudit(folder: string, node: string, trust: Trust, anchors: readonly Head[] = []): AuditReport {
  return new Verification(folder, node, trust, anchors).run();
}

/**
 * One verification of an audit log. After a finding, it resynchronizes at the next valid line, so that one edit does
 * not hide later ones.
 */
class Verification {
  private readonly report: AuditReport;
  private readonly anchors: Map<number, Head[]>;
  /** The number and hash of the previous line. Undefined if they are unknown: after a rotation or an edited line. */
  private previous: Head | undefined;
  private isSigned: SignatureCheck | undefined;
  private oldestFile = 1;
  private isRewritten = false;

  constructor(
    private readonly folder: string,
    node: string,
    private readonly trust: Trust,
    anchors: readonly Head[],
  ) {
    this.report = { valid: true, node, first: 0, last: 0, anchored: 0, findings: [] };
    this.anchors = Map.groupBy(anchors, ({ seq }) => seq);
  }

  run(): AuditReport {
    const { report, folder } = this;
    const numbers = fileNumbers(folder);
    const [oldest = 1] = numbers;
    if (oldest === 1) this.previous = EMPTY_HEAD;
    for (const number of numbers) this.checkFile(number, number === numbers.at(-1));
    if (report.last === 0)
      this.found("missing", "the log has no valid line: it was removed, or the node never ran with tokens");
    else if (oldest > this.oldestFile)
      this.found("missing", `the files before ${fileName(oldest)} were removed before their rotation`);
    const anchored = this.anchors.keys().reduce((a, b) => Math.max(a, b), 0);
    if (anchored > report.last)
      this.found("truncated", `the log ends at line ${report.last}, but the ledger has line ${anchored}`);
    if (existsSync(join(folder, UNWRITTEN_MARK)))
      this.found("unwritten", "the node could not write its latest events: see its process log");
    return report;
  }

  private checkFile(number: number, isNewest: boolean): void {
    const name = fileName(number);
    this.isSigned = undefined;
    try {
      const { lines, tornBytes } = readAuditFile(this.folder, number);
      for (const [index, text] of lines.entries()) this.checkLine(text, number, `${name}:${index + 1}`);
      if (!isNewest && (tornBytes > 0 || lines.length === 0)) this.found("edited", `${name} was cut short`);
      else if (tornBytes > 0) this.found("torn", `${name} ends with an unfinished line, as a crash leaves it`);
    } catch (error) {
      if (!(error instanceof TextError)) throw error;
      this.found("missing", `${name} ${error.message}`);
    }
  }

  private checkLine(text: string, file: number, place: string): void {
    const { previous, report } = this;
    const line = decodeLine(text);
    this.previous = undefined;
    if (line === undefined) return this.found("edited", `${place} is not an audit line`);
    if (line.type === "start") this.checkStart(line, file, place);
    if (this.isSigned === undefined) return this.found("missing", `${place} follows no start line`);
    if (!this.isSigned(text, line)) return this.found("edited", `${place} does not match its signature`);
    if (previous !== undefined) this.checkOrder(line, previous, place);
    this.previous = { seq: line.seq, hash: hashLine(text) };
    report.first ||= line.seq;
    report.last = Math.max(report.last, line.seq);
    this.checkAnchors(this.previous, place);
    if (line.type === "gap")
      this.found("unwritten", `${place}: the node could not write ${line.lost ?? "some"} events`);
    if (line.type === "damage") this.found("edited", `${place}: the node found ${fileName(line.file)} changed`);
    if (line.type === "torn") this.found("torn", `${place}: the node removed an unfinished line at its start`);
  }

  private checkStart(line: AuditLine & { type: "start" }, file: number, place: string): void {
    const { node } = this.report;
    const doubt =
      line.node === node ? distrust(line.key, node, this.trust) : `those of ${line.node}, not ${node}: check --id`;
    if (doubt !== undefined) this.found("untrusted", `the lines from ${place} on are ${doubt}`);
    if (line.file !== file) this.found("reordered", `${place} belongs in ${fileName(line.file)}`);
    this.isSigned = signatureCheck(line.key);
    this.oldestFile = line.oldest_file;
  }

  private checkOrder({ seq, prev }: AuditLine, previous: Head, place: string): void {
    const jump = `${place} is line ${seq}, but follows line ${previous.seq}`;
    if (seq > previous.seq + 1) this.found("missing", jump);
    else if (seq <= previous.seq) this.found("reordered", jump);
    else if (prev !== previous.hash) this.found("rewritten", `the line before ${place} was replaced`);
  }

  private checkAnchors({ seq, hash }: Head, place: string): void {
    const anchors = this.anchors.get(seq);
    if (anchors === undefined || this.isRewritten) return;
    this.isRewritten = anchors.some((anchor) => anchor.hash !== hash);
    if (this.isRewritten)
      this.found("rewritten", `the ledger has another hash for ${place}: it or an earlier line was replaced`);
    else this.report.anchored = seq;
  }

  private found(kind: Finding["kind"], message: string): void {
    const { report } = this;
    const isFirstFault = report.valid && kind !== "torn";
    if (isFirstFault) report.valid = false;
    if (isFirstFault || report.findings.length < nodeLimits.maxAuditFindings) report.findings.push({ kind, message });
  }
}
