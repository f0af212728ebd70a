import { createHash } from "node:crypto";
import { limits } from "../../kernel/limits.ts";
import type { Store, StoredJob } from "./store.ts";

const MARK_LENGTH = 8;
/** A value in a queue's metadata may be as long as an id. */
const MARKS_PER_FIELD = Math.floor(limits.maxJobIdBytes / (MARK_LENGTH + 1));

export const JOURNAL_FIELDS: readonly string[] = Array.from(
  { length: Math.ceil((limits.maxInterruptedBatches * limits.maxMovedJobs) / MARKS_PER_FIELD) },
  (_, at) => `mufakat.copying.${at}`,
);

/**
 * Lists in the target's metadata the originals that may have a copy there. Two jobs can be equal in every field, so a
 * run after an interruption could not otherwise tell a copy from another job.
 */
export class CopyJournal {
  /** The latest come first. */
  private marks = new Set<string>();

  constructor(private readonly target: Store) {}

  load(targetMeta: Readonly<Record<string, string>>): void {
    this.marks = new Set(JOURNAL_FIELDS.flatMap((name) => targetMeta[name]?.match(/\S+/g) ?? []));
  }

  has(original: StoredJob): boolean {
    return this.marks.has(markOf(original));
  }

  /** Call this before the copies are written. */
  async record(originals: readonly StoredJob[]): Promise<void> {
    if (originals.length === 0) return;
    this.marks = new Set([...originals.map(markOf), ...this.marks]);
    const unwritten = [...this.marks];
    const fields = JOURNAL_FIELDS.map((name) => [name, unwritten.splice(0, MARKS_PER_FIELD).join(" ")] as const);
    await this.target.backend.setQueueMeta(Object.fromEntries(fields));
  }

  /** Call this when each job is in one store again. The next `record` saves the change. */
  forget(originals: readonly StoredJob[]): void {
    for (const original of originals) this.marks.delete(markOf(original));
  }
}

function markOf({ json, stamp }: StoredJob): string {
  return createHash("sha256").update(`${stamp}:${json.id}`).digest("base64").slice(0, MARK_LENGTH);
}
