/**
 * Runs this node's part of the coherent cache. The protocol itself is the pure `CacheNode`, which
 * docs/internals/cache-protocol.md describes. `engine-cache.ts` and `origin-cache.ts` offer it to the server.
 *
 * - A *line* is this node's copy of a value. A key's *home* is the node that records which nodes have a line for it.
 * - The *roster* lists the cache's members. It is stored in the control group's log, and each change starts an *epoch*,
 *   in which some keys get a new home. Members then *move* their lines: they report them to the new homes.
 * - A member serves its lines only under a *lease* from the control group's leader (`roster-keeper.ts`). A member whose
 *   lease runs out is *excluded* from the roster.
 * - A *near cache* is a cache inside a client. This node *tracks* the copies that it gives to near caches, and
 *   *recalls* them before the value changes.
 */
import type { CacheEffect, CacheOptions } from "../../../core/cache/cache-context.ts";
import { CacheNode } from "../../../core/cache/cache-node.ts";
import { homesOf } from "../../../core/cache/homes.ts";
import type { Loaded } from "../../../core/cache/directory-entry.ts";
import { Lease, LEASE_MS } from "../../../core/cache/lease.ts";
import type { SaveResult } from "../../../core/cache/line-controller.ts";
import type { Change, Outcome, SeenLine } from "../../../core/cache/line.ts";
import type { Poll, PollReply } from "../../../core/cache/tracking-messages.ts";
import { unreachable } from "../../../core/kernel/assert.ts";
import type { Sender } from "../../../core/kernel/interrupt.ts";
import { emptyRoster, type Member, type Roster } from "../../../core/control/roster.ts";
import { firstEpochAt } from "../../../core/control/generation.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { CACHE_VIRTUAL_NODES, HashRing } from "../../../core/ring/hash-ring.ts";
import { hash64 } from "../../../core/ring/hash64.ts";
import { DurationHistogram } from "../duration-histogram.ts";
import type { LoopComponent } from "../loop-component.ts";
import type { CacheHostMessage, PeerMessage } from "../peer-messages.ts";
import type { Clock, Random } from "../ports.ts";
import type { LeaseGrant, LeaseRequest } from "./cache-leases.ts";
import { greeting, MemberLinks } from "./member-links.ts";
import { PastHomes } from "./past-homes.ts";
import { type ControlGroup, RosterKeeper } from "./roster-keeper.ts";

/** The engine services that the cache host uses. */
export interface CacheEngineDependencies {
  readonly self: ReplicaId;
  /** Requests a turn that skips the Raft groups. */
  wakeComponents(): void;
  send(peer: ReplicaId, message: PeerMessage): void;
  isConnected(peer: ReplicaId): boolean;
  peers(): Iterable<ReplicaId>;
}

/** The backing store or origin. Each callback is called once, asynchronously. */
export interface Backing {
  readonly kind: "store" | "origin";
  load(key: string, fence: string, done: (loaded: Loaded) => void): void;
  save(key: string, version: string, change: Change, done: (end: SaveResult) => void): void;
}

/**
 * A durable flag that says whether this node has ever handed a tracked copy of a value to a client's in-process cache
 * (rule C8).
 */
export interface TrackingMark {
  readonly isSet: boolean;
  /** Sets the mark durably. After a failure it stays unset. */
  set(): void;
}

export interface CacheHostDependencies {
  readonly bounds: CacheOptions["bounds"];
  readonly clock: Clock;
  readonly random: Pick<Random, "identity">;
  readonly group: ControlGroup & { readonly raft: { readonly leader: ReplicaId } };
  /** The latest list of the cache's members that this node has applied. */
  readonly roster: () => Roster;
  readonly backing?: Backing | undefined;
  /** If absent, the node assumes that an earlier process may have handed out tracked copies. */
  readonly trackingMark?: TrackingMark | undefined;
  /**
   * Called when this node learns that it was excluded from the cache's membership, with the number of values that it
   * discards.
   */
  readonly onExcluded?: (values: number) => void;
  /** Defaults to {@link LEASE_MS}. Must be the same on all nodes. */
  readonly leaseMs?: number | undefined;
}

