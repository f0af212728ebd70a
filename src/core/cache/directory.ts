import { assert, unreachable } from "../kernel/assert.ts";
import type { Member } from "../control/roster.ts";
import {
  bitOf,
  clearedEvent,
  releaseQueue,
  enqueue,
  type DirectoryEntry,
  entryPacking,
  type Loaded,
  loadedEvent,
  newEntry,
  requestEvent,
  PackedDirectoryEntry,
  type Transaction,
  type Waiting,
} from "./directory-entry.ts";
import { type DirectoryAction, type DirectoryEvent, directoryTable } from "./directory-table.ts";
import type { FilledBy, FromHome, SentCopy, ToHome } from "./messages.ts";
import { type PackedRef, PackedEntries } from "./packed-entries.ts";
import type { CacheContext } from "./cache-context.ts";
import { type Grant, versionOf } from "./version.ts";

/** The cache of the node that this directory runs on. */
interface HomeCache {
  /** Caches a value from another node if there is spare room. */
  keep(key: string, copy: SentCopy): boolean;
}

/** The arguments of an event, passed to its actions. */
interface EventContext {
  readonly from: Member;
  readonly copy?: SentCopy | undefined;
  readonly by?: FilledBy;
}

/** Maximum number of keys remembered as lost. The oldest is forgotten first. */
const MAX_LOST = 10_000;

/**
 * The home's side of the protocol. It tracks the holders of each key and runs one request per key at a time, following
 * {@link directoryTable}. A key with no holders and no requests has no entry, unless its value was lost.
 */
export class Directory {
  readonly entries = new PackedEntries<DirectoryEntry>(entryPacking);
  private readonly busy = new Set<DirectoryEntry>();
  /** Entries whose requests wait until all members have entered the epoch in which the key moved here (rule C4). */
  private readonly early = new Set<DirectoryEntry>();
  private readonly loads = new Map<number, DirectoryEntry>();
  private readonly lost = new Set<DirectoryEntry>();
  /** The latest epoch that each member has fully entered, by member id. */
  private readonly entered = new Map<number, number>();
  /** All members have entered this epoch and reported their copies of the keys that had moved to this home by then. */
  settledEpoch = 0;
  private lastGrant = 0;
  private lastLoad = 0;

  constructor(
    private readonly context: CacheContext,
    private readonly homeCache: HomeCache,
  ) {}

  /** Drops all state when this node's membership ends. */
  clear(): void {
    for (const each of [this.entries, this.busy, this.early, this.loads, this.lost, this.entered]) each.clear();
    this.settledEpoch = 0;
  }

  /** Continues open transactions without departed members, and abandons transactions whose key has a new home. */
  rosterChanged(): void {
    const ids = new Set(this.context.members.map(({ id }) => id));
    for (const id of this.entered.keys()) if (!ids.has(id)) this.entered.delete(id);
    for (const entry of [...this.busy, ...this.early]) {
      this.refresh(entry);
      this.proceed(entry);
    }
    this.countEntered();
  }

  hasEntered(from: Member, epoch: number): void {
    this.entered.set(from.id, epoch);
    this.countEntered();
  }

  /**
   * Handles a message about a key. The caller has checked that the key's home is unchanged since the message's epoch.
   */
  receive(from: Member, message: Exclude<ToHome, { type: "entered" }>): void {
    const entry = this.entryOf(message.key);
    this.refresh(entry);
    switch (message.type) {
      case "read":
      case "own":
      case "yield":
      case "drop":
        enqueue(entry, { from, message });
        break;
      case "copy":
        this.answered(entry, from);
        this.step(entry, "copy", { from, copy: message.copy, by: from.node === this.context.self ? "home" : "owner" });
        break;
      case "released":
        this.answered(entry, from).existed ||= message.existed;
        entry.holders &= ~bitOf(from);
        this.forgetDrop(entry, from);
        this.hasNothing(entry, from);
        break;
      case "refused":
        this.answered(entry, from).refusedWith = message.version;
        this.concludeClearing(entry, from);
        break;
      case "register":
        this.step(entry, message.isOwner ? "own" : "share", { from });
        break;
      default:
        unreachable(message);
    }
    this.proceed(entry);
  }

  loaded(id: number, loaded: Loaded): void {
    const entry = this.loads.get(id);
    this.loads.delete(id);
    if (entry?.transaction?.load !== id) return;
    const { transaction } = entry;
    const event = loadedEvent(entry, transaction, loaded);
    const copy = loaded.type === "value" ? loaded.copy : undefined;
    transaction.existed = copy !== undefined;
    if (event === "differs") transaction.refusedWith = copy?.version;
    this.step(entry, event, { from: transaction.from, copy, by: loaded.type === "value" ? loaded.by : "store" });
    this.proceed(entry);
  }

