import type { Member, Roster } from "../control/roster.ts";
import { Homes, type ChooseHome } from "./homes.ts";
import type { Change, Outcome } from "./line.ts";
import type { CacheBounds } from "./lines.ts";
import type { PollReply } from "./tracking-messages.ts";
import type { CacheMessage, NodeId, ToHome } from "./messages.ts";

export interface CacheOptions {
  readonly self: NodeId;
  readonly bounds: CacheBounds;
  readonly place: ChooseHome;
  /** The cache's backend. Writes go through to a `store`; an `origin` is only read. */
  readonly backing: "none" | "store" | "origin";
  /** The length of a node's lease, if it is not the default. */
  readonly leaseMs?: number;
}

/** I/O that the host must perform for a cache node. The host performs effects in order. */
export type CacheEffect =
  /** A message to a peer, to be delivered exactly once and in order. `epoch` is the sender's membership epoch. */
  | { readonly type: "send"; readonly to: NodeId; readonly epoch: number; readonly message: CacheMessage }
  | { readonly type: "answer"; readonly id: number; readonly outcome: Outcome }
  /** Answers a near cache's poll. */
  | { readonly type: "polled"; readonly id: number; readonly reply: PollReply }
  /** An invalidation round has completed. */
  | { readonly type: "round"; readonly tookMs: number }
  /**
   * Loads a key from the backend. Report the result to `CacheNode.loaded`. The store must reject in-flight writes with
   * a version below `fence`.
   */
  | { readonly type: "load"; readonly id: number; readonly key: string; readonly fence: string }
  /** Writes a change to the store. Report the result to `CacheNode.saved`. */
  | { readonly type: "save"; readonly key: string; readonly version: string; readonly change: Change };

/** State shared by a node's line controller and its directory: time, membership and outgoing messages. */
export class CacheContext {
  readonly homes: Homes;
  nowMs = 0;
  isLeaseAlive = false;
  /** The version of the member list that this node has entered; 0 while this node is not a member. */
  epoch = 0;
  members: readonly Member[] = [];
  effects: CacheEffect[] = [];
  /** Messages between this node's own controller and directory. They are delivered in the same step. */
  own: CacheMessage[] = [];

  constructor(readonly options: CacheOptions) {
    this.homes = new Homes(options.place);
  }

  get self(): NodeId {
    return this.options.self;
  }

  /** Only a member with a live lease may answer clients and apply changes (rule C3). */
  get isServing(): boolean {
    return this.isLeaseAlive && this.epoch > 0;
  }

  /** Misses are loaded from a store or an origin. */
  get isBacked(): boolean {
    return this.options.backing !== "none";
  }

  /** Changes are written to a store before the client gets its reply (rule C7). */
  get isStored(): boolean {
    return this.options.backing === "store";
  }

  enter(roster: Roster): void {
    this.epoch = roster.epoch;
    this.members = roster.members;
    this.homes.enter(roster);
  }

  leave(): void {
    this.epoch = 0;
    this.members = [];
    this.homes.clear();
  }

  /** Whether the current member list marks this node as leaving. */
  get isLeaving(): boolean {
    return this.members.some(({ node, isLeaving }) => node === this.self && isLeaving);
  }

  isHome(key: string): boolean {
    return this.homes.homeOf(key) === this.self;
  }

  tellHome(message: Exclude<ToHome, { type: "entered" }>): void {
    this.tell(this.homes.homeOf(message.key), message);
  }

  tell(to: NodeId, message: CacheMessage): void {
    if (to === this.self) this.own.push(message);
    else this.effects.push({ type: "send", to, epoch: this.epoch, message });
  }

  answer(id: number, outcome: Outcome): void {
    this.effects.push({ type: "answer", id, outcome });
  }
}