/** The inputs of {@link homeRing} in one epoch. */
export interface CacheRing {
  readonly epoch: number;
  readonly nodes: readonly ReplicaId[];
  readonly virtualNodes: number;
}

export type CacheResult =
  | Outcome
  /**
   * The request timed out, or was dropped because its client may have given up and written again (`isLate`). If
   * `isDefinite` is set, the request had no effect and never will.
   */
  | { readonly type: "unreachable"; readonly isDefinite: boolean; readonly isLate?: true };

interface CacheRequest {
  readonly key: string;
  readonly isRead: boolean;
  startMs: number;
  readonly sender: Sender | undefined;
  readonly done: (end: CacheResult) => void;
}

/** The renewal interval, as a fraction of the lease. The lease survives three lost requests. */
const RENEW = 0.23;
/** A peer that sends no message for this fraction of a lease is no longer reported to the leader as reachable. */
const SILENT = 0.6;
/**
 * For this long after a reading of the monotonic clock, cache hits check only the wall clock. A value's expiry can
 * therefore be noticed this much too late.
 */
const WATCHED_MS = 25;
/** The number of unanswered lease requests for which a grant is still accepted. */
const MAX_OPEN_LEASE_REQUESTS = 8;
/** Request timeouts. They are long enough for a crashed node to be excluded first. */
const READ_WAIT_MS = 3_000;
const CHANGE_WAIT_MS = 5_000;
/**
 * Only changes that have waited this long are checked for a client that has given up (`Sender.isLate`). Checking every
 * change would slow down a busy node.
 */
const WAITING_MS = 50;
/** Limits the checks of `Sender.isLate` to this many per millisecond, on average. */
const SENDERS_PER_MS = 200;
/**
 * The cached values that one step handles while this node enters a new epoch or leaves the cache. A turn repeats such
 * steps for `STEPS_MS`.
 */
const STEP = 64;
const STEPS_MS = 5;
/**
 * How long a node may take to report its cached lines to their new home nodes after a change of membership. After that,
 * it makes the leader exclude it. Writes can add lines faster than the scan reads them, so the scan might otherwise
 * never end.
 */
const MOVE_MS = 60_000;
const BOUNDS_MS = [0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 50, 100, 500, 2_500];

/**
 * Runs the pure `CacheNode` in the engine's loop. The host renews the node's lease, carries its messages over links,
 * calls the backing store and times out client requests.
 *
 * A node starts as a non-member and asks the control leader to join. It is a member once the roster names its identity,
 * and serves lines locally while its lease is alive. If it is excluded or misses an epoch, it drops all lines and joins
 * again under a new identity (rule C4). At shutdown its intent goes from `staying` through `leaving`, while it hands
 * off its lines, to `gone`.
 */
export class CacheHost implements LoopComponent<CacheHostMessage["type"]> {
  readonly messageTypes = ["cache", "leaseRequest", "leaseGrant"] as const;
  readonly node: CacheNode;
  readonly latenciesMs = {
    remoteFill: new DurationHistogram(BOUNDS_MS),
    ownershipTransfer: new DurationHistogram(BOUNDS_MS),
    invalidationRound: new DurationHistogram(BOUNDS_MS),
  };
  private readonly leaseMs: number;
  private readonly lease: Lease;
  private readonly links = new MemberLinks();
  private readonly pastHomes: PastHomes;
  /** The latest earlier epoch that all members are known to have learned of. */
  private commonEpoch = 0;
  /** When this node began to report its lines to their new homes. Undefined once it has finished. */
  private movingSinceMs: number | undefined;
  private readonly keeper: RosterKeeper;
  private readonly requests = new Map<number, CacheRequest>();
  private readonly polls = new Map<number, (reply: PollReply) => void>();
  private isTracking = true;
  private lastId = 0;
  /** The member lists that the control group has applied, and that the next turn will put into effect. */
  private rosters: Roster[] = [];
  private roster = emptyRoster;
  /** This node's roster entry, or undefined if it is not a member. */
  private self: Member | undefined;
  private identity: number;
  /** When each unanswered lease request was sent, on both clocks. */
  private readonly leaseRequests = new Map<number, readonly [monotonicMs: number, wallMs: number]>();
  private lastRequest = 0;
  /** The bytes that the cache may use, given the node's memory. Each turn evicts lines until the cache fits. */
  limitBytes: number;
  /** The wall time at which both clocks were last read. */
  private checkedAtWallMs = 0;
  private sendAtMs = 0;
  private intent: LeaseRequest["intent"] = "staying";
  private checkSendersAtMs = 0;
  private begunAtMs = Number.NEGATIVE_INFINITY;
  /** Whether the lease was alive when the clocks were last read. */
  private hadLease = false;
  private wasExcluded = false;