  /**
   * Advances a packed entry to the current epoch in place, which suffices for nearly all entries.
   *
   * @returns false if the entry needs {@link settle}
   */
  settlePacked(at: PackedRef, key: string): boolean {
    const { epoch, homes, members } = this.context;
    const entry = new PackedDirectoryEntry(at);
    if (entry.epoch === epoch) return true;
    let gone = entry.holders;
    for (const member of members) if (member.since <= entry.epoch) gone &= ~bitOf(member);
    const isUnchanged = gone === 0 && this.context.isHome(key) && homes.isUnmoved(key, entry.epoch);
    if (isUnchanged) entry.follow(epoch);
    return isUnchanged;
  }

  /** Advances an entry to the current epoch, in which the key may have a new home, or holders may have left. */
  settle(key: string): void {
    const entry = this.entries.get(key);
    if (entry === undefined) return;
    this.refresh(entry);
    this.tidy(entry);
  }

  private refresh(entry: DirectoryEntry): void {
    const { homes, epoch } = this.context;
    const before = entry.epoch;
    if (before === epoch) return;
    entry.epoch = epoch;
    if (this.context.isHome(entry.key) && homes.isUnmoved(entry.key, before)) {
      this.removeDepartedHolders(entry, before);
      return;
    }
    // Holders and waiters contact the new home themselves.
    for (const each of [this.busy, this.early, this.lost]) each.delete(entry);
    Object.assign(entry, newEntry(entry.key, epoch));
  }

  private entryOf(key: string): DirectoryEntry {
    let entry = this.entries.get(key);
    if (entry === undefined) this.entries.add((entry = newEntry(key, this.context.epoch)));
    return entry;
  }

  private isMember({ id }: Member): boolean {
    return this.context.members.some((member) => member.id === id);
  }

  /** Whether the current member list, which may be newer than the member's request, marks the member as leaving. */
  private isLeaving({ id }: Member): boolean {
    return this.context.members.some((member) => member.id === id && member.isLeaving);
  }

  /** Removes members that left after `epoch` from the holders, the queue and the awaited replies. */
  private removeDepartedHolders(entry: DirectoryEntry, epoch: number): void {
    let remaining = 0;
    for (const member of this.context.members) if (member.since <= epoch) remaining |= bitOf(member);
    const { transaction, holders } = entry;
    entry.holders &= remaining;
    entry.queue = entry.queue.filter(({ from }) => this.isMember(from));
    if (entry.holders !== holders && (entry.state === "Owned" || transaction?.wasOwned === true)) this.markLost(entry);
    if (transaction === undefined) this.resetIfUnheld(entry);
    else if ((transaction.awaited & ~remaining) !== 0) {
      transaction.awaited &= remaining;
      this.hasNothing(entry, transaction.from);
    }
  }

  private resetIfUnheld(entry: DirectoryEntry): void {
    if (entry.holders === 0) entry.state = "None";
  }

  private markLost(entry: DirectoryEntry): void {
    entry.isLost = true;
    this.lost.add(entry);
    if (this.lost.size <= MAX_LOST) return;
    const [oldest] = this.lost;
    if (oldest !== undefined) this.clearLost(oldest);
  }

  private clearLost(entry: DirectoryEntry): void {
    entry.isLost = false;
    this.lost.delete(entry);
    this.tidy(entry);
  }

  private answered(entry: DirectoryEntry, from: Member): Transaction {
    const { transaction } = entry;
    assert(
      transaction !== undefined && (transaction.awaited & bitOf(from)) !== 0,
      "a reply must match an outstanding request",
    );
    transaction.awaited &= ~bitOf(from);
    return transaction;
  }

  /**
   * Removes the member's queued `drop`. Otherwise, if the home node gave up one value and then cached the key's next
   * value, its own stale `drop` would remove the home node from the holders.
   */
  private forgetDrop(entry: DirectoryEntry, from: Member): void {
    if (entry.queue.length === 0) return;
    entry.queue = entry.queue.filter((waiting) => waiting.message.type !== "drop" || waiting.from.id !== from.id);
  }

