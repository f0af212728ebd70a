/**
 * States of a cache line. M, E, S and I are from Papamarcos & Patel (ISCA 1984). Two-letter states are transient, as in
 * Sorin, Hill & Wood ("A Primer on Memory Consistency and Cache Coherence", §8): IS is on its way from I to S.
 */
export const lineStates = {
  M: "modified: the only copy, written on this node",
  E: "exclusive: the only copy, unchanged since it was read",
  S: "shared: other nodes may have copies",
  I: "invalid: no copy",
  IS: "no copy; waiting for the value",
  IM: "no copy; waiting for ownership",
  SM: "shared; waiting for ownership",
  EM: "owned; waiting for the store to confirm a write",
  SI: "shared; dropped when the home acknowledges the write-back or room runs out",
} as const;
export type LineState = keyof typeof lineStates;

/** Events that originate on this node. */
export const localEvents = {
  read: "a client's read misses",
  change: "a client writes a value that this node does not own",
  modify: "the owner writes the value",
  save: "the owner writes through to the store",
  saved: "the store applied the write",
  unsaved: "the store definitely did not apply the write",
  unsure: "the outcome of the store write is unknown",
  evict: "the line is evicted and may be the only copy",
  discard:
    "the line is dropped without a write-back: it has expired, another copy exists, this node is its home, or room is needed at once",
  keep: "this node is the home and has room for a value from another node",
  move: "the key moves to another home in a new epoch",
  come: "the key moves to this node in a new epoch",
} as const;

/** Events caused by a message from the key's home. */
export const messageEvents = {
  fill: "a shared copy arrives",
  fillAlone: "an exclusive copy arrives",
  absent: "the key has no value",
  unavailable: "the backend is unavailable",
  grant: "the home grants ownership",
  mismatch: "the write's condition failed",
  share: "another node reads",
  release: "another node writes",
  refuse: "another node writes, and this copy fails its condition",
  kept: "the home acknowledges a write-back",
} as const;
export type LineEvent = keyof typeof localEvents | keyof typeof messageEvents;

export const lineActions = {
  requestValue: "asks the home for the value",
  requestOwnership: "asks the home for ownership",
  takeValue: "installs the value",
  takeGrant: "takes ownership",
  forget: "drops the copy",
  sayGone: "notifies the home",
  offer: "writes the value back to the home",
  giveValue: "replies with the value",
  letGo: "replies that it no longer holds a copy",
  refuse: "replies with its version",
  register: "registers with the new home as a sharer",
  registerAsOwner: "registers with the new home as the owner",
  tellAbsent: "reports a miss to readers",
  tellUnavailable: "reports the failure to clients",
  tellMismatch: "reports the current version to the client",
  postpone: "defers the reply until the store has answered",
} as const;
export type LineAction = keyof typeof lineActions;

export interface LineTransition {
  readonly next: LineState;
  readonly does: readonly LineAction[];
  /** Describes the race between messages that makes this transition necessary, if there is one. */
  readonly race?: string;
}

type Transitions = { readonly [Event in LineEvent]?: LineTransition };

const CROSSED = "the request crossed this node's drop";
const KEPT_LATE = "the line changed state during a write-back";

function to(next: LineState, ...does: LineAction[]): LineTransition {
  return { next, does };
}

function race(name: string, next: LineState, ...does: LineAction[]): LineTransition {
  return { next, does, race: name };
}

/** Transitions common to the states without a copy. */
function nothingHere(state: LineState): Transitions {
  return {
    share: race(CROSSED, state, "letGo"),
    release: race(CROSSED, state, "letGo"),
    kept: race(KEPT_LATE, state),
  };
}

/** Transitions common to the owner states. */
function alone(state: "E" | "M"): Transitions {
  return {
    modify: to("M"),
    save: to("EM"),
    evict: to("SI", "offer"),
    discard: to("I", "forget", "sayGone"),
    share: to("S", "giveValue"),
    release: to("I", "letGo", "forget"),
    refuse: to(state, "refuse"),
    kept: race(KEPT_LATE, state),
    move: to(state, "registerAsOwner"),
  };
}

/**
 * The line state machine. A missing transition cannot occur; `npm run model` checks this on small clusters.
 *
 * Links deliver messages exactly once and in order, so a reply with a value (a fill) and an invalidation are never
 * reordered.
 */
export const lineTable: { readonly [State in LineState]: Transitions } = {
  I: {
    read: to("IS", "requestValue"),
    change: to("IM", "requestOwnership"),
    keep: to("S", "takeValue"),
    ...nothingHere("I"),
  },
  IS: {
    fill: to("S", "takeValue"),
    fillAlone: to("E", "takeValue", "takeGrant"),
    absent: to("I", "tellAbsent"),
    unavailable: to("I", "tellUnavailable"),
    move: race("the key moves before the home replies", "IS", "requestValue"),
    ...nothingHere("IS"),
  },
  IM: {
    grant: to("E", "takeGrant"),
    mismatch: to("I", "tellMismatch"),
    unavailable: to("I", "tellUnavailable"),
    move: race("the key moves during invalidation", "IM", "requestOwnership"),
    ...nothingHere("IM"),
  },
  S: {
    change: to("SM", "requestOwnership"),
    evict: to("SI", "offer"),
    discard: to("I", "forget", "sayGone"),
    share: to("S", "giveValue"),
    release: to("I", "letGo", "forget"),
    refuse: to("S", "refuse"),
    kept: race(KEPT_LATE, "S"),
    move: to("S", "register"),
  },
  SM: {
    grant: to("E", "takeGrant"),
    mismatch: race("the client cancels before the home replies", "S"),
    discard: race("the value expires before the home replies", "IM", "forget"),
    share: to("SM", "giveValue"),
    release: race("a concurrent writer wins", "IM", "letGo", "forget"),
    refuse: to("SM", "refuse"),
    kept: race(KEPT_LATE, "SM"),
    move: race("the key moves during invalidation", "SM", "register", "requestOwnership"),
  },
  E: alone("E"),
  M: alone("M"),
  EM: {
    saved: to("M"),
    unsaved: to("E"),
    unsure: to("I", "forget", "sayGone"),
    share: race("a request arrives during a store write", "EM", "postpone"),
    release: race("a request arrives during a store write", "EM", "postpone"),
    refuse: race("a request arrives during a store write", "EM", "postpone"),
    kept: race(KEPT_LATE, "EM"),
    move: to("EM", "registerAsOwner"),
  },
  SI: {
    change: to("SM", "requestOwnership"),
    kept: to("I", "forget", "sayGone"),
    discard: to("I", "forget", "sayGone"),
    share: to("SI", "giveValue"),
    release: race("the value is overwritten during a write-back", "I", "letGo", "forget"),
    refuse: to("SI", "refuse"),
    move: race("the key moves during a write-back", "SI", "register", "offer"),
    come: race("the key moves during a write-back", "S", "register"),
  },
};