  constructor(
    private readonly deps: CacheHostDependencies,
    private readonly engine: CacheEngineDependencies,
  ) {
    const { bounds, backing, random } = deps;
    const leaseMs = (this.leaseMs = deps.leaseMs ?? LEASE_MS);
    this.node = new CacheNode({
      self: engine.self,
      bounds,
      place: homeRing(),
      backing: backing?.kind ?? "none",
      leaseMs,
    });
    this.pastHomes = new PastHomes(engine.self, homeRing());
    this.limitBytes = bounds.maxBytes;
    this.identity = random.identity();
    this.lease = new Lease(this.leaseMs);
    this.keeper = new RosterKeeper(
      deps.group,
      deps.roster,
      (to, grant) => {
        if (to === engine.self) this.granted(grant);
        else engine.send(to, { type: "leaseGrant", grant });
      },
      this.leaseMs,
      () => firstEpochAt(deps.clock.wallMs()),
    );
  }

  /** Counts the members that have left the cache since this node started. */
  departures = 0;

  /** Called when this node learns that it was excluded from the cache, and again when it is readmitted. */
  onMembershipChange: ((event: "excluded" | "readmitted") => void) | undefined;

  /** Whether this node holds a live lease, and so may serve reads from its own copies. */
  get hasLease(): boolean {
    const { clock } = this.deps;
    return this.self !== undefined && this.lease.isAlive(clock.monotonicMs(), clock.wallMs());
  }

  /** Whether something waits for a timer. The engine then ticks every 16 ms, and otherwise with its heartbeats. */
  get isBusy(): boolean {
    return this.requests.size > 0 || this.sendAtMs === 0 || this.links.isBusy;
  }

  get ring(): CacheRing {
    return { epoch: this.roster.epoch, nodes: homesOf(this.roster), virtualNodes: CACHE_VIRTUAL_NODES };
  }

  /** The node that tracks the copies of the key. Undefined while this node is not a member of the cache. */
  homeOf(key: string): ReplicaId | undefined {
    return this.node.homeOf(key);
  }

  /** The version of the cache's membership, or 0 while this node is not a member. */
  get epoch(): number {
    return this.node.epoch;
  }

  /** Whether this node was the key's home in `epoch`, and has been a member and its home ever since. */
  isHomeSince(key: string, epoch: number): boolean {
    return epoch === this.node.epoch || this.pastHomes.isHomeSince(key, epoch);
  }

  /** For a key whose home is this node: whether the key's previous home has learned that it is no longer the home. */
  hasTakenOver(key: string): boolean {
    return this.isEpochCommon || this.pastHomes.isHomeSince(key, this.commonEpoch);
  }

  get staleMessages(): number {
    return this.node.staleMessages + this.links.staleParcels;
  }

  /** Called when the control group applies a new roster. */
  rosterChanged(roster: Roster): void {
    this.rosters.push(roster);
  }

  /** The time left until `untilMs` on this node's monotonic clock. */
  leftMs(untilMs: number): number {
    return Math.max(0, untilMs - this.deps.clock.monotonicMs());
  }

  /** This node's copy of the key's value, if it may be served without asking another node. */
  peek(key: string): SeenLine | undefined {
    this.checkLease();
    return this.node.peek(key);
  }

  /** The object stored by {@link remember}, if its line is unchanged and may still be served. */
  recall(key: string): object | undefined {
    this.checkLease();
    return this.node.recall(key);
  }

