import { type Floor, type GroupId, type HardState, UNKNOWN_INDEX } from "../raft/types.ts";
import { AmnesiaError, type LogDamageError } from "./errors.ts";
import type { FoundHardStates, HardStateCopy } from "./hard-state-copy.ts";
import { resetLog } from "./reset-log.ts";
import { SegmentedLog } from "./log.ts";
import { segmentName } from "./segment.ts";
import { type Survey, surveyLog } from "./survey.ts";
import type { Volume } from "./volume.ts";

/** Options for resetting a damaged log (rule D7). */
export interface RepairOptions {
  /** The groups of this node. */
  readonly groups: readonly GroupId[];
}

export interface RepairDependencies {
  readonly volume: Volume;
  readonly identity: () => number;
  readonly segmentBytes: number;
  readonly pathOf: (name: string) => string;
  readonly copy: HardStateCopy | undefined;
}

/**
 * Replaces a damaged log with a log that has no entries, but keeps every group's term, vote and floor (the position
 * that the lost log had reached). Each group's leader then resends the entries. Fails with {@link AmnesiaError} if a
 * vote may have been lost.
 */
export function repairLog(
  deps: RepairDependencies,
  options: RepairOptions,
  damage: LogDamageError,
  done: (error: Error | undefined, log: SegmentedLog | undefined) => void,
): void {
  const { volume, copy } = deps;
  const survey = surveyLog(volume);
  const hardStates = planRepair(survey, copy?.found, options.groups);
  if (hardStates === undefined) {
    done(new AmnesiaError(damage.damage), undefined);
    return;
  }
  const sequence = Math.max(survey.lastSequence, copy?.found?.flush ?? 0) + 1;
  resetLog({ ...deps, ...survey, hardStates, sequence }, (error, empty) => {
    if (empty === undefined) {
      done(error, undefined);
      return;
    }
    const { segment } = empty;
    const finish = (failure?: Error): void => {
      if (failure !== undefined) {
        done(failure, undefined);
        return;
      }
      for (const number of survey.numbers) if (number < segment.number) volume.remove(segmentName(number), () => {});
      const recovered = empty.entries.recovered(() => ({ termRuns: [] }));
      const oldest = { kept: segment.number, headed: segment.number, needed: segment.number };
      const repair = { damage: damage.damage, floors: floorsOf(hardStates) };
      done(undefined, new SegmentedLog({ ...empty, volume, recovered, oldest, copy, repair }));
    };
    if (copy === undefined) finish();
    else copy.level(hardStates, empty.flush.sequence, finish);
  });
}

function floorsOf(hardStates: ReadonlyMap<GroupId, HardState>): Map<GroupId, Floor> {
  const floors = new Map<GroupId, Floor>();
  for (const [group, { floor }] of hardStates) if (floor !== undefined) floors.set(group, floor);
  return floors;
}

/**
 * Determines the hard states that survive the damage (rule D7). Terms and votes come from the log if its tail is
 * readable, and otherwise from the second copy. No entries are kept: the lost data may include a truncation, so even
 * the earliest entries may be invalid.
 *
 * A damaged frame affects every group, because it may have held records of any of them.
 *
 * @param hosted the groups of this node
 * @returns the hard states, each with a floor, or undefined if any group's vote may be lost (the node is amnesiac)
 */
function planRepair(
  survey: Survey,
  copy: FoundHardStates | undefined,
  hosted: readonly GroupId[],
): ReadonlyMap<GroupId, HardState> | undefined {
  const isEndIntact = survey.isEndIntact && (copy?.flush ?? 0) <= survey.lastSequence;
  const trusted = copy?.isNewest === true ? copy.hardStates : undefined;
  const hardStates = new Map<GroupId, HardState>();
  for (const group of new Set([...hosted, ...survey.groups.keys(), ...(trusted?.keys() ?? [])])) {
    const known = isEndIntact ? survey.groups.get(group) : undefined;
    const hardState = known?.hardState ?? trusted?.get(group);
    if (hardState !== undefined) {
      const last = known?.last ?? { index: UNKNOWN_INDEX, term: hardState.term };
      // Keep the floor of an earlier, unfinished repair: acknowledgements sent during that repair did not count towards
      // commits.
      const { term, vote, floor = { index: last.index, term: last.term } } = hardState;
      hardStates.set(group, { term, vote, floor });
      // The second copy of the hard states lists every group that ever had a term. Without a trusted copy, this group
      // may have lost a vote.
    } else if (trusted === undefined) return undefined;
  }
  return hardStates;
}
