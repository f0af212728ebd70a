import { assert } from "../kernel/assert.ts";
import type { Member, Roster } from "../control/roster.ts";
import type { NodeId } from "./messages.ts";

/** Picks a key's home. It must depend only on the key and the set of nodes, and move few keys when the set changes. */
export type ChooseHome = (key: string, nodes: readonly NodeId[]) => NodeId;

interface Epoch extends Roster {
  /** The members that can be homes. */
  readonly homes: readonly NodeId[];
}

/** A member that is leaving is a home only if all are leaving. */
export function homesOf({ members }: Roster): NodeId[] {
  const staying = members.filter(({ isLeaving }) => !isLeaving);
  return (staying.length > 0 ? staying : members).map(({ node }) => node);
}

/** Tracks each key's home across epochs. An old epoch is kept for as long as a message from it can arrive. */
export class Homes {
  /** Consecutive epochs, oldest first. */
  private epochs: readonly Epoch[] = [];

  constructor(private readonly place: ChooseHome) {}

  enter(roster: Roster): void {
    const before = this.epochs.at(-1);
    assert(before === undefined || before.epoch + 1 === roster.epoch, "epochs must be consecutive");
    this.epochs = [...this.epochs, { ...roster, homes: homesOf(roster) }];
  }

  /** Call once no message from an earlier epoch can arrive. */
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
    // Compare members rather than nodes, because a restarted node has an empty directory.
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