  /** Attaches an object to the line that `peek` just returned. */
  remember(key: string, thing: object, bytes: number): void {
    this.node.lines.remember(key, thing, bytes);
  }

  /** Calls `done` once, possibly synchronously. @returns an id for {@link cancel} */
  read(key: string, done: CacheRequest["done"]): number {
    return this.request(key, true, done, undefined, (id) => this.node.read(id, key));
  }

  change(
    key: string,
    { condition, value, ttlMs }: Omit<Change, "id">,
    done: CacheRequest["done"],
    sender?: Sender,
  ): number {
    return this.request(key, false, done, sender, (id) => this.node.change(key, { id, condition, value, ttlMs }));
  }

  /** Cancels a request whose client has disconnected. Its `done` is not called. */
  cancel(id: number): void {
    const request = this.requests.get(id);
    if (request === undefined) return;
    this.requests.delete(id);
    this.begin();
    this.node.cancel(id, request.key);
    this.proceed();
  }

  /**
   * Drops this node's copy of the value. A modified copy is first written back to the key's home node.
   *
   * @returns whether this node had a copy
   */
  invalidate(key: string): boolean {
    this.begin();
    const existed = this.node.giveUp(key);
    this.proceed();
    return existed;
  }

  /**
   * Registers a client's near cache as holding a tracked copy of the value that a read has just returned.
   *
   * @param leftMs the rest of the value's TTL, if it has one
   * @returns the TTL of the client's copy, which may be infinite, or undefined if the client must not keep it
   */
  track(key: string, version: string, clientId: number, leftMs = Number.POSITIVE_INFINITY): number | undefined {
    this.begin();
    const ttlMs = this.node.tracking.copyTtlMs(leftMs);
    const isTracked = this.node.track(key, version, clientId, ttlMs);
    this.proceed();
    return isTracked ? ttlMs : undefined;
  }

  /**
   * Handles a near cache's long poll, whose reply renews the client's lease and lists recalled keys. Calls `done` once,
   * possibly synchronously, and within a fifth of a lease.
   */
  poll(poll: Poll, done: (reply: PollReply) => void): void {
    const id = ++this.lastId;
    this.polls.set(id, done);
    if (this.isTracking && !this.hasTracked) this.deps.trackingMark?.set();
    this.begin();
    this.node.tracking.setOpen(this.isTracking && this.hasTracked);
    this.node.poll(id, poll, () => this.deps.random.identity());
    this.proceed();
  }

  /**
   * Asks all clients with a near cache to give up their leases. `node.tracking.clients` counts the clients that have
   * not done so yet.
   */
  stopTracking(): void {
    this.isTracking = false;
    this.node.tracking.setOpen(false);
    this.proceed();
  }

  /**
   * Starts to hand this node's values to the other members and to leave the cache. {@link hasLeft} reports completion.
   */
  leave(): void {
    if (this.intent === "staying") this.intent = this.self === undefined ? "gone" : "leaving";
    this.sendAtMs = 0;
    this.engine.wakeComponents();
  }

  /** @param bytes the cache's new size limit, at most its configured `maxBytes` */
  limitTo(bytes: number): void {
    this.limitBytes = bytes;
    this.engine.wakeComponents();
  }

  /** The size of the values that are on their way to other nodes. */
  get unsentBytes(): number {
    return this.links.bytes;
  }

  get hasLeft(): boolean {
    return this.intent !== "staying" && this.self === undefined;
  }

  connected(peer: ReplicaId): void {
    this.links.connected(peer);
  }

  /** A lease request needs the control group, because the leader passes a read barrier before it grants the lease. */
  needsControlGroup(message: PeerMessage): boolean {
    return message.type === "leaseRequest";
  }

  receive(peer: ReplicaId, message: CacheHostMessage): void {
    const nowMs = this.begin();
    if (message.type === "cache") this.links.receive(peer, message.parcel, nowMs, this.node);
    else if (message.type === "leaseRequest") this.keeper.onLeaseRequest(peer, message.request, nowMs);
    else this.granted(message.grant);
    this.carryOut();
  }

  tick(): void {
    const nowMs = this.begin();
    this.keeper.tick(nowMs);
    this.sweep(nowMs);
    this.node.tick();
    if (nowMs >= this.sendAtMs) this.renew(nowMs);
  }

