import type { GroupId } from "../../../core/raft/types.ts";

/** An inclusive range of entries, one of which crashed the process while it was being applied. */
export interface Suspect {
  readonly from: number;
  readonly to: number;
  /** How often this release crashed in the range. At least 1. */
  readonly deaths: number;
  /** The exception, if there was one. A killed process leaves none. */
  readonly error?: string | undefined;
}

/** After this many crashes at one entry, the same release does not try it again (rule R7). */
export const POISON_DEATHS = 3;

/**
 * Records which entries are being applied, so that the next process can attribute a crash to them, even an uncatchable
 * one such as a signal or running out of memory. A crash of the whole machine is not counted.
 */
export interface ApplyJournal {
  /** The range that is suspected of crashing this release, as found at startup or updated by {@link threw}. */
  suspect(group: GroupId): Suspect | undefined;
  /** Marks `from`…`to` as being applied, replacing any earlier mark. Costs one small unsynced write. */
  begin(group: GroupId, from: number, to: number): void;
  /** Clears the mark set by {@link begin}, so that a later crash is not attributed to an entry. */
  end(): void;
  /** Durably records that applying the entry threw, and clears the mark. @returns the updated suspect */
  threw(group: GroupId, index: number, error: string): Suspect;
  /** Records that the suspect entries were applied successfully. */
  cleared(group: GroupId): void;
}

/** Accounts for another crash in `from`…`to`. Only entries common to all the crashes stay suspect. */
export function afterDeath(known: Suspect | undefined, from: number, to: number, error?: string): Suspect {
  if (known === undefined || from > known.to || to < known.from) return { from, to, deaths: 1, error };
  return {
    from: Math.max(from, known.from),
    to: Math.min(to, known.to),
    deaths: known.deaths + 1,
    error: error ?? known.error,
  };
}
