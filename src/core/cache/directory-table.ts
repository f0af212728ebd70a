/** States of a directory entry. The first three are stable; in the others, new requests are queued. */
export const directoryStates = {
  None: "no node holds the value",
  Shared: "one or more nodes hold a read-only copy",
  Owned: "one node holds the value and may have modified it",
  Fetching: "waiting for a holder to send the value for a reader",
  Clearing: "waiting for the other holders to invalidate before a write",
  Loading: "waiting for the backend",
} as const;
export type DirectoryState = keyof typeof directoryStates;

/** Directory events. One message type maps to several events, depending on the holders and the backend. */
export const directoryEvents = {
  read: "a node reads",
  readBacked: "a node reads an uncached key, and there is a backend",
  change: "a node writes, and other nodes hold the value",
  changeAlone: "a node writes, and no other node holds the value",
  changeBacked: "a node writes an uncached key, and the condition depends on the store",
  changeWrong: "a write requires a version, and there is no value",
  offer: "a holder writes the value back to evict it",
  offerLate: "a write-back arrives from a node that is no longer a holder",
  drop: "a node other than the sole holder dropped its copy",
  dropLast: "the sole holder dropped its copy",
  share: "a node registers as a sharer in a new epoch",
  own: "a node registers as the owner in a new epoch",
  copy: "the holder sends the value",
  gone: "the holder has no copy, and other holders remain",
  goneLast: "the last holder has no copy",
  goneBacked: "the last holder has no copy, and there is a backend",
  answer: "a holder replied, and other replies are outstanding",
  cleared: "all other holders have invalidated",
  clearedBacked: "no holder had a copy, and the condition depends on the store",
  clearedWrong: "no holder had a copy, and the write requires a version",
  refused: "a sharer reports a version mismatch",
  refusedByOwner: "the owner reports a version mismatch",
  loadedAlone: "the backend returns the value, and one node is waiting",
  loaded: "the backend returns the value, and several nodes are waiting",
  nothing: "the backend has no value",
  matches: "the stored value meets the write's condition",
  differs: "the stored value fails the write's condition",
  unavailable: "the backend is unavailable",
} as const;
export type DirectoryEvent = keyof typeof directoryEvents;

export const directoryActions = {
  fetchFromHolder: "asks a holder for the value",
  invalidateOthers: "invalidates all other holders",
  loadFromBackend: "loads the key from the backend",
  fill: "sends the value to all waiting readers",
  fillAlone: "sends the value to the reader, with ownership",
  grant: "grants ownership under a new grant number",
  sayAbsent: "replies that there is no value",
  sayMismatch: "replies with the current version",
  sayUnavailable: "replies that the backend is unavailable",
  keep: "caches the value if there is room",
  sayKept: "acknowledges the write-back if the home has a copy or the sender is leaving",
  add: "adds the node to the holders",
  remove: "removes the node from the holders",
} as const;
export type DirectoryAction = keyof typeof directoryActions;

export interface DirectoryTransition {
  readonly next: DirectoryState;
  readonly does: readonly DirectoryAction[];
}

type Transitions = { readonly [Event in DirectoryEvent]?: DirectoryTransition };

function to(next: DirectoryState, ...does: DirectoryAction[]): DirectoryTransition {
  return { next, does };
}

const fromBackend: Transitions = {
  loadedAlone: to("Owned", "fillAlone"),
  loaded: to("Shared", "fill"),
  nothing: to("None", "sayAbsent"),
  matches: to("Owned", "grant"),
  differs: to("None", "sayMismatch"),
  unavailable: to("None", "sayUnavailable"),
};

/** The directory state machine. A missing transition cannot occur; `npm run model` checks this on small clusters. */
export const directoryTable: { readonly [State in DirectoryState]: Transitions } = {
  None: {
    read: to("None", "sayAbsent"),
    readBacked: to("Loading", "loadFromBackend"),
    changeAlone: to("Owned", "grant"),
    changeBacked: to("Loading", "loadFromBackend"),
    changeWrong: to("None", "sayMismatch"),
    offerLate: to("None", "sayKept"),
    drop: to("None"),
    share: to("Shared", "add"),
    own: to("Owned", "add"),
  },
  Shared: {
    read: to("Fetching", "fetchFromHolder"),
    change: to("Clearing", "invalidateOthers"),
    changeAlone: to("Owned", "grant"),
    offer: to("Shared", "keep", "sayKept"),
    offerLate: to("Shared", "sayKept"),
    drop: to("Shared", "remove"),
    dropLast: to("None", "remove"),
    share: to("Shared", "add"),
  },
  Owned: {
    read: to("Fetching", "fetchFromHolder"),
    change: to("Clearing", "invalidateOthers"),
    offer: to("Shared", "keep", "sayKept"),
    offerLate: to("Owned", "sayKept"),
    drop: to("Owned"),
    dropLast: to("None", "remove"),
  },
  Fetching: {
    copy: to("Shared", "keep", "fill"),
    gone: to("Fetching", "fetchFromHolder"),
    goneLast: to("None", "sayAbsent"),
    goneBacked: to("Loading", "loadFromBackend"),
  },
  Clearing: {
    answer: to("Clearing"),
    cleared: to("Owned", "grant"),
    clearedBacked: to("Loading", "loadFromBackend"),
    clearedWrong: to("None", "sayMismatch"),
    refused: to("Shared", "sayMismatch"),
    refusedByOwner: to("Owned", "sayMismatch"),
  },
  Loading: fromBackend,
};