  /** Always true, because any tick may queue messages for other members, which {@link turn} sends. */
  isDue(): boolean {
    return true;
  }

  /** The applied entries may have changed the roster. */
  applied(): void {
    this.turn();
  }

  /** Puts new member lists into effect, continues the work that spans several turns, and sends queued messages. */
  turn(): void {
    const nowMs = this.begin();
    const { rosters } = this;
    this.rosters = [];
    for (const roster of rosters) this.follow(roster, nowMs);
    const hasMoved = this.repeat(() => !this.node.settle(STEP));
    this.movingSinceMs = hasMoved ? undefined : (this.movingSinceMs ?? nowMs);
    if (this.node.lines.maxBytes !== this.limitBytes) this.repeat(() => this.node.resize(this.limitBytes, STEP));
    if (this.self?.isLeaving === true) {
      this.repeat(() => this.node.depart(STEP));
      if (this.node.lines.entries === 0) this.intent = "gone";
    }
    // Answer the clients' long polls here, so that all keys recalled in one turn share a reply.
    if (this.node.tracking.hasDue) this.node.tracking.answerDue(this.lease.leftMs(nowMs, this.checkedAtWallMs));
    this.carryOut();
    this.links.flush(nowMs, (to, parcel) => this.engine.send(to, { type: "cache", parcel }));
  }

  /**
   * Whether all members have learned of this epoch. A member normally announces that in its periodic greeting. An old
   * release does not, so its report of its lines to their new homes is the only evidence.
   */
  private get isEpochCommon(): boolean {
    return this.node.isSettled || this.links.allKnow(this.node.epoch);
  }

  private get hasTracked(): boolean {
    return this.deps.trackingMark?.isSet ?? true;
  }

  /**
   * Repeats `step` while it returns true. If the time budget runs out first, requests another turn and returns false.
   */
  private repeat(step: () => boolean): boolean {
    const { clock } = this.deps;
    const untilMs = clock.monotonicMs() + STEPS_MS;
    while (step()) {
      if (clock.monotonicMs() < untilMs) continue;
      this.engine.wakeComponents();
      return false;
    }
    return true;
  }

  /** Checks the lease against a clock read now, after the client's request arrived (rule C3). */
  private checkLease(): void {
    const wallMs = this.deps.clock.wallMs();
    const sinceMs = wallMs - this.checkedAtWallMs;
    // The wall clock alone suffices if both clocks were read recently. After a pause, read the monotonic clock too: the
    // wall clock may have been set back.
    const isWatched = sinceMs >= 0 && sinceMs <= WATCHED_MS && this.lease.isAliveBy(wallMs);
    if (!isWatched) this.begin();
  }

  private begin(): number {
    const { clock } = this.deps;
    const nowMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    this.checkedAtWallMs = wallMs;
    if (nowMs < this.begunAtMs) this.stepBack(this.begunAtMs - nowMs);
    this.begunAtMs = nowMs;
    const hasLease = this.lease.isAlive(nowMs, wallMs);
    if (hasLease && !this.hadLease) this.dropLateChanges(nowMs, 0);
    else if (nowMs >= this.checkSendersAtMs) this.dropLateChanges(nowMs, WAITING_MS);
    this.hadLease = hasLease;
    this.node.begin(nowMs, hasLease);
    return nowMs;
  }

  /**
   * A monotonic clock can step back when a virtual machine moves. The waiting requests must keep their ages, because
   * the searches for late and timed out ones stop at the first that is young.
   */
  private stepBack(byMs: number): void {
    this.checkSendersAtMs -= byMs;
    for (const request of this.requests.values()) request.startMs -= byMs;
  }

