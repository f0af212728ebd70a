import { assert } from "../kernel/assert.ts";
import type { Member, Roster } from "../control/roster.ts";
import type { NodeId } from "./messages.ts";

/**
 * Picks a key's home, the node whose directory tracks the key. The choice must depend only on the key and the set of
 * nodes, and move few keys when the set changes.
 */
export type ChooseHome = (key: string, nodes: readonly NodeId[]) => NodeId;

interface Epoch extends Roster {
  /** The members that can be homes. */
  readonly homes: readonly NodeId[];
}

/** The nodes that can be a key's home: the members that are not leaving, or all members if all are leaving. */
export function homesOf({ members }: Roster): NodeId[] {
  const staying = members.filter(({ isLeaving }) => !isLeaving);
  return (staying.length > 0 ? staying : members).map(({ node }) => node);
}

/**
 * Tracks each key's home across epochs. An old epoch's member list is kept while a message from that epoch can still
 * arrive.
 */
export class Homes {
  /** Consecutive epochs, oldest first. */
  private epochs: readonly Epoch[] = [];

  constructor(private readonly place: ChooseHome) {}

  enter(roster: Roster): void {
    const before = this.epochs.at(-1);
    assert(before === undefined || before.epoch + 1 === roster.epoch, "epochs must be consecutive");
    this.epochs = [...this.epochs, { ...roster, homes: homesOf(roster) }];
  }

  /** Drops the member lists before `epoch`. Call only when no message from those epochs can still arrive. */
  forgetBefore(epoch: number): void {
    if ((this.epochs[0]?.epoch ?? epoch) < epoch) this.epochs = this.epochs.filter((each) => each.epoch >= epoch);
  }

  clear(): void {
    this.epochs = [];
  }

  homeOf(key: string): NodeId {
    return this.at(this.epochs.length - 1, key).node;
  }

  /** The epoch in which the key moved to its current home, or the oldest retained epoch if that is later. */
  since(key: string): number {
    let index = this.epochs.length - 1;
    const home = this.at(index, key);
    // Compare member ids rather than node ids: a restarted node is a new member, with an empty directory.
    while (index > 0 && this.at(index - 1, key).id === home.id) index--;
    return this.epochs[index]?.epoch ?? 0;
  }

  /** Whether the key has had the same home ever since `sinceEpoch`. */
  isUnmoved(key: string, sinceEpoch: number): boolean {
    return sinceEpoch >= (this.epochs.at(-1)?.epoch ?? 0) || this.since(key) <= sinceEpoch;
  }

  private at(index: number, key: string): Member {
    const epoch = this.epochs[index];
    assert(epoch !== undefined, "a member must have an epoch");
    const home = this.place(key, epoch.homes);
    const member = epoch.members.find(({ node }) => node === home);
    assert(member !== undefined, "a key's home must be a member");
    return member;
  }
}
