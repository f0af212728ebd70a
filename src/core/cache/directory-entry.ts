import type { Member } from "../control/roster.ts";
import type { DirectoryEvent, DirectoryState } from "./directory-table.ts";
import type { Condition, FilledBy, SentCopy, ToHome } from "./messages.ts";
import type { Packing, PackedRef } from "./packed-entries.ts";

/** The requests that a key's home (its directory node) processes one at a time for that key. */
export type DirectoryRequest = Extract<ToHome, { type: "read" | "own" | "yield" | "drop" }>;

export interface Waiting {
  readonly from: Member;
  readonly message: DirectoryRequest;
}

/** The request in progress for a key. */
export interface Transaction extends Waiting {
  /** Bit set of the member slots that have yet to reply. */
  awaited: number;
  /** The key had a value before this request. */
  existed: boolean;
  refusedWith: string | undefined;
  readonly wasOwned: boolean;
  /** When the invalidation round started. */
  requestedAtMs: number;
  /** Id of the backend load, or 0 if there is none. */
  load: number;
}

/** The record of one key at its home, the node that tracks which nodes hold the key. */
export interface DirectoryEntry {
  readonly key: string;
  state: DirectoryState;
  /** Bit set of the member slots that hold the value: empty in None, one bit in Owned. */
  holders: number;
  /** The last owner failed while holding the only copy (rule C5). */
  isLost: boolean;
  /** The epoch (version of the member list) to which the member slots in `holders` refer. */
  epoch: number;
  transaction: Transaction | undefined;
  queue: Waiting[];
}

/** The result of a backend load. */
export type Loaded =
  | { readonly type: "value"; readonly copy: SentCopy; readonly by: FilledBy }
  | { readonly type: "nothing" }
  | { readonly type: "unavailable" };

const EMPTY_QUEUE: Waiting[] = [];

export function newEntry(key: string, epoch: number): DirectoryEntry {
  return { key, state: "None", holders: 0, isLost: false, epoch, transaction: undefined, queue: EMPTY_QUEUE };
}

/** Stores idle directory entries as bytes. Only Shared and Owned entries without requests count as idle. */
export const entryPacking: Packing<DirectoryEntry> = {
  isIdle: ({ state, transaction, queue, isLost }) =>
    (state === "Shared" || state === "Owned") && transaction === undefined && queue.length === 0 && !isLost,
  pack: ({ state, holders, epoch }, writer) => {
    writer.u8(state === "Owned" ? 1 : 0);
    writer.u32(holders);
    writer.varint(epoch);
    return 0;
  },
  unpack: (key, at) => {
    const { state, holders, epoch } = new PackedDirectoryEntry(at);
    return { ...newEntry(key, epoch), state, holders };
  },
};

/** A packed record's tag (a word updated in place) holds the epochs since it was packed, times this value. */
const EPOCH = 2;

/** A view of a packed entry, valid until the map next changes. */
export class PackedDirectoryEntry {
  readonly state: DirectoryState;
  readonly holders: number;
  private readonly writtenEpoch: number;

  constructor(private readonly at: PackedRef) {
    const reader = at.map.readerAt(at.place);
    this.state = reader.u8() === 1 ? "Owned" : "Shared";
    // Convert to a signed integer, to match the results of bit operations.
    this.holders = reader.u32() | 0;
    this.writtenEpoch = reader.varint();
  }

  get epoch(): number {
    return this.writtenEpoch + Math.floor(this.at.map.tagAt(this.at.place) / EPOCH);
  }

  follow(epoch: number): void {
    this.at.map.setTag(this.at.place, (epoch - this.writtenEpoch) * EPOCH);
  }
}

export function enqueue(entry: DirectoryEntry, waiting: Waiting): void {
  if (entry.queue === EMPTY_QUEUE) entry.queue = [waiting];
  else entry.queue.push(waiting);
}

/** Frees an empty queue. An emptied array keeps its capacity, which adds up because every key has an entry. */
export function releaseQueue(entry: DirectoryEntry): void {
  if (entry.queue.length === 0) entry.queue = EMPTY_QUEUE;
}

export function bitOf({ slot }: Member): number {
  return 1 << slot;
}

/** Maps the next request to its event in the directory table. */
export function requestEvent(entry: DirectoryEntry, { from, message }: Waiting, isBacked: boolean): DirectoryEvent {
  const others = entry.holders & ~bitOf(from);
  const isHolder = others !== entry.holders;
  switch (message.type) {
    case "read":
      if (entry.state !== "None") return "read";
      return isBacked ? "readBacked" : "read";
    case "own": {
      if (others !== 0) return "change";
      const decided = decide(message.condition, isHolder, isBacked);
      return decided === "holds" ? "changeAlone" : decided === "load" ? "changeBacked" : "changeWrong";
    }
    case "yield":
      return isHolder ? "offer" : "offerLate";
    case "drop":
      return isHolder && others === 0 ? "dropLast" : "drop";
  }
}

/** Returns the event that ends an invalidation round. */
export function clearedEvent(
  { holders }: DirectoryEntry,
  { from, message, existed, refusedWith, wasOwned }: Transaction,
  isBacked: boolean,
): DirectoryEvent {
  if (refusedWith !== undefined) return wasOwned ? "refusedByOwner" : "refused";
  const condition = message.type === "own" ? message.condition : undefined;
  const decided = decide(condition, existed || (holders & bitOf(from)) !== 0, isBacked);
  return decided === "holds" ? "cleared" : decided === "load" ? "clearedBacked" : "clearedWrong";
}

/**
 * Evaluates a write's condition at the home. If a node held the value, that holder has checked the condition already.
 * Otherwise the value must be loaded from the backend (`load`) or, without a backend, the key has no value.
 */
function decide(condition: Condition, existed: boolean, isBacked: boolean): "holds" | "load" | "fails" {
  if (condition === undefined || existed) return "holds";
  if (isBacked) return "load";
  return typeof condition === "object" ? "fails" : "holds";
}

export function loadedEvent({ queue }: DirectoryEntry, { message }: Transaction, loaded: Loaded): DirectoryEvent {
  if (loaded.type === "unavailable") return "unavailable";
  if (message.type === "own") return holdsFor(message.condition, loaded) ? "matches" : "differs";
  if (loaded.type === "nothing") return "nothing";
  return queue[0]?.message.type === "read" ? "loaded" : "loadedAlone";
}

function holdsFor(condition: Condition, loaded: Loaded): boolean {
  if (condition === undefined || condition === "known") return true;
  if (condition === "none") return loaded.type === "nothing";
  return loaded.type === "value" && loaded.copy.version === condition.version;
}