  /**
   * Fails the waiting changes whose clients may have given up and written again (rule Q5). It runs before each event,
   * because any event could apply such a change and overwrite the newer value.
   */
  private dropLateChanges(nowMs: number, minAgeMs: number): void {
    this.checkSendersAtMs = nowMs + 1;
    let isDropping = false;
    for (const [id, { key, startMs, sender }] of this.requests) {
      if (nowMs - startMs < minAgeMs) break;
      this.checkSendersAtMs += 1 / SENDERS_PER_MS;
      if (sender?.isLate !== true) continue;
      // Tell the core that it has no lease, so that it serves nothing. Otherwise cancelling one late change could apply
      // the next one, which may be late too.
      this.node.begin(nowMs, false);
      if (!this.node.cancel(id, key)) continue;
      isDropping = true;
      this.end(id, { type: "unreachable", isDefinite: true, isLate: true });
    }
    if (isDropping) this.engine.wakeComponents();
  }

  private request(
    key: string,
    isRead: boolean,
    done: CacheRequest["done"],
    sender: Sender | undefined,
    work: (id: number) => void,
  ): number {
    const id = ++this.lastId;
    this.requests.set(id, { key, isRead, startMs: this.begin(), sender, done });
    work(id);
    this.proceed();
    return id;
  }

  /** Carries out effects outside a turn, and requests a turn to send any messages. */
  private proceed(): void {
    if (this.carryOut() || this.node.tracking.hasDue) this.engine.wakeComponents();
  }

  /** @returns whether any message was queued for a peer */
  private carryOut(): boolean {
    let hasMessages = false;
    for (let effects = this.node.takeEffects(); effects.length > 0; effects = this.node.takeEffects()) {
      for (const effect of effects) {
        hasMessages ||= effect.type === "send";
        this.act(effect);
      }
    }
    return hasMessages;
  }

  private act(effect: CacheEffect): void {
    const { backing } = this.deps;
    switch (effect.type) {
      case "send":
        this.links.send(effect.to, effect.epoch, effect.message);
        return;
      case "answer":
        this.end(effect.id, effect.outcome);
        return;
      case "polled":
        this.polls.get(effect.id)?.(effect.reply);
        this.polls.delete(effect.id);
        return;
      case "round":
        this.latenciesMs.invalidationRound.observe(effect.tookMs);
        return;
      case "load":
        backing?.load(effect.key, effect.fence, (loaded) => {
          this.begin();
          this.node.loaded(effect.id, loaded);
          this.proceed();
        });
        return;
      case "save":
        backing?.save(effect.key, effect.version, effect.change, (end) => {
          this.begin();
          this.node.saved(effect.change.id, end);
          this.proceed();
        });
        return;
      default:
        unreachable(effect);
    }
  }

  private end(id: number, end: CacheResult): void {
    const request = this.requests.get(id);
    if (request === undefined) return;
    this.requests.delete(id);
    const tookMs = this.deps.clock.monotonicMs() - request.startMs;
    if (end.type === "hit" && end.by !== "local") this.latenciesMs.remoteFill.observe(tookMs);
    else if (end.type === "written" && end.isTransfer) this.latenciesMs.ownershipTransfer.observe(tookMs);
    request.done(end);
  }

  private sweep(nowMs: number): void {
    for (const [id, { key, isRead, startMs }] of this.requests) {
      // Requests are in arrival order, and reads have the shorter timeout.
      if (nowMs - startMs < READ_WAIT_MS) return;
      if (!isRead && nowMs - startMs < CHANGE_WAIT_MS) continue;
      const isDefinite = this.node.cancel(id, key);
      this.end(id, { type: "unreachable", isDefinite });
    }
  }

