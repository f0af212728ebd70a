import { createHash } from "node:crypto";
import { limits } from "../../../core/kernel/limits.ts";
import { libraryLimits } from "../../limits.ts";
import { WRITE_COUNT } from "./redis-scripts.ts";
import type { Meta, Store, StoredJob } from "./store.ts";

const MARK_LENGTH = 8;
/** A value in a queue's metadata may be as long as an id. */
const MARKS_PER_FIELD = Math.floor(limits.maxJobIdBytes / (MARK_LENGTH + 1));

const MARK_FIELDS: readonly string[] = Array.from(
  { length: Math.ceil((libraryLimits.maxInterruptedBatches * libraryLimits.maxMovedJobs) / MARKS_PER_FIELD) },
  (_, at) => `mufakat.copying.${at}`,
);
const SOURCE_WRITES = "mufakat.sourceWrites";
export const JOURNAL_FIELDS: readonly string[] = [...MARK_FIELDS, SOURCE_WRITES];

/**
 * Lists in the target's metadata the originals that may have a copy there. Two jobs can be equal in every field, so a
 * run after an interruption could not otherwise tell a copy from another job.
 */
export class CopyJournal {
  /** The hashes of the listed originals, the latest first. */
  private marks = new Set<string>();
  /** How many writes a Redis source has confirmed. Infinity means that it has lost some, so any job may be back. */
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

  /** Call this when each job is in one store again. The next `record` saves the change. */
  forget(originals: readonly StoredJob[]): void {
    for (const original of originals) this.marks.delete(markOf(original));
  }
}

function markOf({ json, stamp }: StoredJob): string {
  return createHash("sha256").update(`${stamp}:${json.id}`).digest("base64").slice(0, MARK_LENGTH);
}