  /** Continues after a holder turned out to have no copy. The caller has removed it from `holders`. */
  private hasNothing(entry: DirectoryEntry, from: Member): void {
    if (entry.state !== "Fetching") this.concludeClearing(entry, from);
    else if (entry.holders !== 0) this.step(entry, "gone", { from });
    else this.step(entry, this.context.isBacked ? "goneBacked" : "goneLast", { from });
  }

  private concludeClearing(entry: DirectoryEntry, from: Member): void {
    const transaction = entry.transaction as Transaction;
    const { nowMs, effects } = this.context;
    if (transaction.awaited === 0) effects.push({ type: "round", tookMs: nowMs - transaction.requestedAtMs });
    const event = transaction.awaited !== 0 ? "answer" : clearedEvent(entry, transaction, this.context.isStored);
    this.step(entry, event, { from });
  }

  /** Runs queued requests until one has to wait for a reply. */
  private proceed(entry: DirectoryEntry): void {
    while (entry.transaction === undefined && entry.queue.length > 0 && this.isReady(entry)) {
      const waiting = this.takeNext(entry);
      const { from, message } = waiting;
      const { isBacked, isStored } = this.context;
      const event = requestEvent(entry, waiting, message.type === "own" ? isStored : isBacked);
      if (message.type === "read" || message.type === "own") {
        const wasOwned = entry.state === "Owned";
        const existed = (entry.holders & bitOf(from)) !== 0;
        entry.transaction = {
          ...waiting,
          awaited: 0,
          existed,
          refusedWith: undefined,
          wasOwned,
          requestedAtMs: 0,
          load: 0,
        };
        this.busy.add(entry);
      }
      this.step(entry, event, { from, copy: message.type === "yield" ? message.copy : undefined });
    }
    this.tidy(entry);
  }

  /**
   * Takes the next queued request. The home's own request goes before a write-back at the front of the queue. Otherwise
   * the value would be lost: the home cannot cache the write-back while its own line waits for the value, but the home
   * would still let the sender drop its copy.
   */
  private takeNext({ queue }: DirectoryEntry): Waiting {
    const { self } = this.context;
    const own = queue[0]?.message.type === "yield" ? queue.findIndex(({ from }) => from.node === self) : -1;
    return queue.splice(Math.max(0, own), 1)[0] as Waiting;
  }

  /** A home serves a key only after every member has entered the epoch in which the key moved here. */
  private isReady(entry: DirectoryEntry): boolean {
    const { homes } = this.context;
    const isReady = this.settledEpoch >= this.context.epoch || this.settledEpoch >= homes.since(entry.key);
    if (isReady) this.early.delete(entry);
    else this.early.add(entry);
    return isReady;
  }

  private countEntered(): void {
    // A new member has nothing to register for the epochs before it joined.
    const epochs = this.context.members.map(({ id, since }) => this.entered.get(id) ?? since - 1);
    const settled = Math.min(...epochs);
    if (settled === this.settledEpoch) return;
    this.settledEpoch = settled;
    this.context.homes.forgetBefore(settled);
    for (const entry of [...this.early]) this.proceed(entry);
  }

  /** Deletes the entry if it has no holders and no requests. */
  private tidy(entry: DirectoryEntry): void {
    releaseQueue(entry);
    // An entry without waiters may be packed into bytes, which discards this object. If the entry stayed in `early`,
    // the next epoch would process a stale object.
    if (entry.queue.length === 0) this.early.delete(entry);
    const isIdle = entry.transaction === undefined && entry.queue.length === 0;
    if (!isIdle || entry.state !== "None" || entry.isLost) return;
    this.entries.delete(entry);
  }

  private step(entry: DirectoryEntry, event: DirectoryEvent, eventContext: EventContext): void {
    const transition = directoryTable[entry.state][event];
    assert(transition !== undefined, `unexpected event ${event} in directory state ${entry.state}`);
    entry.state = transition.next;
    for (const action of transition.does) this.act(action, entry, eventContext);
    if (entry.state === "Shared" || entry.state === "Owned") if (entry.isLost) this.clearLost(entry);
    const { transaction } = entry;
    const isIdle = entry.state === "None" || entry.state === "Shared" || entry.state === "Owned";
    if (transaction === undefined || !isIdle) return;
    entry.transaction = undefined;
    this.busy.delete(entry);
    // If the requester has left the roster, the ownership just granted to it is lost. After any other action the
    // requester's bit in `holders` is left alone, because the node may have rejoined in the same slot and read the
    // value.
    if (!this.isMember(transaction.from) && transition.does.some((does) => does === "grant" || does === "fillAlone")) {
      entry.holders = 0;
      this.markLost(entry);
    }
    // A holder that refused the write may also have left the roster since, leaving the entry without holders.
    this.resetIfUnheld(entry);
  }