  private follow(roster: Roster, nowMs: number): void {
    const self = roster.members.find(({ node, identity }) => node === this.engine.self && identity === this.identity);
    const isNext = this.self === undefined ? self?.since === roster.epoch : roster.epoch === this.roster.epoch + 1;
    const isThere = new Set(roster.members.map(({ id }) => id));
    for (const { id } of this.roster.members) if (!isThere.has(id)) this.departures++;
    this.roster = roster;
    // A member must see every epoch. After a roster from a snapshot, this node cannot know what happened in the skipped
    // epochs, or which homes its peers used in them.
    const isMember = self !== undefined && isNext;
    if (!isMember && (this.self ?? self) !== undefined) {
      if (this.intent === "staying" && this.self !== undefined) this.deps.onExcluded?.(this.node.lines.entries);
      this.wasExcluded = true;
      this.onMembershipChange?.("excluded");
      this.node.leave();
      this.pastHomes.leave();
      this.lease.end();
      this.identity = this.deps.random.identity();
      this.sendAtMs = 0;
    }
    this.self = isMember ? self : undefined;
    if (isMember) {
      if (this.isEpochCommon) this.commonEpoch = this.node.epoch;
      this.node.enter(roster);
      this.pastHomes.enter(roster.epoch, homesOf(roster));
    }
    this.links.follow(this.self, roster, nowMs);
    // A node cannot check rate limits for its newly assigned keys until all members have announced the new member list.
    // Announce it now, so that the announcement does not queue behind the cached keys that move to other nodes.
    this.greet();
    // Send the next lease request at once. A new member needs its first lease, and a non-member may be able to join
    // now, if this roster has removed the membership of its previous process.
    if (!isMember || self.since === roster.epoch) this.sendAtMs = 0;
  }

  private greet(): void {
    const parcel = greeting(this.roster.epoch);
    for (const peer of this.engine.peers()) this.engine.send(peer, { type: "cache", parcel });
  }

  private renew(nowMs: number): void {
    const { engine, deps, links } = this;
    this.sendAtMs = nowMs + RENEW * this.leaseMs;
    this.greet();
    const { leader } = deps.group.raft;
    if (leader === 0 || (this.intent === "gone" && this.self === undefined)) return;
    const id = ++this.lastRequest;
    this.leaseRequests.set(id, [nowMs, deps.clock.wallMs()]);
    for (const old of this.leaseRequests.keys())
      if (old <= id - MAX_OPEN_LEASE_REQUESTS) this.leaseRequests.delete(old);
    const isOverdue = nowMs - (this.movingSinceMs ?? nowMs) > MOVE_MS;
    const request: LeaseRequest = this.predecessorsGoodbye() ?? {
      id,
      identity: this.identity,
      member: this.self?.id ?? 0,
      epoch: isOverdue ? 0 : this.node.epoch,
      intent: this.intent,
      hears: links.heard(SILENT * this.leaseMs, nowMs),
    };
    if (leader === engine.self) this.keeper.onLeaseRequest(leader, request, nowMs);
    else engine.send(leader, { type: "leaseRequest", request });
  }

  /**
   * After a restart, returns a request that ends the membership of this node's previous process at once, instead of
   * when its lease expires. That is safe only if the node has never handed out tracked copies, because clients could
   * still be serving those.
   */
  private predecessorsGoodbye(): LeaseRequest | undefined {
    if (this.self !== undefined || this.hasTracked) return undefined;
    const last = this.roster.members.find(({ node }) => node === this.engine.self);
    // Use the highest id, because the leader ignores a request whose id is not above the previous process's last one.
    return (
      last && { id: Number.MAX_SAFE_INTEGER, identity: last.identity, member: 0, epoch: 0, intent: "gone", hears: [] }
    );
  }

  private granted({ id, member }: LeaseGrant): void {
    const sentAt = this.leaseRequests.get(id);
    if (sentAt === undefined || member !== this.self?.id) return;
    this.leaseRequests.delete(id);
    if (this.wasExcluded) this.onMembershipChange?.("readmitted");
    this.wasExcluded = false;
    this.lease.renewed(...sentAt);
    this.begin();
  }
}

/** Maps keys to homes. Every node computes the same mapping. */
export function homeRing(): CacheOptions["place"] {
  // An epoch change compares two placements, so each node list has its own ring.
  const rings = new WeakMap<readonly ReplicaId[], HashRing>();
  const ringOf = (nodes: readonly ReplicaId[]): HashRing => {
    const members = nodes.map((node) => ({ id: String(node), weight: 1 }));
    const ring = new HashRing(members, CACHE_VIRTUAL_NODES);
    rings.set(nodes, ring);
    return ring;
  };
  let lastKey = "";
  let lastHash = hash64("");
  return (key, nodes) => {
    if (key !== lastKey) [lastKey, lastHash] = [key, hash64(key)];
    return Number((rings.get(nodes) ?? ringOf(nodes)).ownerOf(lastHash));
  };
}
