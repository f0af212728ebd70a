import { assert } from "../kernel/assert.ts";
import type { Position } from "./log-memory.ts";
import type { Roster } from "../control/roster.ts";
import type { Loaded } from "./directory-entry.ts";
import { Directory } from "./directory.ts";
import type { Change, SeenLine } from "./line.ts";
import { LineController, type SaveResult } from "./line-controller.ts";
import type { Lines } from "./lines.ts";
import type { Poll } from "./tracking-messages.ts";
import type { TrackingTable } from "./tracking-table.ts";
import type { CacheMessage, NodeId, ToHome } from "./messages.ts";
import type { PackedRef, PackedEntries } from "./packed-entries.ts";
import { type CacheEffect, type CacheOptions, CacheContext } from "./cache-context.ts";

const toHome: ReadonlySet<string> = new Set<ToHome["type"]>([
  ...(["read", "own", "yield", "drop", "copy", "released", "refused", "register"] as const),
]);

/** Progress of the scan over lines or directory entries that follows an epoch change. */
interface Walk {
  readonly position: Position;
  /** Unpacked keys left to scan, collected once all packed keys have been scanned. */
  unpacked: string[] | undefined;
}

/** Keys per scan batch. Small, because each key may have to be unpacked with its value. */
const STEP = 32;

interface Settler {
  settlePacked(at: PackedRef, key: string): boolean;
  settle(key: string): void;
}

/**
 * One node of the coherent cache, which runs a directory-based MESI protocol. The node has two roles: its {@link
 * LineController} caches values for local clients, and its {@link Directory} tracks the holders of the keys whose home
 * is this node. Together they ensure that no read returns a value older than a completed write (rule C1).
 *
 * A node starts as a non-member (epoch 0). `enter` moves it to each new epoch, `settle` registers its lines with their
 * new homes, and `leave` drops all its state. It serves clients only as a member with a live lease.
 *
 * Terms: a *line* is this node's copy of one key. A key's *home* is the node whose directory lists the holders of that
 * key. An *epoch* is one version of the member list, the *roster*. A *tracked copy* is a value in a client's near
 * cache, which the node must *recall* (invalidate) before the value changes. An idle line or directory entry is
 * *packed* into bytes to save memory. See docs/internals/cache-protocol.md for the state machines.
 *
 * The class is pure: the host feeds it requests, messages, epochs and time, and performs its {@link CacheEffect}s.
 *
 * @example
 * node.begin(nowMs, isLeaseAlive);
 * node.change("item:1", { id: 7, condition: undefined, value, ttlMs: undefined });
 * for (const effect of node.takeEffects()) …
 */
export class CacheNode {
  private readonly context: CacheContext;
  private readonly controller: LineController;
  private readonly directory: Directory;
  /** The scans that must finish before this node has fully entered the epoch; undefined once they have. */
  private unsettled: { readonly lines: Walk; readonly entries: Walk } | undefined;
  /** Counts messages dropped because their key has moved to another home. */
  staleMessages = 0;

  constructor(options: CacheOptions) {
    this.context = new CacheContext(options);
    this.controller = new LineController(this.context);
    this.directory = new Directory(this.context, this.controller);
  }

  get lines(): Lines {
    return this.controller.lines;
  }

  /**
   * The tracking table without its methods that change cache lines. Call those through `CacheNode`, which also does the
   * work that they trigger.
   */
  get tracking(): Omit<TrackingTable, "track" | "poll" | "tick" | "recall" | "recallOldest" | "clear"> {
    return this.controller.tracking;
  }

  get counts(): LineController["counts"] {
    return this.controller.counts;
  }

  /** The version of the member list that this node has entered; 0 while this node is not a member. */
  get epoch(): number {
    return this.context.epoch;
  }

  /** All members, including this node, are known to have entered the current epoch. */
  get isSettled(): boolean {
    return this.unsettled === undefined && this.directory.settledEpoch === this.epoch;
  }

  /**
   * Sets the time and the state of the lease. Call before each call of another method.
   *
   * @param isLeaseAlive must come from a clock read after the current request arrived (rule C3)
   */
  begin(nowMs: number, isLeaseAlive: boolean): void {
    const { context } = this;
    context.nowMs = nowMs;
    this.tracking.advance(nowMs);
    if (context.isLeaseAlive === isLeaseAlive) return;
    context.isLeaseAlive = isLeaseAlive;
    if (context.isServing) this.run(() => this.controller.resume());
  }

  /** The node whose directory tracks the key (its home). Undefined while this node is not a member. */
  homeOf(key: string): NodeId | undefined {
    return this.epoch === 0 ? undefined : this.context.homes.homeOf(key);
  }

  takeEffects(): readonly CacheEffect[] {
    const { effects } = this.context;
    if (effects.length > 0) this.context.effects = [];
    return effects;
  }

  /** Enters an epoch in which this node is a member. A current member must not skip an epoch. */
  enter(roster: Roster): void {
    const isNew = this.epoch === 0;
    this.context.enter(roster);
    this.run(() => {
      this.directory.rosterChanged();
      this.unsettled = { lines: newWalk(), entries: newWalk() };
      if (isNew) this.controller.resume();
    });
  }

  /** Ends this node's membership, and drops all lines and directory entries (rule C4). */
  leave(): void {
    this.unsettled = undefined;
    this.context.leave();
    this.directory.clear();
    this.controller.clear();
  }

