/** What the lock model and the semaphore model both know about a hold. */

export interface Held {
  readonly principal: string;
  /** The name that reads show. Undefined for a session whose name no answer revealed. */
  readonly shown: string | undefined;
  /** The earliest time at which the hold may expire. */
  readonly untilUs: number;
}

interface Holding<Hold extends Held = Held> {
  readonly holds: readonly Hold[];
}

/** Whether the lease may have expired. */
export function isDue({ untilUs }: Held, nowUs: number): boolean {
  return untilUs <= nowUs;
}

/** Whether the hold is anonymous and reads show it as `name`. */
export function isAnonymousOf({ principal, shown }: Held, name: string | undefined): boolean {
  return principal.startsWith("once:") && shown === name;
}

export function holdOf<Hold extends Held>(state: Holding<Hold>, principal: string): Hold | undefined {
  return state.holds.find((hold) => hold.principal === principal);
}

/**
 * Selects the holds of a request's principal. For a release without a principal, selects the anonymous holds taken
 * through its node.
 */
export function ownOf(input: {
  readonly principal?: string | undefined;
  readonly shown?: string | undefined;
}): (hold: Held) => boolean {
  const { principal, shown } = input;
  return principal === undefined ? (hold) => isAnonymousOf(hold, shown) : (hold) => hold.principal === principal;
}

/** The state's holds, with `hold` replacing any previous hold of the same principal. Sorted by principal. */
export function holdsWith<Hold extends Held>(state: Holding<Hold>, hold: Hold): Hold[] {
  const others = state.holds.filter(({ principal }) => principal !== hold.principal);
  const at = others.findIndex(({ principal }) => principal > hold.principal);
  return others.toSpliced(at === -1 ? others.length : at, 0, hold);
}

export function some<State>(state: State | undefined): readonly State[] {
  return state === undefined ? [] : [state];
}

interface Endings<Hold, State> {
  /** The state with only the given holds left. */
  readonly keepOnly: (state: State, holds: readonly Hold[]) => State;
  readonly without: (state: State, hold: Hold) => State;
  /** The state without the holds that `ends` selects, or undefined if one of them cannot have expired. */
  readonly afterLeases: (state: State, nowUs: number, ends: (hold: Hold) => boolean) => State | undefined;
  /**
   * The possible states after a session's end. `held` is undefined if the answer does not say whether the session had a
   * hold.
   */
  readonly afterSession: (
    state: State,
    principal: string,
    held: boolean | undefined,
    nowUs: number,
  ) => readonly State[];
}

/**
 * Builds the functions that end holds. Once its last hold ends, a state equals `neverHeld`, except that it keeps its
 * highest tokens.
 */
export function endingsOf<Hold extends Held, State extends Holding<Hold> & { readonly highest: unknown }>(
  neverHeld: State,
): Endings<Hold, State> {
  const keepOnly = (state: State, holds: readonly Hold[]): State => {
    if (holds.length === state.holds.length) return state;
    return holds.length > 0 ? { ...state, holds } : { ...neverHeld, highest: state.highest };
  };
  const end = (state: State, ends: (hold: Hold) => boolean): State => {
    const kept = state.holds.filter((hold) => !ends(hold));
    return keepOnly(state, kept);
  };
  const without = (state: State, hold: Hold): State => end(state, (other) => other === hold);
  return {
    keepOnly,
    without,
    afterLeases: (state, nowUs, ends) =>
      state.holds.some((hold) => ends(hold) && !isDue(hold, nowUs)) ? undefined : end(state, ends),
    afterSession(state, principal, held, nowUs) {
      const hold = holdOf(state, principal);
      if (hold === undefined) return held === true ? [] : [state];
      return held === false && !isDue(hold, nowUs) ? [] : [without(state, hold)];
    },
  };
}
