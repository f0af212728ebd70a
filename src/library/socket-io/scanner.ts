/*
 * Reads past notes from the topic. After a restart or a network failure, thousands of clients return at once and need
 * nearly the same notes. So a scanner makes one pass at a time, which serves all scans that have waited for it.
 */
import { limits } from "../../core/kernel/limits.ts";
import type { RawJson } from "../client/json.ts";
import type { Output } from "../client/operations.ts";
import type { Channel } from "./channel.ts";
import { decodeNote, type SentNote } from "./notes.ts";

export interface StoredNote {
  readonly note: SentNote;
  readonly position: number;
  readonly publishedAtMs: number;
}

interface Scan {
  readonly keys: readonly string[];
  readonly after: number;
  readonly through: number;
  readonly visit: (stored: StoredNote) => void;
}

interface OpenScan extends Scan {
  readonly resolve: (isWhole: boolean) => void;
  readonly reject: (error: unknown) => void;
}

export class Scanner {
  private readonly waiting: OpenScan[] = [];
  private isRunning = false;

  /** @param widestFilter matches the keys of all scans. A pass uses it if their keys are too many for one read */
  constructor(
    private readonly channel: Channel,
    private readonly widestFilter: readonly string[],
  ) {}

  /** Visits the notes that have one of the keys, in order. @returns false if it has stopped at a gap */
  scan(scan: Scan): Promise<boolean> {
    if (scan.after >= scan.through) return Promise.resolve(true);
    return new Promise((resolve, reject) => {
      this.waiting.push({ ...scan, resolve, reject });
      if (!this.isRunning) void this.run();
    });
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    while (this.waiting.length > 0) {
      const scans = this.waiting.splice(0).sort((one, other) => one.after - other.after);
      await this.pass(scans).catch((error: unknown) => {
        for (const scan of scans) scan.reject(error);
      });
    }
    this.isRunning = false;
  }

  /** @param open is sorted by `after` */
  private async pass(open: readonly OpenScan[]): Promise<void> {
    const { topic, timeoutMs } = this.channel.settings;
    const keys = [...new Set(open.flatMap((scan) => scan.keys))];
    const key = (keys.length <= limits.maxKeyFilters ? keys : this.widestFilter).join();
    let after = 0;
    let hadGap = false;
    while (open[0] !== undefined) {
      after = Math.max(after, open[0].after);
      // After a gap, the next scan's offset has probably expired too, so read one event instead of a whole page.
      const request = { topic, key, after, limit: hadGap ? 1 : undefined };
      const page: Output<"topics.read"> = await this.channel.cluster.call("topics.read", request, { timeoutMs });
      hadGap = page.gap;
      if (!hadGap) {
        for (const { data, key: own = "", position, published_at_ms: publishedAtMs } of page.events) {
          let stored: StoredNote | undefined;
          for (const scan of open) {
            if (position <= scan.after || position > scan.through || !scan.keys.includes(own)) continue;
            scan.visit((stored ??= { note: decodeNote((data as RawJson).text), position, publishedAtMs }));
          }
        }
        after = page.next;
      }
      const hasEnded = (scan: Scan): boolean => (hadGap ? scan.after : scan.through) <= after;
      for (const scan of open.filter(hasEnded)) scan.resolve(!hadGap);
      open = open.filter((scan) => !hasEnded(scan));
    }
  }
}