  /**
   * Continues entering the epoch: registers moved lines with their new homes and drops directory entries that moved
   * away. Each call does bounded work (rule D10).
   *
   * @returns whether the node has fully entered the epoch
   */
  settle(maxKeys: number): boolean {
    const { unsettled } = this;
    if (unsettled === undefined) return true;
    this.run(() => {
      const { controller, directory, lines } = this;
      let left = maxKeys;
      left -= settleSome(lines.byKey, controller, unsettled.lines, left);
      left -= settleSome(directory.entries, directory, unsettled.entries, left);
      if (left <= 0) return;
      this.unsettled = undefined;
      for (const { node } of this.context.members) this.context.tell(node, { type: "entered" });
    });
    return this.unsettled === undefined;
  }

  /** Returns the line if it can be served locally, and marks it as used. */
  peek(key: string): SeenLine | undefined {
    const { context } = this;
    return context.isServing ? this.lines.use(key, context.nowMs) : undefined;
  }

  /** Returns the cached reply if it can be served locally. See {@link Lines.recall}. */
  recall(key: string): object | undefined {
    return this.context.isServing ? this.lines.recall(key) : undefined;
  }

  read(id: number, key: string): void {
    this.run(() => this.controller.read(id, key));
  }

  change(key: string, change: Change): void {
    this.run(() => this.controller.change(key, change));
  }

  /** See {@link LineController.cancel}. */
  cancel(id: number, key: string): boolean {
    return this.run(() => this.controller.cancel(id, key));
  }

  /** See {@link LineController.giveUp}. */
  giveUp(key: string): boolean {
    return this.run(() => this.controller.giveUp(key));
  }

  /** See {@link LineController.track}. */
  track(key: string, version: string, clientId: number, ttlMs: number): boolean {
    return this.run(() => this.controller.track(key, version, clientId, ttlMs));
  }

  /** See {@link TrackingTable.poll}. */
  poll(id: number, poll: Poll, newId: () => number): void {
    this.run(() => this.controller.tracking.poll(id, poll, newId));
  }

  /** See {@link TrackingTable.tick}. */
  tick(): void {
    this.run(() => this.controller.tracking.tick());
  }

  /** See {@link LineController.sendHome}. */
  depart(maxLines: number): boolean {
    return this.run(() => this.controller.sendHome(maxLines));
  }

  /** See {@link LineController.resize}. */
  resize(maxBytes: number, maxLines: number): boolean {
    return this.run(() => this.controller.resize(maxBytes, maxLines));
  }

  /** Handles a message from another member. `epoch` is the sender's and must not be ahead of this node's. */
  receive(from: NodeId, epoch: number, message: CacheMessage): void {
    assert(epoch <= this.epoch, "a message must not be from a future epoch");
    this.run(() => this.deliver(from, epoch, message));
  }

  loaded(id: number, loaded: Loaded): void {
    this.run(() => this.directory.loaded(id, loaded));
  }

  saved(id: number, end: SaveResult): void {
    this.run(() => this.controller.saved(id, end));
  }

  private run<Value>(work: () => Value): Value {
    const { context } = this;
    const value = work();
    for (let line = this.tracking.returned.pop(); line !== undefined; line = this.tracking.returned.pop()) {
      this.controller.returned(line);
    }
    while (context.own.length > 0) {
      const { own } = context;
      context.own = [];
      for (const message of own) this.deliver(context.self, context.epoch, message);
    }
    // Idle objects can be serialized (packed) here, because no caller holds a line or a directory entry.
    this.lines.byKey.packIdle();
    this.directory.entries.packIdle();
    return value;
  }

  private deliver(node: NodeId, epoch: number, message: CacheMessage): void {
    const { members, homes, self } = this.context;
    const from = members.find((member) => member.node === node);
    assert(from !== undefined, "the sender must be a member");
    if (message.type === "entered") {
      this.directory.hasEntered(from, epoch);
      return;
    }
    const home = isToHome(message) ? self : node;
    // Drop a message from or for the key's previous home: the current home knows nothing of that exchange.
    if (homes.homeOf(message.key) !== home || !homes.isUnmoved(message.key, epoch)) this.staleMessages++;
    else if (isToHome(message)) this.directory.receive(from, message);
    else this.controller.receive(message);
  }
}

function newWalk(): Walk {
  return { position: { age: 0, offset: 0 }, unpacked: undefined };
}

/**
 * Scans the next keys. Keys stored as bytes (packed) come first, so the final pass over the objects covers any key that
 * is unpacked meanwhile.
 *
 * @returns the number of keys scanned, which is below `max` when the scan is complete
 */
function settleSome(items: PackedEntries<{ readonly key: string }>, settler: Settler, walk: Walk, max: number): number {
  let settled = 0;
  while (settled < max) {
    const size = Math.min(max - settled, STEP);
    const packed = items.following(walk.position, size);
    if (packed.length === 0) walk.unpacked ??= Array.from(items.allUnpacked(), ({ key }) => key);
    const unpacked = packed.length === 0 ? (walk.unpacked ?? []).splice(0, size) : [];
    if (packed.length + unpacked.length === 0) break;
    // Do the in-place updates first: unpacking one item can move the others.
    const keys = packed.map((at) => ({ at, key: at.map.keyAt(at.place) }));
    const moved = keys.filter(({ at, key }) => !settler.settlePacked(at, key));
    for (const key of [...moved.map((each) => each.key), ...unpacked]) settler.settle(key);
    settled += packed.length + unpacked.length;
  }
  return settled;
}

function isToHome(message: CacheMessage): message is Exclude<ToHome, { type: "entered" }> {
  return toHome.has(message.type);
}
