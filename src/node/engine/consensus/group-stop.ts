import { messageOf } from "../../../core/kernel/thrown.ts";

/**
 * Why a replica has stopped applying and serving (rules R7, R8). Its log is still sound, so it keeps voting and storing
 * entries. Other replicas can then serve, and one node with a fixed release is enough to restore service. It leads only
 * to bring others up to date, and transfers leadership as soon as it can: a leader that does not apply cannot tell when
 * leases are due, which lengthens them.
 */
export type GroupStop =
  /** The entry crashed this release `deaths` times. */
  | { readonly reason: "poisoned"; readonly index: number; readonly deaths: number; readonly error: string | undefined }
  /** An earlier release wrote the entry, and this one cannot decode it. Skipping it could lose confirmed data. */
  | { readonly reason: "unreadable"; readonly index: number }
  /** At `index`, this replica's state differs from a majority's. Hashes are in 0…2⁵³−1. */
  | { readonly reason: "diverged"; readonly index: number; readonly own: number; readonly majority: number }
  /** No state can have a majority, even counting the voters that have not reported. */
  | { readonly reason: "split"; readonly index: number; readonly hashes: readonly number[] }
  /** Entries after `index` need a feature level that this release does not support (rule R7). */
  | { readonly reason: "outdated"; readonly index: number; readonly level: number; readonly supported: number };

/** Applying an entry threw, because of a broken invariant or a bug in the state machine. The process must exit. */
export class ApplyError extends Error {
  override name = "ApplyError";

  constructor(group: number, index: number, deaths: number, cause: unknown) {
    const why = messageOf(cause);
    super(`entry ${index} of group ${group} could not be applied (${deaths} times so far): ${why}`, { cause });
  }
}
