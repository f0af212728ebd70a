import { DAY_MS, EPOCH_MS, GENERATION_STEP, LAST_CLOCK_GENERATION, numberAt } from "../machine/clock-numbers.ts";
import { limits } from "../kernel/limits.ts";
import { limitReached } from "../machine/types.ts";
import { changes } from "../locks/transitions.ts";
import type { LockError } from "../locks/results.ts";
import type { ControlState } from "./state.ts";

/** An upper bound on the cache epochs of one cluster. */
const EPOCHS_OF_GENERATION = 2 ** 24;
/** The rate at which a cluster may use cache epochs without reaching the epochs of a cluster that starts later. */
const EPOCHS_PER_SECOND = 128;
/**
 * Earlier releases accept session names of at most 15 digits, so session numbers start at the first fencing token
 * divided by this value.
 */
const TOKENS_PER_SESSION = 16;

/** Knowledge about the old cluster from outside the restored state. */
export interface EarlierTokens {
  /** A fencing token that the old cluster issued, or the number at which its tokens started. */
  readonly highest?: number | undefined;
  /** A time at which the old cluster ran. The restore is later, whatever this machine's clock says. */
  readonly takenAtMs?: number | undefined;
}

/**
 * Makes every later fencing token larger than any token issued by a cluster that descends from this state, including
 * tokens issued after the snapshot (rules L2, M2). For example, a backup is taken at token 40, and 41 to 50 are granted
 * afterwards. A resource that saw 50 would refuse a restored cluster's 41 or, worse, treat a stale holder's 50 as
 * newer.
 *
 * Tokens start at a number that is derived from the wall clock: see {@link numberAt}.
 *
 * If the clock is behind a known token, the clock is wrong, and tokens start in the generation after that token.
 * Otherwise a restore under a clock that was set back would reuse the tokens of an earlier restore.
 *
 * @param wallMs the current wall time
 * @returns an error if no generation is left
 */
export function raiseGeneration(
  state: ControlState,
  wallMs: number,
  earlier: EarlierTokens = {},
): LockError | undefined {
  const lastRevision = state.firstRevision + state.appliedIndex;
  const highest = Math.max(state.lastToken, lastRevision, earlier.highest ?? 0, highestFence(state));
  const next = Math.floor(highest / GENERATION_STEP) + 1;
  const isClockAhead = numberAt(wallMs) > highest;
  if (!isClockAhead && next >= limits.maxGenerations) return limitReached("maxGenerations");
  const dayPart = (Math.max(0, wallMs - EPOCH_MS) % DAY_MS) / DAY_MS;
  startAt(
    state,
    isClockAhead ? numberAt(wallMs) : next * GENERATION_STEP + Math.floor((dayPart * GENERATION_STEP) / 2),
  );
  state.firstToken = state.lastToken;
  state.restoredAtMs = Math.max(1, state.restoredAtMs, Math.floor(wallMs), earlier.takenAtMs ?? 0);
  // Raise the cache epoch too, so that no cache version is issued twice (rule C6).
  if (state.roster.epoch > 0) {
    const epoch = Math.max(state.generation * EPOCHS_OF_GENERATION, firstEpochAt(wallMs), state.roster.epoch) + 1;
    state.roster = { epoch, members: [] };
  }
  return undefined;
}

/** Makes a new cluster's numbers start above those of an earlier cluster that served the same clients (rule M2). */
export function startFromClock(state: ControlState, wallMs: number): void {
  if (numberAt(wallMs) > state.lastToken) startAt(state, numberAt(wallMs));
}

/** Moves fencing tokens, revisions and session numbers above `first`. */
function startAt(state: ControlState, first: number): void {
  const { sessions } = state;
  state.generation = Math.floor(first / GENERATION_STEP);
  state.tokenCounter = first % GENERATION_STEP;
  state.firstRevision = first;
  sessions.lastNumber = Math.max(sessions.lastNumber, Math.floor(first / TOKENS_PER_SESSION));
  // A replica that missed this change must have a different hash (rule R8).
  state.transitions.note(changes.generation, state.generation, state.tokenCounter);
}

/**
 * The highest token that any fence has seen, which this state may not have issued. Numbers too large to be real tokens
 * are ignored.
 */
function highestFence({ fences }: ControlState): number {
  const most = LAST_CLOCK_GENERATION * GENERATION_STEP;
  let highest = 0;
  for (const fence of fences.values()) if (fence.highest > highest && fence.highest < most) highest = fence.highest;
  return highest;
}

/**
 * The first cache epoch of a cluster whose cache starts at `wallMs` (rule C7). A new cluster may take the name of an
 * old one whose values are still in Redis. If its versions started at the lowest number, its writes would never replace
 * those values.
 */
export function firstEpochAt(wallMs: number): number {
  const sinceMs = Math.max(0, wallMs - EPOCH_MS);
  const seconds = Math.floor((sinceMs % DAY_MS) / 1_000);
  return Math.floor(sinceMs / DAY_MS) * EPOCHS_OF_GENERATION + seconds * EPOCHS_PER_SECOND + 1;
}
