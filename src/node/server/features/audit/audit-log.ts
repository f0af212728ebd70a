import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { nodeLimits } from "../../../limits.ts";
import type { AccessObserver, AdministrativeAct, Denial } from "../../plumbing/access/observer.ts";
import { actEvent, DenialSums } from "./events.ts";
import { UNWRITTEN_MARK } from "./files.ts";
import type { AuditSigner } from "./keys.ts";
import type { AuditEvent, Head } from "./line.ts";
import { AuditWriter, type WriterOptions } from "./writer.ts";

const MINUTE_MS = 60_000;
/**
 * Bounds the size of one write, so that even the largest events, which name 64 locks each, cannot grow a file beyond
 * what `readAuditFile` accepts.
 */
const EVENTS_PER_WRITE = 48;

/**
 * A node's audit log. No method throws or waits for a disk to recover. After a failed write the log is *failing*:
 * events go to the process log and wait in memory, and each tick retries them. Events that do not fit become a `gap`
 * line.
 */
export class AuditLog implements AccessObserver {
  isFailing = false;
  isDamaged = false;
  lostTotal = 0;
  private readonly writer: AuditWriter;
  private readonly denials = new DenialSums();
  private readonly pending: AuditEvent[] = [];
  private readonly mark: string;
  private isMarked: boolean;
  /** Events lost since the last `gap` line. */
  private lost = 0;
  private minute = 0;
  private flushing: Promise<void> | undefined;
  private isClosed = false;

  constructor(
    options: WriterOptions,
    private readonly log: Logger,
    private readonly wallMs: () => number,
  ) {
    this.writer = new AuditWriter(options, (file) => {
      this.isDamaged = true;
      log.error(
        { file },
        'the audit log was edited or damaged, and continues in a new file: run "mufakat audit verify"',
      );
    });
    this.mark = join(options.folder, UNWRITTEN_MARK);
    this.isMarked = existsSync(this.mark);
    if (this.isMarked) this.pending.push({ time: this.now(), type: "gap", lost: null });
    this.flush();
  }

  get head(): Head {
    return this.writer.head;
  }

  /**
   * Records an administrative act. Resolves once the event is durable or its write has failed. The acts of one
   * event-loop turn share an fdatasync.
   */
  acted(act: AdministrativeAct): Promise<void> {
    this.add(actEvent(act, this.now()));
    this.flushing ??= new Promise((resolve) => {
      setImmediate(() => {
        this.flushing = undefined;
        if (!this.isFailing && this.pending.length > 0) this.flush();
        resolve();
      });
    });
    return this.flushing;
  }

  denied(denial: Denial): void {
    this.followMinute();
    this.denials.add(denial);
  }

  useSigner(signer: AuditSigner): void {
    if (this.writer.useSigner(signer)) this.flush();
  }

  tick(): void {
    this.followMinute();
    if (this.isFailing || this.pending.length > 0) this.flush();
  }

  close(): void {
    this.addDenials();
    this.tick();
    this.isClosed = true;
  }

  private now(): string {
    return new Date(this.wallMs()).toISOString();
  }

  private followMinute(): void {
    const minute = Math.floor(this.wallMs() / MINUTE_MS);
    if (minute !== this.minute) this.addDenials();
    this.minute = minute;
  }

  private addDenials(): void {
    const event = this.denials.take(new Date(this.minute * MINUTE_MS).toISOString());
    if (event !== undefined) this.add(event);
  }

  private add(event: AuditEvent): void {
    if (!this.isFailing && this.pending.length >= nodeLimits.maxPendingAuditEvents) this.flush();
    if (this.isFailing || this.isClosed) this.logUnwritten(event);
    if (this.pending.length < nodeLimits.maxPendingAuditEvents) this.pending.push(event);
    else {
      this.lost++;
      this.lostTotal++;
    }
  }

  private flush(): void {
    // Do not write after closing, because the node may have released its data directory.
    if (this.isClosed) return;
    const { writer, pending } = this;
    const time = this.now();
    try {
      do {
        writer.append(pending.slice(0, EVENTS_PER_WRITE), time);
        pending.splice(0, EVENTS_PER_WRITE);
      } while (pending.length > 0);
      if (this.lost > 0) writer.append([{ time, type: "gap", lost: this.lost }], time);
      this.lost = 0;
      if (this.isMarked) rmSync(this.mark, { force: true });
      if (this.isFailing) this.log.info({}, "the audit log is writable again");
      [this.isFailing, this.isMarked] = [false, false];
    } catch (error) {
      this.failed(error);
    }
  }

  private failed(error: unknown): void {
    if (!this.isFailing) {
      this.log.error(
        { error: String(error) },
        "cannot write the audit log: free some space or check the folder's owner; acts continue meanwhile",
      );
      for (const event of this.pending) this.logUnwritten(event);
    }
    this.isFailing = true;
    if (this.isMarked || this.pending.length === 0) return;
    try {
      writeFileSync(this.mark, "", { flag: "wx" });
      this.isMarked = true;
    } catch {
      // The process log and the metrics still show the failure.
    }
  }

  private logUnwritten(event: AuditEvent): void {
    this.log.warn({ event: JSON.stringify(event) }, "this event is not in the audit log yet");
  }
}
