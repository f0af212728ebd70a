import { ByteReader, type ByteWriter, demand } from "../kernel/bytes.ts";

/** One uninterrupted membership of a process in the *roster*, which lists the nodes that hold the cache. */
export interface Member {
  /** Unique to this membership and never reused, even by the same process. */
  readonly id: number;
  readonly node: number;
  /** A random number by which the process recognizes its membership. The process picks a new number for each join. */
  readonly identity: number;
  /** The epoch in which the member joined (rule C4). */
  readonly since: number;
  /** The member's bit in a member set. Another member may reuse it in a later epoch. */
  readonly slot: number;
  /** A leaving member keeps its current data but is assigned nothing new. */
  readonly isLeaving: boolean;
}

/** The cache's members during one epoch. */
export interface Roster {
  /** Incremented on each change; 0 until the first member joins. */
  readonly epoch: number;
  /** Sorted by node. */
  readonly members: readonly Member[];
}

/** `join` replaces the node's previous membership. `retire` and `leave` apply only if the identity matches. */
export interface RosterChange {
  readonly type: (typeof changeTypes)[number];
  readonly node: number;
  readonly identity: number;
}

/** Codes in the log: append only, never renumber. */
const changeTypes = ["join", "retire", "leave"] as const;
const MAX_MEMBERS = 31;
const MAX_SLOTS = 32;

export const emptyRoster: Roster = { epoch: 0, members: [] };

/** Applies all changes as one epoch. Returns the same object if nothing changes, so repeating a change is harmless. */
export function changedRoster(roster: Roster, changes: readonly RosterChange[]): Roster {
  const epoch = roster.epoch + 1;
  let { members } = roster;
  for (const change of changes) members = applied(members, change, epoch);
  return members === roster.members ? roster : { epoch, members };
}

function applied(members: readonly Member[], { type, node, identity }: RosterChange, epoch: number): readonly Member[] {
  const known = members.find((member) => member.node === node);
  const others = members.filter((member) => member !== known);
  if (type !== "join") {
    if (known?.identity !== identity || (type === "retire" && known.isLeaving)) return members;
    return type === "leave" ? others : sorted([...others, { ...known, isLeaving: true }]);
  }
  if (known?.identity === identity || others.length >= MAX_MEMBERS) return members;
  // Avoid the node's previous slot, or comparing sets from two epochs would confuse the old and new member.
  const taken = new Set(members.map((member) => member.slot));
  let slot = 0;
  while (taken.has(slot)) slot++;
  return sorted([...others, { id: idOf(epoch, slot), node, identity, since: epoch, slot, isLeaving: false }]);
}

function idOf(since: number, slot: number): number {
  return since * MAX_SLOTS + slot;
}

function sorted(members: readonly Member[]): Member[] {
  return members.toSorted((a, b) => a.node - b.node);
}

/** The roster changes in one log entry. */
export interface RosterEntry {
  /**
   * The epoch to start at if the roster has none yet. A recreated cluster starts higher, so that its cache versions are
   * higher too.
   */
  readonly firstEpoch: number;
  readonly changes: readonly RosterChange[];
}

export function writeRosterEntry(writer: ByteWriter, { firstEpoch, changes }: RosterEntry): void {
  writer.varint(firstEpoch);
  writer.varint(changes.length);
  for (const { type, node, identity } of changes) {
    writer.u8(changeTypes.indexOf(type));
    writer.varint(node);
    writer.varint(identity);
  }
}

/** @throws {DecodeError} */
export function decodeRosterEntry(payload: Uint8Array): RosterEntry {
  const reader = new ByteReader(payload);
  const firstEpoch = reader.varint();
  demand(firstEpoch > 0, "first epoch must be positive");
  const count = reader.varint();
  const changes: RosterChange[] = [];
  for (let i = 0; i < count; i++) {
    const type = changeTypes[reader.u8()];
    demand(type !== undefined, "unknown roster change");
    changes.push({ type, node: reader.varint(), identity: reader.varint() });
  }
  reader.finish();
  return { firstEpoch, changes };
}

/**
 * Applies all changes of an entry as one epoch.
 *
 * @returns the same object if nothing changes
 */
export function rosterAfter(roster: Roster, { firstEpoch, changes }: RosterEntry): Roster {
  if (roster.epoch > 0) return changedRoster(roster, changes);
  const before = { epoch: firstEpoch - 1, members: [] };
  const after = changedRoster(before, changes);
  return after === before ? roster : after;
}

export function writeRoster(writer: ByteWriter, { epoch, members }: Roster): void {
  writer.varint(epoch);
  writer.varint(members.length);
  for (const { node, identity, since, slot, isLeaving } of members) {
    writer.varint(node);
    writer.varint(identity);
    writer.varint(since);
    writer.u8(slot);
    writer.u8(isLeaving ? 1 : 0);
  }
}

/** @throws {DecodeError} if the roster is malformed */
export function readRoster(reader: ByteReader): Roster {
  const epoch = reader.varint();
  const count = reader.varint();
  demand(epoch > 0 && count <= MAX_MEMBERS, "invalid roster epoch or size");
  const members: Member[] = [];
  for (let i = 0; i < count; i++) {
    const [node, identity, since] = [reader.varint(), reader.varint(), reader.varint()];
    const [slot, isLeaving] = [reader.u8(), reader.u8()];
    const isNew = members.every((other) => other.node < node && other.slot !== slot);
    demand(isNew && since <= epoch && slot < MAX_SLOTS && isLeaving <= 1, "invalid roster member");
    members.push({ id: idOf(since, slot), node, identity, since, slot, isLeaving: isLeaving === 1 });
  }
  return { epoch, members };
}