  private act(action: DirectoryAction, entry: DirectoryEntry, { from, copy, by = "owner" }: EventContext): void {
    const { key, transaction } = entry;
    switch (action) {
      case "fetchFromHolder":
        this.fetchFromHolder(entry);
        return;
      case "invalidateOthers":
        this.invalidateOthers(entry);
        return;
      case "loadFromBackend":
        (transaction as Transaction).load = ++this.lastLoad;
        this.loads.set(this.lastLoad, entry);
        this.context.effects.push({ type: "load", id: this.lastLoad, key, fence: versionOf(this.nextGrant(), 0) });
        return;
      case "fill":
        this.fill(entry, copy as SentCopy, by);
        return;
      case "fillAlone":
        entry.holders = bitOf(from);
        this.tell(from, { type: "fill", key, copy: copy as SentCopy, by, grant: this.nextGrant(), isKept: false });
        return;
      case "grant": {
        const { from: owner, existed } = transaction as Transaction;
        entry.holders = bitOf(owner);
        this.tell(owner, { type: "grant", key, grant: this.nextGrant(), existed });
        return;
      }
      case "sayAbsent":
        this.tell((transaction as Transaction).from, { type: "absent", key, isLost: entry.isLost });
        return;
      case "sayMismatch": {
        const { from: requester, refusedWith: version } = transaction as Transaction;
        this.tell(requester, { type: "mismatch", key, version });
        return;
      }
      case "sayUnavailable":
        this.tell(from, { type: "unavailable", key });
        return;
      case "keep":
        this.keep(entry, copy as SentCopy);
        return;
      case "sayKept":
        // Without a reply, the sender keeps its copy until it runs out of room. A leaving node cannot wait that long,
        // so it always gets a reply.
        if ((entry.holders & this.ownBit) !== 0 || this.isLeaving(from)) this.tell(from, { type: "kept", key });
        return;
      case "add":
        entry.holders |= bitOf(from);
        return;
      case "remove":
        entry.holders &= ~bitOf(from);
        return;
      default:
        unreachable(action);
    }
  }

  /** Prefers the home's own copy, which saves a round trip. */
  private fetchFromHolder(entry: DirectoryEntry): void {
    const { self } = this.context;
    const holders = this.context.members.filter((member) => (entry.holders & bitOf(member)) !== 0);
    const asked = holders.find(({ node }) => node === self) ?? holders[0];
    assert(asked !== undefined, "a cached key must have a holder");
    (entry.transaction as Transaction).awaited = bitOf(asked);
    this.tell(asked, { type: "share", key: entry.key });
  }

  /** Invalidates in parallel, so a write takes one round trip regardless of the number of holders. */
  private invalidateOthers(entry: DirectoryEntry): void {
    const transaction = entry.transaction as Transaction;
    const condition = transaction.message.type === "own" ? transaction.message.condition : undefined;
    transaction.awaited = entry.holders & ~bitOf(transaction.from);
    transaction.requestedAtMs = this.context.nowMs;
    for (const member of this.context.members) {
      if ((transaction.awaited & bitOf(member)) !== 0)
        this.tell(member, { type: "release", key: entry.key, condition });
    }
  }

  private fill(entry: DirectoryEntry, copy: SentCopy, by: FilledBy): void {
    const { key, queue } = entry;
    let reader = (entry.transaction as Transaction).from;
    const isKept = (entry.holders & this.ownBit) !== 0;
    for (;;) {
      if (this.isMember(reader)) entry.holders |= bitOf(reader);
      this.tell(reader, { type: "fill", key, copy, by, grant: undefined, isKept });
      if (queue[0]?.message.type !== "read") return;
      reader = (queue.shift() as Waiting).from;
    }
  }

  private keep(entry: DirectoryEntry, copy: SentCopy): void {
    const { ownBit } = this;
    if ((entry.holders & ownBit) === 0 && this.homeCache.keep(entry.key, copy)) entry.holders |= ownBit;
  }

  private get ownBit(): number {
    return bitOf(this.context.members.find(({ node }) => node === this.context.self) as Member);
  }

  private tell(to: Member, message: FromHome): void {
    if (this.isMember(to)) this.context.tell(to.node, message);
  }

  private nextGrant(): Grant {
    return { epoch: this.context.epoch, number: ++this.lastGrant };
  }
}
