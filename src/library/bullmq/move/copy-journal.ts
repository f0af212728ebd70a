import { createHash } from "node:crypto";
import { limits } from "../../../core/kernel/limits.ts";
import { libraryLimits } from "../../limits.ts";
import { WRITE_COUNT } from "./redis-scripts.ts";
import type { Meta, Store, StoredJob } from "./store.ts";

const MARK_LENGTH = 8;
/** How many hashes fit into one metadata field, whose value has the same size limit as a job id. */
const MARKS_PER_FIELD = Math.floor(limits.maxJobIdBytes / (MARK_LENGTH + 1));

const MARK_FIELDS: readonly string[] = Array.from(
  { length: Math.ceil((libraryLimits.maxInterruptedBatches * libraryLimits.maxMovedJobs) / MARKS_PER_FIELD) },
  (_, at) => `mufakat.copying.${at}`,
);
const SOURCE_WRITES = "mufakat.sourceWrites";
export const JOURNAL_FIELDS: readonly string[] = [...MARK_FIELDS, SOURCE_WRITES];

/**
 * Records, in the target queue's metadata, which source jobs may already have been copied there. Two distinct jobs can
 * be equal in every field, so without this journal a rerun after an interruption could not tell its own copy from
 * another job.
 */
export class CopyJournal {
  /** The hashes of the source jobs that may have been copied, the latest first. */
  private marks = new Set<string>();
  /**
   * How many of the move's writes a Redis source has confirmed. Infinity means that Redis has lost some. Any job that
   * was removed from the source may then have reappeared, so every job counts as possibly copied.
   */
  private sourceWrites = 0;

  constructor(
    private readonly source: Store,
    private readonly target: Store,
  ) {}

  async load(sourceMeta: Meta, targetMeta: Meta): Promise<void> {
    this.marks = new Set(MARK_FIELDS.flatMap((name) => targetMeta[name]?.match(/\S+/g) ?? []));
    this.sourceWrites = Number(targetMeta[SOURCE_WRITES] ?? 0);
    if (Number(sourceMeta[WRITE_COUNT] ?? 0) >= this.sourceWrites) return;
    this.sourceWrites = Infinity;
    await this.target.changeMeta({ set: { [SOURCE_WRITES]: String(Infinity) } });
  }

  has(original: StoredJob): boolean {
    return this.sourceWrites === Infinity || this.marks.has(markOf(original));
  }

  /** Call this before the copies are written. */
  async record(originals: readonly StoredJob[]): Promise<void> {
    if (originals.length === 0) return;
    this.marks = new Set([...originals.map(markOf), ...this.marks]);
    const unwritten = [...this.marks];
    const fields = MARK_FIELDS.map((name) => [name, unwritten.splice(0, MARKS_PER_FIELD).join(" ")] as const);
    this.sourceWrites = Math.max(this.sourceWrites, this.source.writeCount ?? 0);
    await this.target.changeMeta({
      set: { ...Object.fromEntries(fields), [SOURCE_WRITES]: String(this.sourceWrites) },
    });
  }

  /** Call this once each job exists in only one store again. The next `record` saves the change. */
  forget(originals: readonly StoredJob[]): void {
    for (const original of originals) this.marks.delete(markOf(original));
  }
}

function markOf({ json, stamp }: StoredJob): string {
  return createHash("sha256").update(`${stamp}:${json.id}`).digest("base64").slice(0, MARK_LENGTH);
}
